internal import AloftJSON
internal import AloftJSONCodec
internal import AloftNode

/// Values of version 1 are plain JSON. Later ones have their version in front, as in
/// `v2 {"count":1}`. That is no JSON, so a program that knows no versions can't misread it.
extension TypedEntity {
  static func stamped(_ json: [UInt8], version: Int) -> [UInt8] {
    version == 1 ? json : Array("v\(version) ".utf8) + json
  }

  /// Gives a request, an effect or an output the lowest version from which its migrations leave it
  /// unchanged. So earlier releases take what they know, and still refuse what has changed.
  static func stamped(
    _ json: [UInt8], _ migrate: (inout StoredJSON, Int) throws -> Void
  ) -> [UInt8] {
    var lowest: Int = version
    while lowest > 1 {
      var value = StoredJSON(checked: json)
      guard (try? migrate(&value, lowest - 1)) != nil, value.bytes == json else { break }
      lowest -= 1
    }
    return stamped(json, version: lowest)
  }

  /// The stored form of a request's JSON.
  package static func stamped(request json: [UInt8]) -> [UInt8] {
    version == 1 ? json : stamped(json, migrate(request:from:))
  }

  /// The version that stands before a value, and the index at which its JSON begins.
  static func stamp(of bytes: [UInt8]) -> (version: Int, start: Int) {
    guard bytes.first == UInt8(ascii: "v"),
      let space: Int = bytes.firstIndex(of: UInt8(ascii: " ")),
      let number = Int(String(decoding: bytes[1..<space], as: UTF8.self)), number > 1
    else { return (1, 0) }
    return (number, space + 1)
  }

  /// The JSON of a stored value, as this release has it.
  /// - Throws: `DecodingError`; what `migrate` throws.
  static func current(
    _ bytes: [UInt8], _ migrate: (inout StoredJSON, Int) throws -> Void
  ) throws -> [UInt8] {
    let (written, start): (Int, Int) = stamp(of: bytes)
    let json: [UInt8] = start == 0 ? bytes : Array(bytes[start...])
    guard written <= version else {
      let reason: String = "it has version \(written), and this program has only \(version)"
      throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: reason))
    }
    if written == version { return json }
    var value = try StoredJSON(checking: json)
    for step in written..<version { try migrate(&value, step) }
    return value.bytes
  }

  /// - Throws: `EntityFailure`.
  static func request(from bytes: [UInt8]) throws -> Request {
    try whole(bytes, "a request", "migrate(request:from:)", migrate(request:from:))
  }

  /// The value of a stored state.
  package static func stored(_ state: [UInt8]) throws -> Self {
    state.isEmpty ? Self() : try JSONCoding.storedValue(Self.self, current(state: state))
  }

  /// The JSON of a stored state. A `stateVersion` that is too low would let an earlier release
  /// misread what this one saves, so that is an error.
  static func current(state: [UInt8]) throws -> [UInt8] {
    try current(state) { value, step in
      let former: [UInt8] = value.bytes
      try migrate(state: &value, from: step)
      guard value.bytes != former, step >= stateVersion else { return }
      throw EntityFailure(
        "migrate(state:from:) of the \(kind) changes a state of version \(step), so its "
          + "stateVersion must be at least \(step + 1), not \(stateVersion)")
    }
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
