package import AloftQueue
import Synchronization

// Senders count a mailbox's refusals in 32 bits beside its gate, which one that keeps trying fills
// within a minute. So whoever passes half of that has the mailbox's loop take the count over.

extension MailboxID {
  /// Any thread: notes that senders were told `full`.
  @inline(never)
  package func countRefusals(_ count: UInt32 = 1) {
    guard let place = MailboxGates.place(self) else { return }
    let (before, after) = unsafe place.refusals.pointee.wrappingAdd(count, ordering: .relaxed)
    let half: UInt32 = 1 << 31
    guard before < half, after >= half else { return }
    EventLoop.withMailboxLoop(self) { $0.takeOverRefusals(self) }
  }
}

extension EventLoop {
  fileprivate func takeOverRefusals(_ id: MailboxID) {
    guard let state = unsafe findMailbox(id) else { return }
    let count = unsafe hot.pointee.mail.gates.refusals(id.slot).pointee
      .exchange(0, ordering: .relaxed)
    unsafe extras(id.slot, state).refusals += UInt64(count)
  }

  /// All refusals of the open mailbox in a slot.
  func refusals(_ slot: UInt32) -> UInt64 {
    let recent = unsafe hot.pointee.mail.gates.refusals(slot).pointee.load(ordering: .relaxed)
    return unsafe UInt64(recent) + (hot.pointee.mail.extras[slot]?.refusals ?? 0)
  }
}
