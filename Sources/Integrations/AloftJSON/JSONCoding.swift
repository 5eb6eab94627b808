package import AloftJSONCodec
package import FoundationEssentials

/// Values as JSON, in the forms of Foundation's coders: dates as seconds since 2001, data as
/// Base64. Equal values have the same bytes in every process.
package enum JSONCoding {
  /// - Throws: `EncodingError`, also for what JSON can't express.
  package static func bytes(_ value: some Encodable) throws -> [UInt8] {
    try JSONEncoding().bytes(of: value)
  }

  /// The same for a value that will be stored. If its type can be decoded, it must decode this.
  package static func storedBytes<Value: Encodable>(_ value: Value) throws -> [UInt8] {
    let encoding = JSONEncoding()
    let bytes: [UInt8] = try encoding.bytes(of: value)
    if Value.self != Int.self, Value.self != String.self,
      let type = Value.self as? any Decodable.Type
    {
      try encoding.readBack(bytes, as: type)
    }
    return bytes
  }

  /// Passes over the members that the type doesn't know.
  package static func value<Value: Decodable>(
    _ type: Value.Type, _ bytes: [UInt8]
  ) throws -> Value { try JSONTree(bytes).value(type) }

  /// The same for stored bytes, in which Foundation may have written a `Decimal` as `NaN`.
  package static func storedValue<Value: Decodable>(
    _ type: Value.Type, _ bytes: [UInt8]
  ) throws -> Value { try JSONTree(bytes, allowsNaN: true).value(type) }

  /// Decodes a request, which must not run if its type knows only a part of it.
  /// - Throws: `DecodingError`.
  package static func request<Value: Decodable>(
    _ type: Value.Type, _ bytes: [UInt8]
  ) throws -> Value {
    let tree = try JSONTree(bytes)
    let path: [any CodingKey]
    do {
      let (value, unknown) = try tree.valueAndRest(type)
      guard let unknown else { return value }
      path = unknown.first
    } catch DecodingError.typeMismatch(let wanted, let context)
      where wanted == type && context.codingPath.isEmpty && tree[JSONTree.root].kind == .object
      && tree.children(of: JSONTree.root).count == 1
    {
      // An enum's own error doesn't name the case that it lacks.
      path = tree.children(of: JSONTree.root).map { PathKey(stringValue: tree.name(of: $0)) }
    }
    let reason: String = "\(type) doesn't know its member \(PathKey.place(path).debugDescription)"
    throw DecodingError.dataCorrupted(.init(codingPath: path, debugDescription: reason))
  }
}

// These conformances are only looked up at run time. They share a file with the functions above,
// so that a linker which takes objects from a static library can't leave them out.

extension Data: JSONScalar {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.string("Base64") { Data(base64Encoded: $0) }
  }

  package func encode(scalar encoder: TreeEncoder) throws {
    try encoder.encode(base64EncodedString())
  }
}

extension URL: JSONScalar {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.string("a URL") { URL(string: $0) }
  }

  package func encode(scalar encoder: TreeEncoder) throws { try encoder.encode(absoluteString) }
}

/// Digit for digit, never through a `Double`.
extension Decimal: JSONScalar {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.number("a number with an exponent up to 127") {
      $0 == "NaN" ? .nan : Decimal(string: $0)
    }
  }

  package func encode(scalar encoder: TreeEncoder) throws {
    var spelling: String = description
    // 1.50 equals 1.5.
    while spelling.utf8.contains(UInt8(ascii: ".")), spelling.last == "0" || spelling.last == "." {
      spelling.removeLast()
    }
    try encoder.encode(number: spelling)
  }
}
