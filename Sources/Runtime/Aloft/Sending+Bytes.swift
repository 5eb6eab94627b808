// Arrays and texts can be sent wherever messages can; a text as UTF-8. Each copies the bytes, and
// is otherwise the function of the same name that takes a message.

extension Mailbox {
  /// Sends a copy of `bytes` when there is room. Throws as `send(_:priority:within:)` does.
  public func send(
    _ bytes: [UInt8], priority: MessagePriority = .normal, within limit: Duration
  ) async throws(AloftError) {
    try await send(Message(copying: bytes), priority: priority, within: limit)
  }

  /// Sends a text when there is room. Throws as `send(_:priority:within:)` does.
  public func send(
    _ text: String, priority: MessagePriority = .normal, within limit: Duration
  ) async throws(AloftError) {
    try await send(Message(copying: text), priority: priority, within: limit)
  }
}

extension Registry {
  /// Sends a copy of `bytes` to the owner of a name.
  @discardableResult
  public func send(
    _ bytes: [UInt8], to name: String, priority: MessagePriority = .normal
  ) -> SendResult { send(Message(copying: bytes), to: name, priority: priority) }

  /// Sends a text to the owner of a name.
  @discardableResult
  public func send(
    _ text: String, to name: String, priority: MessagePriority = .normal
  ) -> SendResult { send(Message(copying: text), to: name, priority: priority) }

  /// Sends a copy of `bytes` to a name that was hashed before.
  @discardableResult
  public func send(
    _ bytes: [UInt8], to name: Name, priority: MessagePriority = .normal
  ) -> SendResult { send(Message(copying: bytes), to: name, priority: priority) }

  /// Sends a text to a name that was hashed before.
  @discardableResult
  public func send(
    _ text: String, to name: Name, priority: MessagePriority = .normal
  ) -> SendResult { send(Message(copying: text), to: name, priority: priority) }
}

extension Registry.Group {
  /// Sends a copy of `bytes` to one member.
  @discardableResult
  public func send(
    _ bytes: [UInt8], _ policy: Policy = .roundRobin, priority: MessagePriority = .normal
  ) -> Registry.SendResult { send(Message(copying: bytes), policy, priority: priority) }

  /// Sends a text to one member.
  @discardableResult
  public func send(
    _ text: String, _ policy: Policy = .roundRobin, priority: MessagePriority = .normal
  ) -> Registry.SendResult { send(Message(copying: text), policy, priority: priority) }

  /// Sends a copy of `bytes` to all members.
  @discardableResult
  public func broadcast(
    _ bytes: [UInt8], priority: MessagePriority = .normal
  ) -> (accepted: Int, members: Int) { broadcast(Message(copying: bytes), priority: priority) }

  /// Sends a text to all members.
  @discardableResult
  public func broadcast(
    _ text: String, priority: MessagePriority = .normal
  ) -> (accepted: Int, members: Int) { broadcast(Message(copying: text), priority: priority) }
}
