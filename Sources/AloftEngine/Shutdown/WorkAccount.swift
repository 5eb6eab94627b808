import AloftPool

/// The account of a loop's accepted work. A phase of a shutdown waits for its parts of it, and the
/// report counts what is left of it when the loop ends. Messages count where they are dropped.
struct WorkAccount {
  enum Part: CaseIterable {
    /// Connections in the queues of the program's listeners.
    case arrivals
    /// Accepted connections that have yet to be told of the shutdown, or to be held.
    case undecided
    /// What the requests of held connections have begun.
    case causedWork
    /// The program's holds, also those that it takes later.
    case holds
    /// The connections that the program's listeners have accepted.
    case clients
    /// All connections, with their queued output.
    case connections
    /// The output of closed connections that is still in the kernel.
    case lingering
    /// Tasks that have outlived their connections.
    case tasks
    /// Other nodes' calls.
    case calls
    /// Other nodes' messages for mailboxes here, which they stop accepting when this is opened.
    case remoteMessages
    /// The messages in mailboxes, and those in the hands of async workers.
    case messages
    /// The same without waiting for an async worker that makes no progress.
    case promptMessages
    /// What worker processes may still answer.
    case processAnswers
    /// The mailboxes that were closed with `drain`.
    case closingMailboxes
    /// Blocking work whose result hasn't reached the loop.
    case blockingWork
    /// The same for a part of the time only, so that a job that hangs cuts nothing else off.
    case blockingResults
    case supervisors
    case leases
    /// The same for the pools in which requests wait.
    case leaseWaiters
    /// The resources that pools have yet to close.
    case resources
    case node

    /// As what its rest is reported. The others lie within such a part, or are counted where they
    /// are given up.
    fileprivate var kind: WorkKind? {
      switch self {
      case .connections, .lingering: \.connections
      case .blockingWork: \.tasks
      case .supervisors: \.supervisors
      case .leases: \.leases
      case .node: \.nodes
      case .arrivals, .undecided, .causedWork, .holds, .clients, .tasks, .calls, .remoteMessages,
        .messages, .promptMessages, .processAnswers, .closingMailboxes, .blockingResults,
        .leaseWaiters, .resources:
        nil
      }
    }
  }

  private let entries: [(part: Part, work: any AcceptedWork)]

  /// What these parts of the loop have accepted by now.
  /// - Parameter sinceMs: the time from which the limits of workers count.
  init(of parts: [Part], on loop: EventLoop, sinceMs: UInt64) {
    entries = parts.map { ($0, Self.open($0, on: loop, sinceMs: sinceMs)) }
  }

  /// Whether nothing is left that is worth waiting for.
  func isSettled() -> Bool { !entries.contains { $0.work.isAwaited() } }

  func countOwedAnswers() -> UInt64 {
    entries.reduce(0) { $0 + (($1.work as? any AnsweringWork)?.countOwedAnswers() ?? 0) }
  }

  /// Adds what a loop leaves unfinished to its report.
  static func close(on loop: EventLoop) {
    let parts: [Part] = Part.allCases.filter { $0.kind != nil }
    for (part, work) in WorkAccount(of: parts, on: loop, sinceMs: 0).entries {
      if let kind: WorkKind = part.kind { loop.shutdown.noteCutOff(kind, work.countUnfinished()) }
    }
  }

  private static func open(_ part: Part, on loop: EventLoop, sinceMs: UInt64) -> any AcceptedWork {
    unowned let loop: EventLoop = loop
    return switch part {
    case .arrivals: ListenerQuiescence(loop)
    case .undecided: CountedWork { loop.shutdown.drain.countUndecided() }
    case .causedWork: HeldClientsWork(loop)
    case .holds: CountedWork { loop.holds.count }
    case .clients: OpenConnections(.clients, of: loop)
    case .connections: OpenConnections(.all, of: loop)
    case .lingering: LingeringOutput(loop)
    case .tasks: CountedWork { loop.shutdown.tasks.count }
    case .calls: loop.shutdown.node?.acceptedCalls() ?? CountedWork { 0 }
    case .remoteMessages: loop.shutdown.node?.refuseMailboxMessages() ?? CountedWork { 0 }
    case .messages: MailboxBacklog(loop, sinceMs: sinceMs, awaitsStalled: true)
    case .promptMessages: MailboxBacklog(loop, sinceMs: sinceMs, awaitsStalled: false)
    case .processAnswers: ProcessAnswers(loop, sinceMs: sinceMs)
    case .closingMailboxes: ClosingMailboxes(loop)
    case .blockingWork: loop.blockingJobs.accepted()
    case .blockingResults: loop.blockingJobs.awaitedResults()
    case .supervisors: RunningSupervisors(loop)
    case .leases: LeaseBacklog(of: loop.homePools, on: loop)
    case .leaseWaiters: LeaseBacklog(ofWaitersOn: loop)
    case .resources: CountedWork { loop.homePools.count(where: \.hasResourcesToClose) }
    case .node: CountedWork { loop.shutdown.node == nil ? 0 : 1 }
    }
  }
}

/// The supervisors of a loop that haven't stopped.
private final class RunningSupervisors: AcceptedWork {
  private unowned let loop: EventLoop
  private var running: [ObjectIdentifier: Supervisor]

  init(_ loop: EventLoop) {
    self.loop = loop
    running = loop.workers.supervisors
  }

  func countUnfinished() -> Int {
    running = running.filter { loop.workers.supervisors[$0.key] != nil }
    return running.count
  }
}
