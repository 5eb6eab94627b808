import AloftPool
import Synchronization

/// What a shutdown waits for.
struct WaitCauses: OptionSet, Sendable {
  let rawValue: UInt16

  /// Messages in mailboxes, in the hands of their receivers, or in processes' channels.
  static let messages: WaitCauses = .init(rawValue: 1)
  /// Blocking work.
  static let jobs: WaitCauses = .init(rawValue: 2)
  /// Unbound leases, and requests that wait for one.
  static let leases: WaitCauses = .init(rawValue: 4)
  static let holds: WaitCauses = .init(rawValue: 8)
  /// Jobs or messages that are gone at each look, and are followed by others.
  static let traffic: WaitCauses = .init(rawValue: 16)
  /// Connections without their own `draining`.
  static let connections: WaitCauses = .init(rawValue: 32)
  /// The answers that a worker process may still give.
  static let processAnswers: WaitCauses = .init(rawValue: 64)
  /// A worker process that outlives the end of its channel.
  static let processEnd: WaitCauses = .init(rawValue: 128)
  /// Other tasks or threads that may answer the connection of a task.
  static let otherWriters: WaitCauses = .init(rawValue: 256)
  /// The task of a WebSocket that neither reads nor returns.
  static let socketTasks: WaitCauses = .init(rawValue: 512)
}

/// The work that one look at some loops has found.
struct VisibleWork: Sendable {
  var pending: WaitCauses = []
  /// How many messages, jobs and leases they have had in their lives.
  var steps: UInt64 = 0

  mutating func add(_ other: VisibleWork) {
    pending.formUnion(other.pending)
    steps &+= other.steps
  }
}

/// Finds out when a runtime is quiet, which means that it has no work that it can see.
///
/// Work may be on its way between two loops while both are looked at. But each look waits for an
/// `ArrivalFence`, so such work has arrived by the next one: it is then pending, or has been a
/// step. Two empty looks without a step between them therefore prove that there is none.
struct Quiescence {
  /// Those of the last look, if it was empty.
  private var steps: UInt64?

  /// Takes the next look at all loops, and returns what keeps them from being quiet.
  mutating func causes(after look: VisibleWork) -> WaitCauses {
    let before: UInt64? = exchange(&steps, with: look.pending.isEmpty ? look.steps : nil)
    return look.pending.isEmpty && look.steps != before ? .traffic : look.pending
  }
}

extension VisibleWork {
  /// Collects the work of a loop, on its thread. `mailboxes` belongs to that loop.
  init(on loop: EventLoop, _ mailboxes: MailboxBacklog) {
    self.init()
    if mailboxes.hasMessages() { pending.insert(.messages) }
    if loop.blockingJobs.hasAwaitedResults { pending.insert(.jobs) }
    if loop.homePools.unfinishedLeaseCount > 0 { pending.insert(.leases) }
    if loop.holds.count > 0 { pending.insert(.holds) }
    if loop.workList.count > 0 { pending.insert(.traffic) }
    let handled: UInt64 = loop.mailStatistics.handled.load(ordering: .relaxed)
    steps = loop.homePools.all.reduce(handled &+ loop.scheduler.steps) {
      $0 &+ $1.statistics().leases
    }
  }
}
