public import AloftEngine
public import AloftQueue

/// A supervised worker, to which messages can be sent on any thread. They wait in its mailbox while
/// it is restarted.
public protocol MessageReceiver {
  /// Its mailbox; nil when it has ended for good.
  var mailbox: Mailbox? { get }
}

extension MessageReceiver {
  /// Sends it a message; see `Mailbox.send`. Returns `closed` if it has ended for good.
  @discardableResult
  @inlinable
  public func send(
    _ message: consuming Message, priority: MessagePriority = .normal
  ) -> SendResult {
    guard let mailbox else { return .closed }
    return mailbox.send(message, priority: priority)
  }

  /// Sends it a copy of `bytes`.
  @discardableResult
  @inlinable
  public func send(_ bytes: RawSpan, priority: MessagePriority = .normal) -> SendResult {
    mailbox?.send(bytes, priority: priority) ?? .closed
  }

  /// Sends it an array of bytes.
  @discardableResult
  public func send(_ bytes: [UInt8], priority: MessagePriority = .normal) -> SendResult {
    mailbox?.send(bytes, priority: priority) ?? .closed
  }

  /// Sends it a text, as UTF-8.
  @discardableResult
  public func send(_ text: String, priority: MessagePriority = .normal) -> SendResult {
    mailbox?.send(text, priority: priority) ?? .closed
  }
}
