package import AloftQueue
import Synchronization

/// Mailboxes of other nodes that take nothing more for now. Their senders are told `full`, or wait
/// here, while the way to their node stays open for all other mailboxes.
package enum PausedMailboxes {
  private struct Pause {
    /// A process may have several nodes with a way to the same mailbox.
    var holders: Int = 0
    var waiters: [WaitingSend] = []
  }

  /// While it is 0, a send reads nothing else here.
  private static let count = Atomic<Int>(0)
  private static let pauses = Mutex<[MailboxID: Pause]>([:])

  /// Any thread.
  @inline(__always)
  static func contains(_ id: MailboxID) -> Bool { count.load(ordering: .relaxed) != 0 && find(id) }

  @inline(never)
  private static func find(_ id: MailboxID) -> Bool { pauses.withLock { $0[id] != nil } }

  /// Keeps a sender until the pause or its time ends. Returns false if there is no pause.
  static func keep(_ waiting: WaitingSend) -> Bool {
    pauses.withLock { $0[waiting.target]?.waiters.append(waiting) != nil }
  }

  package static func pause(_ id: MailboxID) {
    pauses.withLock { all in
      all[id, default: Pause()].holders += 1
      count.store(all.count, ordering: .relaxed)
    }
  }

  /// Ends one `pause`. The senders that have waited go on, in order.
  package static func resume(_ id: MailboxID) {
    let ended: Pause? = pauses.withLock { all in
      all[id]?.holders -= 1
      defer { count.store(all.count, ordering: .relaxed) }
      return all[id]?.holders == 0 ? all.removeValue(forKey: id) : nil
    }
    for waiting in ended?.waiters ?? [] {
      EventLoop.withMailboxLoop(waiting.id) { $0.waitingSenders.add(waiting) }
    }
  }

  /// On the loop: tells the senders whose time is over.
  package static func expireSenders(of id: MailboxID, on loop: EventLoop) {
    let nowMs: UInt64 = loop.nowMs
    let late: [WaitingSend] = pauses.withLock { all in
      let late: [WaitingSend] = all[id]?.waiters.filter { $0.deadline <= nowMs } ?? []
      if !late.isEmpty { all[id]?.waiters.removeAll { $0.deadline <= nowMs } }
      return late
    }
    loop.workList.callEach(late) { $1.finish(.timedOut) }
  }
}
