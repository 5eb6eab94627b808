package import AloftQueue
import AloftSupervision
import Synchronization

/// What a loop knows of supervision: the supervisors that live on it, the ends that somebody waits
/// for, and its processes. Touched on its thread only.
@safe
package final class WorkerRoom {
  /// Those at the top of their trees, kept alive while they run.
  package var supervisors: [ObjectIdentifier: Supervisor] = [:]
  package let ends = EndWatches()
  let recentCalls = RecentCalls()
  /// The calls of async workers' handlers that are under way, in no order.
  @safe @exclusivity(unchecked) var steps: [WorkerStep] = []
  @safe @exclusivity(unchecked) var idleTasks: [any StepTask] = []
  /// Whether an async worker of this loop is in the middle of a message, its start or its stop.
  package var isAwaiting: Bool { !steps.isEmpty }
  var processes: [UInt64: ChildProcess] = [:]
  var lastProcess: UInt64 = 0

  /// In the loop's last turn. The driver frees the processes before `loopEnded`.
  func loopEnds() { for process in processes.values { process.takeUnreadBack() } }

  /// On the loop's thread, after its last turn. Supervisors that have not ended never will: they
  /// are released, because they hold the loop.
  func loopEnded() {
    for step in steps { step.cancel() }
    while let task = idleTasks.popLast() { task.wake() }
    let left = supervisors
    supervisors = [:]
    for supervisor in left.values { supervisor.loopEnded() }
    ends.loopEnded()
  }
}

/// The watches for ends of mailboxes and connections, on the loop of each.
///
/// A watch is told once. When nobody can tell it any more, because the loop has ended, its own
/// deinitialisation does.
@safe
package final class EndWatches {
  @safe @exclusivity(unchecked) private var mailboxes: [UInt64: Watchers] = [:]
  private var connections: [UInt64: Watchers] = [:]
  private var ofLoop = Watchers()
  private var isHooked = false
  /// The last mailbox of each slot whose handler has failed, and which ended by that.
  private var failures: [UInt32: MailboxID] = [:]

  /// Those who watch one thing. Those that are over are left out when there are twice as many as
  /// the last time, so that it costs each watch the same.
  private struct Watchers {
    var all: [EndWatch] = []
    private var pruneAt = 8
    /// How many were said to be over since they were last left out.
    private var overCount: Int = 0

    mutating func noteOver() {
      overCount += 1
      guard 2 * overCount >= all.count else { return }
      all = all.filter { !$0.isOver }
      overCount = 0
    }

    mutating func append(_ watch: EndWatch) {
      if all.count >= pruneAt {
        all.removeAll(where: \.isOver)
        pruneAt = max(8, 2 * all.count)
      }
      all.append(watch)
    }
  }

  /// On the mailbox's loop.
  package func add(_ watch: EndWatch, mailbox id: MailboxID, on loop: EventLoop) {
    loop.preconditionOnLoop()
    if !isHooked {
      isHooked = true
      loop.mailboxes.addClosedHook { [weak self, unowned loop] id, reason in
        self?.ended(id, reason, on: loop)
      }
    }
    // Once watched it can't end unheard.
    guard MailboxAdmission.watch(id) || loop.mailboxes.watchDraining(id)
    else { return watch.notify(failures[id.slot] == id ? .failed : .gone) }
    mailboxes[id.rawValue, default: Watchers()].append(watch)
  }

  /// One of the mailbox's watches is over, so that the memory of many short ones comes back.
  func noteOver(mailbox id: MailboxID) {
    mailboxes[id.rawValue]?.noteOver()
    if mailboxes[id.rawValue]?.all.isEmpty == true { mailboxes[id.rawValue] = nil }
  }

  /// A mailbox ends because its handler has failed: who asks later is told so.
  func noteFailure(_ id: MailboxID) { failures[id.slot] = id }

  /// On the connection's loop.
  package func add(_ watch: EndWatch, connection id: ConnectionID, on loop: EventLoop) {
    loop.preconditionOnLoop()
    guard loop.connections.mark(id, as: .watched) else { return watch.notify(.gone) }
    if watch.hearsFailures,
      unsafe loop.connections.find(id)?.pointee.flags.contains(.peerEnded) == true
    {
      return watch.notify(.connection(.peer))
    }
    connections[id.rawValue, default: Watchers()].append(watch)
  }

  /// On the loop: has the loop's own thread report the end to `watch`.
  package func add(_ watch: EndWatch, endOf loop: EventLoop) {
    loop.preconditionOnLoop()
    ofLoop.append(watch)
  }

  /// On the loop's thread, after its last turn.
  func loopEnded() {
    let told = ofLoop.all
    ofLoop = Watchers()
    for watch in told { watch.notify(.shutdown) }
  }

  private func ended(_ id: MailboxID, _ reason: MailboxCloseReason, on loop: EventLoop) {
    guard let told = mailboxes.removeValue(forKey: id.rawValue) else { return }
    loop.workList.callEach(told.all) { $1.notify(EndReason(reason)) }
  }

  /// A worker's handler has failed, and its mailbox goes on: links hear of it, monitors don't.
  func failed(_ id: MailboxID, on loop: EventLoop) {
    guard let all = mailboxes[id.rawValue]?.all, all.contains(where: \.hearsFailures) else {
      return
    }
    mailboxes[id.rawValue]?.all = all.filter { !$0.hearsFailures }
    loop.workList.callEach(all.filter(\.hearsFailures)) { $1.notify(.failed) }
  }

  /// Nothing more will arrive on a connection, and its handler is about to be told: pools hear of
  /// it first, so that they don't lend it again. Monitors wait for its end.
  func failed(_ id: ConnectionID, _ reason: CloseReason) {
    for watch in connections[id.rawValue]?.all ?? [] where watch.hearsFailures {
      watch.notify(.connection(reason))
    }
  }

  func ended(_ id: ConnectionID, _ reason: CloseReason, on loop: EventLoop) {
    guard let told = connections.removeValue(forKey: id.rawValue) else { return }
    loop.workList.callEach(told.all) { $1.notify(.connection(reason)) }
  }
}

/// How a monitored mailbox or connection has ended.
public enum EndReason: Hashable, Sendable {
  /// It had ended before, or never existed.
  case gone
  /// It was closed, or its worker has ended for good. For a mailbox on another node, the link to
  /// that node may have ended instead.
  case closed
  /// Its handler failed, and there was no supervisor to restart it. Also reported if that was
  /// before.
  case failed
  /// The runtime was shut down.
  case shutdown
  /// It was a connection, which ended for this reason.
  case connection(CloseReason)

  package init(_ reason: MailboxCloseReason) {
    self =
      switch reason {
      case .closed: .closed
      case .failed: .failed
      case .shutdown: .shutdown
      }
  }
}

/// One who waits for an end. Told once, whatever happens; nothing is told after `cancel`.
package final class EndWatch: @unchecked Sendable {
  // @unchecked: the flag is atomic; the action is immutable and called once.
  private let isTold = Atomic<Bool>(false)
  package let hearsFailures: Bool
  private let isMoot: (() -> Bool)?
  private let action: (EndReason) -> Void

  /// - Parameter isMoot: whether nobody would care any more; any thread.
  package init(
    hearsFailures: Bool = false, isMoot: (() -> Bool)? = nil,
    _ action: @escaping (EndReason) -> Void
  ) {
    self.hearsFailures = hearsFailures
    self.isMoot = isMoot
    self.action = action
  }

  deinit { notify(.shutdown) }

  package var isOver: Bool { isTold.load(ordering: .relaxed) || isMoot?() ?? false }

  package func notify(_ reason: EndReason) {
    guard !isTold.exchange(true, ordering: .acquiringAndReleasing) else { return }
    action(reason)
  }

  /// False when it has been told.
  @discardableResult
  package func cancel() -> Bool {
    !isTold.exchange(true, ordering: .acquiringAndReleasing)
  }
}
