import AloftEngine
import AloftQueue

/// A peer's mailboxes that are full, and the messages that were accepted for them before their
/// senders could be told. These wait here, so that they hold up no other mailbox of that peer.
///
/// The peer repeats its request for as long as it holds, so a pause never outlasts its reason.
final class MailboxPauses {
  private final class Pause {
    var end: UInt64 = 0
    var messages: ArraySlice<MessageBlock> = []

    deinit { for block in messages { MessageBlock.release(block) } }
  }

  /// How often the peer repeats its request, and for how long one counts.
  static var intervalNs: UInt64 { 250_000_000 }
  private static var lifetimeNs: UInt64 { 8 * intervalNs }

  @safe @exclusivity(unchecked) private var pauses: [MailboxID: Pause] = [:]

  var isEmpty: Bool { pauses.isEmpty }

  func pause(_ id: MailboxID, now: UInt64) {
    if pauses[id] == nil {
      pauses[id] = Pause()
      PausedMailboxes.pause(id)
    }
    pauses[id]?.end = now + Self.lifetimeNs
  }

  func resume(_ id: MailboxID) { pauses[id]?.end = 0 }

  /// Keeps a reference to the message if its mailbox is paused, and returns whether it is.
  func keep(_ block: MessageBlock) -> Bool {
    guard let pause: Pause = unsafe pauses[block.header.pointee.target] else { return false }
    MessageBlock.retain(block)
    pause.messages.append(block)
    return true
  }

  /// Sends the messages of the pauses that are over, until `send` returns false.
  func advance(now: UInt64, _ send: (MessageBlock) -> Bool) {
    for (id, pause) in pauses where now >= pause.end && pauses[id] === pause {
      while let block: MessageBlock = pause.messages.first {
        guard send(block) else { return }
        pause.messages = pause.messages.dropFirst()
        MessageBlock.release(block)
      }
      pauses[id] = nil
      PausedMailboxes.resume(id)
    }
  }

  func expireSenders(on loop: EventLoop) {
    for id in pauses.keys { PausedMailboxes.expireSenders(of: id, on: loop) }
  }

  /// Ends all pauses, and returns the number of messages that are lost.
  func discard() -> Int {
    var count: Int = 0
    advance(now: .max) { _ in
      count += 1
      return true
    }
    return count
  }
}
