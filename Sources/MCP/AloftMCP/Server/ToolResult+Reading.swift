extension ToolResult {
  /// The parts that are text, one on each line.
  public var text: String {
    content.compactMap { if case .text(let text) = $0 { text } else { nil } }.joined(
      separator: "\n")
  }

  /// The value that the tool has returned.
  /// - Throws: ``ArgumentError`` if the call has failed, or the value is of another type.
  public func decode<Value: Decodable>(_: Value.Type = Value.self) throws -> Value {
    if isError { throw ArgumentError("the call has failed: \(text)") }
    let whole: JSONText = try JSONScanner.check((structured ?? text.json).bytes)
    // The text is the value itself, also where that is wrapped.
    if let inner = whole["result"], inner.text == text || inner.string == text {
      return try inner.decode()
    }
    return try whole.decode()
  }
}

extension ResourceContents: Equatable {
  /// Its text; nil if it has bytes.
  public var text: String? { if case .text(let text) = body { text } else { nil } }

  /// Its bytes, or its text in UTF-8.
  public var bytes: [UInt8] {
    switch body {
    case .text(let text): Array(text.utf8)
    case .bytes(let bytes): bytes
    }
  }

  /// Whether a client would get the same.
  public static func == (a: ResourceContents, b: ResourceContents) -> Bool {
    a.json.bytes == b.json.bytes
  }
}
