internal import AloftJSON
internal import AloftJSONCodec
internal import AloftNode

/// States and requests of version 1 are plain JSON. Later ones have their version in front, as in
/// `v2 {"count":1}`. That is no JSON, so a program that knows no versions can't misread it.
extension TypedEntity {
  static func versioned(_ json: [UInt8]) -> [UInt8] {
    version == 1 ? json : Array("v\(version) ".utf8) + json
  }

  /// The JSON of a state or a request, as this version has it.
  /// - Throws: `DecodingError`; what `migrate` throws.
  static func current(
    _ bytes: [UInt8], _ migrate: (inout StoredJSON, Int) throws -> Void
  ) throws -> [UInt8] {
    var (written, json): (Int, [UInt8]) = (1, bytes)
    if bytes.first == UInt8(ascii: "v"), let space: Int = bytes.firstIndex(of: UInt8(ascii: " ")),
      let number = Int(String(decoding: bytes[1..<space], as: UTF8.self)), number > 1
    {
      (written, json) = (number, Array(bytes[(space + 1)...]))
    }
    if written == version { return json }
    guard written < version else {
      let reason: String = "it has version \(written), and this program has only \(version)"
      throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: reason))
    }
    var value = try StoredJSON(checking: json)
    for step in written..<version { try migrate(&value, step) }
    return value.bytes
  }

  /// - Throws: `EntityFailure`.
  static func request(from bytes: [UInt8]) throws -> Request {
    try whole(bytes, "a request", "migrate(request:from:)", migrate(request:from:))
  }

  /// The value of a stored state.
  static func stored(_ state: [UInt8]) throws -> Self {
    if state.isEmpty { return Self() }
    return try JSONCoding.storedValue(Self.self, current(state, migrate(state:from:)))
  }

  /// Decodes what must not be understood only in part.
  /// - Throws: `EntityFailure`.
  static func whole<Value: Codable>(
    _ bytes: [UInt8], _ what: StaticString, _ method: StaticString,
    _ migrate: (inout StoredJSON, Int) throws -> Void
  ) throws -> Value {
    do {
      return try JSONCoding.request(Value.self, current(bytes, migrate))
    } catch {
      throw EntityFailure(
        "the \(kind) hasn't run \(what) that it can't decode: \(codingText(error)). If a newer "
          + "release has sent it, deploy that. If an older one has, raise the type's version, and "
          + "convert it in \(method)")
    }
  }
}
