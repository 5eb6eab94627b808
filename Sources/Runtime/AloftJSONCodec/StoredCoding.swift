extension JSONTree {
  /// Parses a whole text, behind a byte order mark if it has one.
  /// - Throws: `DecodingError`.
  package convenience init(_ bytes: [UInt8], allowsNaN: Bool = false) throws {
    let start: Int = bytes.first == 0xEF && bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0
    do {
      try self.init(parsing: bytes, in: start..<bytes.count, allowsNaN: allowsNaN)
    } catch {
      throw DecodingError.dataCorrupted(
        .init(codingPath: [], debugDescription: "the text isn't JSON: \(error)"))
    }
  }

  /// Decodes the value, and passes over what its type doesn't know.
  package func value<Value: Decodable>(_: Value.Type) throws -> Value {
    try JSONDecoding(self).decode(at: Self.root)
  }

  /// Decodes the value, and finds what its type doesn't know.
  package func valueAndRest<Value: Decodable>(
    _: Value.Type
  ) throws -> (value: Value, unknown: UndecodedMembers?) { try UndecodedMembers.decode(self) }
}

extension JSONEncoding {
  /// Decodes what ``bytes(of:)`` has returned, because a type's initializer may refuse what the
  /// type has encoded.
  /// - Throws: `EncodingError`.
  package func readBack<Value: Decodable>(_ bytes: [UInt8], as type: Value.Type) throws {
    let decoding = JSONDecoding(tree)
    decoding.reuse = reuse
    if (try? decoding.decode(at: JSONTree.root) as Value) != nil, reuse?.isTakenWhole != false {
      return
    }
    _ = try Self.readBack(type) { try JSONTree(bytes).value(type) }
  }

  /// Turns a failure to decode what was just encoded into an `EncodingError`.
  static func readBack<Result>(_ type: Any.Type, _ read: () throws -> Result) throws -> Result {
    do { return try read() } catch {
      let reason: String =
        "\(type) can't decode what it has encoded, so that isn't stored: \(codingText(error))"
      throw EncodingError.invalidValue(
        type, .init(codingPath: [], debugDescription: reason, underlyingError: error))
    }
  }
}

/// The sentence of a coder's error, or the description of another one.
package func codingText(_ error: any Error) -> String {
  switch error {
  case DecodingError.keyNotFound(_, let context), DecodingError.typeMismatch(_, let context),
    DecodingError.valueNotFound(_, let context), DecodingError.dataCorrupted(let context):
    context.debugDescription
  case EncodingError.invalidValue(_, let context): context.debugDescription
  default: "\(error)"
  }
}
