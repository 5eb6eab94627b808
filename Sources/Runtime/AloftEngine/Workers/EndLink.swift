package import AloftQueue
import Synchronization

/// Two mailboxes of which neither is to go on without the other.
package enum EndLink {
  /// Any thread. The first end, or failure of a worker's handler, undoes the link and ends the
  /// other: a worker fails, unless it traps that; a mailbox is closed. A mailbox that has ended
  /// already ends the other at once.
  @discardableResult
  package static func make(_ a: MailboxID, _ b: MailboxID) -> @Sendable () -> Void {
    let pair = Pair()
    let first = watch(a, pair, ends: b)
    let second = watch(b, pair, ends: a)
    pair.watches = [first, second]
    EndWatch.monitor(a, first)
    EndWatch.monitor(b, second)
    return { _ = pair.undo() }
  }

  private final class Pair: @unchecked Sendable {
    // @unchecked: set before the first watch begins, and emptied by the one who undoes it.
    var watches: [EndWatch] = []
    private let isUndone = Atomic<Bool>(false)

    /// False for all but the first.
    func undo() -> Bool {
      guard !isUndone.exchange(true, ordering: .acquiringAndReleasing) else { return false }
      for watch in watches { watch.cancel() }
      // The watches hold the pair.
      watches = []
      return true
    }
  }

  private static func watch(_ id: MailboxID, _ pair: Pair, ends other: MailboxID) -> EndWatch {
    EndWatch(hearsFailures: true) { reason in
      guard pair.undo(), reason != .shutdown, other.node == 0 else { return }
      EventLoop.withMailboxLoop(other) { loop in loop.mailboxes.endLinked(other, because: id) }
    }
  }
}

/// Carries a watch to the loop where it belongs; when it doesn't get there, there is nothing left
/// to watch.
private final class MonitorErrand: Sendable {
  private let watch: EndWatch
  private let hasArrived = Atomic<Bool>(false)

  init(_ watch: EndWatch) { self.watch = watch }

  deinit {
    if !hasArrived.load(ordering: .acquiring) { watch.notify(.gone) }
  }

  func run(_ add: (EndWatch) -> Void) {
    hasArrived.store(true, ordering: .releasing)
    add(watch)
  }
}

extension EndWatch {
  /// Any thread: calls `watch` at the mailbox's end, or now if it has ended. A mailbox on
  /// another node also ends with the link to that node.
  package static func monitor(_ id: MailboxID, _ watch: EndWatch) {
    if id.node != 0 {
      guard let way = RemoteGateways.mailbox(for: id.node) else { return watch.notify(.gone) }
      monitor(way, watch)
      return EventLoop.withMailboxLoop(way) { loop in
        (loop.mailboxes.handler(of: way) as? any MonitoringWay)?.monitor(id, watch)
      }
    }
    // A job that finds no loop, or one that has ended, is released unrun.
    let errand = MonitorErrand(watch)
    EventLoop.withMailboxLoop(id) { loop in
      errand.run { loop.workers.ends.add($0, mailbox: id, on: loop) }
    }
  }

  /// The same for a connection.
  package static func monitor(_ id: ConnectionID, _ watch: EndWatch) {
    let errand = MonitorErrand(watch)
    EventLoop.withLoop(numbered: id.loop) { loop in
      errand.run { loop.workers.ends.add($0, connection: id, on: loop) }
    }
  }

  /// The same for a loop: the watch is told on its thread when that has no more turn.
  package static func monitor(_ loop: EventLoop, _ watch: EndWatch) {
    let errand = MonitorErrand(watch)
    let add = { @Sendable in errand.run { loop.workers.ends.add($0, endOf: loop) } }
    if loop.isCurrent, !loop.hasEnded { return add() }
    loop.executeUnrefused(add)
  }
}

extension Mailboxes {
  fileprivate func endLinked(_ id: MailboxID, because other: MailboxID) {
    if let worker = handler(of: id) as? MailboxWorker { return worker.linkEnded(other) }
    abandon(id, because: .linkEnded)
  }
}
