internal import AloftEngine
public import AloftQueue

extension Mailbox {
  /// A call whose caller waits for a reply. Keep it to reply after the handler has returned.
  ///
  /// ```swift
  /// func received(_ worker: Worker, _ message: consuming Message) throws {
  ///   if let call = message.incomingCall { waiting.append(call) }
  /// }
  /// ```
  /// The first answer ends the call; later ones have no effect and reach no other call. When the
  /// message and all copies of this value are gone without an answer, the caller gets `noReply` at
  /// once. Any thread; no method blocks.
  public struct IncomingCall: Sendable {
    let ticket: CallTicket

    /// Whether the caller still waits: false once the call is answered, cancelled or timed out.
    public var isAwaited: Bool { ticket.isAwaited }

    /// Answers the call. Returns false if the caller waits no longer.
    @discardableResult
    public func reply(_ message: consuming Message) -> Bool {
      let block: MessageBlock = message.take()
      if ticket.reply(block) { return true }
      MessageBlock.release(block)
      return false
    }

    /// Answers with a copy of `bytes`.
    @discardableResult
    public func reply(_ bytes: RawSpan) -> Bool { reply(Message(copying: bytes)) }

    /// Answers with an array of bytes.
    @discardableResult
    public func reply(_ bytes: [UInt8]) -> Bool { reply(Message(copying: bytes)) }

    /// Answers with a text, as UTF-8.
    @discardableResult
    public func reply(_ text: String) -> Bool { reply(Message(copying: text)) }

    /// Makes the call throw `error`; the worker doesn't fail by that. Returns false if the caller
    /// waits no longer.
    @discardableResult
    public func refuse(_ error: any Error) -> Bool { ticket.refuse(error) }
  }
}

extension Message {
  /// The call that this message is; nil if it was only sent. The call stays with the message when
  /// that is shared, redelivered, or sent on to another mailbox or queue of this process.
  public var incomingCall: Mailbox.IncomingCall? {
    block.ticket.map { Mailbox.IncomingCall(ticket: $0) }
  }

  /// Answers the call that this message is. Returns false if it was only sent, or if its caller
  /// waits no longer. Any thread.
  @discardableResult
  public borrowing func reply(_ message: consuming Message) -> Bool {
    guard let call = incomingCall else { return false }
    return call.reply(message)
  }

  /// Answers with a copy of `bytes`.
  @discardableResult
  public borrowing func reply(_ bytes: RawSpan) -> Bool { incomingCall?.reply(bytes) ?? false }

  /// Answers with an array of bytes.
  @discardableResult
  public borrowing func reply(_ bytes: [UInt8]) -> Bool { incomingCall?.reply(bytes) ?? false }

  /// Answers with a text, as UTF-8.
  @discardableResult
  public borrowing func reply(_ text: String) -> Bool { incomingCall?.reply(text) ?? false }

  /// Makes the call that this message is throw `error`. Returns false as `reply` does.
  @discardableResult
  public borrowing func refuse(_ error: any Error) -> Bool { incomingCall?.refuse(error) ?? false }
}
