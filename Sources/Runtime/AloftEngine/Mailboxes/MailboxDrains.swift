import AloftAtomics
import AloftQueue

/// Ends a closed mailbox once its handler has got every message that was accepted.
///
/// Such messages may still be on their way when the gate closes. The loop sends a *fence* through
/// the shared queue, and through each sibling that has sent to it since that sibling's last fence.
/// By the ordering guarantee of `Transport`, the fences come back behind those messages.
struct MailboxDrains {
  struct Storage {
    /// The mailboxes that wait for the next round of fences, and those of the present round.
    fileprivate var next: [MailboxID] = []
    fileprivate var present: [MailboxID] = []
    fileprivate var fencesLeft: Int = 0
  }

  /// Returns to its loop exactly once. A sibling that has ended releases it without running it, and
  /// that sibling's messages have then arrived.
  private final class Fence: @unchecked Sendable {
    // @unchecked: one thread uses it at a time.
    private var origin: EventLoop?

    init(_ origin: EventLoop) { self.origin = origin }

    deinit { sendBack() }

    func turnAround(on sibling: EventLoop) {
      if let origin { sibling.sendBuffers.unregister(from: origin) }
      sendBack()
    }

    private func sendBack() {
      guard let loop: EventLoop = origin.take() else { return }
      loop.executeUnrefused { loop.drains.fenceReturned() }
    }
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.drainStorage }
    nonmutating _modify { yield &loop.drainStorage }
  }

  /// Begins the drain of a mailbox whose gate is closed.
  func begin(_ id: MailboxID) {
    storage.next.append(id)
    if storage.fencesLeft == 0 { beginRound() }
  }

  /// Ends a draining mailbox if its fences have returned, and it has no message left.
  func finishIfEmpty(_ slot: UInt32, _ state: MailboxState.Pointer) {
    guard
      unsafe state.pointee.flags.intersection([.draining, .fenced, .dead]) == [.draining, .fenced],
      unsafe state.pointee.queue.load == 0, let handler = unsafe state.pointee.handler
    else { return }
    let id: MailboxID = unsafe loop.mailboxes.id(slot, state)
    loop.activity.during(LoopCall(.mailboxEvent, id.rawValue)) {
      unsafe handler._withUnsafeGuaranteedRef { $0.drained(id) }
    }
    unsafe loop.mailboxes.end(slot, state, reason: [])
  }

  /// Rounds never overlap. So a sibling that has left the set of senders has no message under way.
  private func beginRound() {
    guard !storage.next.isEmpty, storage.fencesLeft == 0 else { return }
    storage.present = exchange(&storage.next, with: [])
    storage.fencesLeft = 1
    loop.transport.rings.senders.forEachSender { position in
      // The loops of an ended runtime have forgotten each other.
      guard position < loop.siblings.count else { return }
      storage.fencesLeft += 1
      let (sibling, fence) = (loop.siblings[position], Fence(loop))
      sibling.executeUnrefused { [unowned sibling] in fence.turnAround(on: sibling) }
    }
    fenceThreads(after: ForeignThread.Visits(to: loop.number))
  }

  /// A thread that has found the gate open may still be about to push. After those visits,
  /// all of their messages precede the fence in the shared queue.
  private func fenceThreads(after visits: ForeignThread.Visits) {
    guard loop.threadLanes.tryCloseAll(), visits.haveEnded
    else { return loop.timers.startReserved { $0.drains.fenceThreads(after: visits) } }
    let item: UInt = JobBox.makeItem { [unowned loop] in loop.drains.fenceReturned() }
    loop.transport.sendShared(item)
    loop.noteWork()
  }

  private func fenceReturned() {
    storage.fencesLeft -= 1
    assert(storage.fencesLeft >= 0, "a fence has returned twice")
    guard storage.fencesLeft == 0 else { return }
    loop.workList.callEach(exchange(&storage.present, with: [])) { loop, id in
      guard let state = unsafe loop.mailboxes.table.find(id) else { return }
      unsafe state.pointee.flags.insert(.fenced)
      unsafe loop.drains.finishIfEmpty(id.slot, state)
    }
    // A handler may have begun the next round already.
    beginRound()
  }
}
