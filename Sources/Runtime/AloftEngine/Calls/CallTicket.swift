import AloftAtomics
package import AloftQueue

/// The receiver's side of a call: the right to answer it. It is attached to the message, and to
/// all that share its bytes. When the last of them is gone unanswered, the caller is told.
///
/// A ticket refers to its own call and to no table, so a late reply can't reach another. Any
/// thread.
package final class CallTicket: Sendable {
  private let call: PendingCall

  init(_ call: PendingCall) { self.call = call }

  deinit { if isAwaited { call.isDropped() } }

  /// Whether the caller still waits.
  package var isAwaited: Bool { !call.isOver }

  /// The time that the whole call may take.
  package var limitMs: UInt64 { call.milliseconds }

  /// Takes over the reference if it returns true; false if the caller waits no longer.
  package func reply(_ block: MessageBlock) -> Bool {
    call.answer(.success(MessageBlock.detaching(block)))
  }

  /// Ends the call with an error of the receiver's; false if the caller waits no longer.
  @discardableResult
  package func refuse(_ error: any Error) -> Bool { call.answer(.failure(error)) }

  /// A worker has given the message up.
  func giveUp(because error: any Error) {
    guard isAwaited else { return }
    call.fail(AloftError(.noReply, "the worker gave the message up without a reply: \(error)"))
  }
}

extension MessageBlock {
  /// Nil for a message that was only sent. Nothing but tickets is ever attached.
  package var ticket: CallTicket? {
    attachment.map { unsafe unsafeDowncast($0, to: CallTicket.self) }
  }
}
