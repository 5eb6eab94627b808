public import Aloft

extension Message {
  /// A message with `value` as JSON. In this way values can be sent wherever messages can: to
  /// mailboxes, names, groups, workers, queues and connections.
  ///
  /// ```swift
  /// registry.send(try Message(json: order), to: "orders")
  /// ```
  /// - Throws: `EncodingError`.
  public init(json value: some Encodable) throws {
    self.init(copying: try JSONCoding.bytes(value))
  }

  /// Decodes the message's JSON.
  /// - Throws: `DecodingError`.
  public borrowing func decoded<Value: Decodable>(
    as type: Value.Type = Value.self
  ) throws -> Value {
    let text = unsafe withUnsafeBytes { unsafe Array($0) }
    return try JSONCoding.value(type, text)
  }
}

extension Mailbox {
  /// Sends `value` as JSON.
  /// - Throws: `EncodingError`; nothing was sent then.
  @discardableResult
  public func send(
    json value: some Encodable, priority: MessagePriority = .normal
  ) throws -> SendResult { send(try Message(json: value), priority: priority) }

  /// Sends `value` as JSON when there is room.
  /// - Throws: `EncodingError`; `AloftError`, as the function for messages does.
  public func send(
    json value: some Encodable, priority: MessagePriority = .normal, within limit: Duration
  ) async throws { try await send(Message(json: value), priority: priority, within: limit) }
}

extension Connection {
  /// Writes `value` as JSON in a frame: four bytes of length and the text.
  /// - Throws: `EncodingError`; nothing was written then.
  @discardableResult
  public func writeFrame(json value: some Encodable) throws -> WriteResult {
    writeFrame(try Message(json: value))
  }

  /// Writes `value` as JSON in a line, which `AsyncConnection.lines` can read.
  /// - Throws: `EncodingError`; nothing was written then.
  @discardableResult
  public func writeLine(json value: some Encodable) throws -> WriteResult {
    write(try JSONCoding.bytes(value) + [UInt8(ascii: "\n")])
  }
}

extension AsyncConnection {
  /// Writes `value` as JSON: with framing as one message, otherwise as a line.
  ///
  /// ```swift
  /// for try await order in connection.lines.decoded(as: Order.self) {
  ///   try await connection.write(json: Answer(to: order))
  /// }
  /// ```
  /// - Throws: `EncodingError`; otherwise as `write(_:)` does.
  public func write(json value: some Encodable) async throws {
    let text = try JSONCoding.bytes(value)
    try await write(hasFraming ? text : text + [UInt8(ascii: "\n")])
  }
}

extension AsyncSequence where Element == [UInt8] {
  /// Decodes the JSON of each message of a mailbox, a queue, or a connection with framing. The
  /// iteration throws `DecodingError` at a message that is something else.
  public func decoded<Value: Decodable & SendableMetatype>(
    as type: Value.Type
  ) -> AsyncThrowingMapSequence<Self, Value> { map { try JSONCoding.value(type, $0) } }
}

extension AsyncSequence where Element == String {
  /// Decodes the JSON of each line.
  public func decoded<Value: Decodable & SendableMetatype>(
    as type: Value.Type
  ) -> AsyncThrowingMapSequence<Self, Value> { map { try JSONCoding.value(type, Array($0.utf8)) } }
}
