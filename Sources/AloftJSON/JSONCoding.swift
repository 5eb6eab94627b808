internal import FoundationEssentials

/// Values as JSON, by Foundation's coders: dates as seconds since 2001, data as Base64.
package enum JSONCoding {
  package static func bytes(_ value: some Encodable) throws -> [UInt8] {
    Array(try JSONEncoder().encode(value))
  }

  /// The same bytes for equal values in every process, as a repeated write needs them.
  package static func sortedBytes(_ value: some Encodable) throws -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    return Array(try encoder.encode(value))
  }

  package static func value<Value: Decodable>(
    _ type: Value.Type, _ bytes: [UInt8]
  ) throws -> Value {
    try JSONDecoder().decode(type, from: Data(bytes))
  }
}
