import AloftAtomics
import AloftQueue
import Synchronization

/// The depths of a loop's mailboxes, for the time when it can't be asked.
///
/// Once a second, a loop that is at work copies them to the words beside the mailboxes' gates,
/// which are atomic and never freed. That allocates nothing.
struct PublishedDepths: ~Copyable {
  /// 512 KiB of states. A larger table is gone through in as many seconds as it needs.
  private static var slotsPerStep: UInt32 { 8_192 }

  private let nextSlot: Atomic<UInt32> = .init(0)
  private let slotsEnd: Atomic<UInt32> = .init(0)
  /// The depth of the mailbox that was served last, when its handler was called.
  private let served: Atomic<Int> = .init(0)

  @inline(__always)
  func noteServed(depth: Int) { served.store(depth, ordering: .relaxed) }

  /// On the loop.
  func step(_ mailboxes: Mailboxes) {
    let count: UInt32 = mailboxes.table.untouched
    var slot: UInt32 = nextSlot.load(ordering: .relaxed)
    let end: UInt32 = min(count, slot + Self.slotsPerStep)
    while slot < end {
      publish(slot, mailboxes)
      slot += 1
    }
    nextSlot.store(end == count ? 0 : end, ordering: .relaxed)
  }

  /// On the loop. Senders read the word's cache line, so it is written only if it changes.
  func publish(_ slot: UInt32, _ mailboxes: Mailboxes) {
    let state: UnsafeMutablePointer<MailboxState> = unsafe mailboxes.table.state(slot)
    let load = unsafe UInt32(truncatingIfNeeded: state.pointee.queue.load)
    let word: UnsafeMutablePointer<Atomic<UInt32>> = unsafe mailboxes.gates.depth(slot)
    if unsafe word.pointee.load(ordering: .relaxed) != load {
      unsafe word.pointee.store(load, ordering: .relaxed)
    }
    if slot >= slotsEnd.load(ordering: .relaxed) { slotsEnd.store(slot + 1, ordering: .relaxed) }
  }

  /// Any thread: each open mailbox in which messages were last seen to wait.
  func forEach(loop: Int, during call: LoopCall, _ body: (MailboxID, _ depth: Int) -> Void) {
    let isServing: Bool = call.kind == .message && !call.isTask
    let current: MailboxID? = isServing ? MailboxID(rawValue: call.subject) : nil
    if let current { body(current, served.load(ordering: .relaxed)) }
    for slot in 0..<slotsEnd.load(ordering: .relaxed) where slot != current?.slot {
      guard let place = MailboxGates.place(MailboxID(loop: loop, slot: slot, generation: 1)),
        place.depth > 0, let generation: UInt32 = place.gate.nextGeneration,
        place.gate.load().isOpen(generation)
      else { continue }
      body(MailboxID(loop: loop, slot: slot, generation: generation), Int(place.depth))
    }
  }
}
