/// A step of a runtime's shutdown. Things end in the reverse order of their need.
///
/// A phase begins when all loops have finished the one before, and on each loop behind all that
/// was sent there by then. So no phase overtakes a backlog between loops.
enum ShutdownPhase: CaseIterable, Comparable, Sendable {
  /// Listeners refuse new connections, and accept those that the kernel has queued.
  case listeners
  /// Listeners are closed. Accepted connections aren't read, or refuse further requests.
  case pause
  /// The runtime gets quiet, and may answer those connections meanwhile.
  case answers
  /// They are told `draining`. They, their tasks and other nodes' calls finish.
  case requests
  /// Those that haven't are closed and cancelled, and their tasks unwind.
  case cancellation
  /// Other nodes accept no more messages for this one's mailboxes, and send those that they have.
  case remoteMessages
  /// The runtime gets quiet.
  case messages
  /// Supervisors stop their workers, and mailboxes that were closed with `drain` empty.
  case workers
  /// The runtime gets quiet after what the workers have begun at their stops.
  case lateMessages
  /// Nodes leave or stop.
  case nodes
  /// Pools close their resources.
  case pools
  /// The connections that the program has opened, and the runtime's own, finish. The output of all
  /// closed connections reaches their peers.
  case connections
  /// Mailboxes refuse further messages.
  case refusal
  /// The runtime gets quiet for good, and abandoned blocking work ends.
  case lastMessages

  /// The phases that concern only clients, which are all that the drain of a listener has.
  static var ofClients: [ShutdownPhase] { allCases.filter { $0 <= .cancellation } }

  /// What it waits for on a loop, apart from a quiet runtime.
  func work(of shutdown: LoopShutdown) -> [any AcceptedWork] {
    unowned let shutdown: LoopShutdown = shutdown
    unowned let loop: EventLoop = shutdown.loop
    let isOfRuntime: Bool = shutdown.listener == nil
    let node: (any DepartingNode)? = shutdown.node
    let clients = OpenConnections(shutdown.clients, of: loop)
    let tasks = CountedWork { shutdown.tasks.count }
    let work: [(any AcceptedWork)?] =
      switch self {
      case .listeners: [ListenerQuiescence(loop) { shutdown.closesListener(of: $0) }]
      case .pause: [CountedWork { shutdown.drain.untold }]
      case .answers: [clients]
      case .requests:
        [clients, tasks, node?.acceptedCalls(), CountedWork { isOfRuntime ? loop.holds.count : 0 }]
      case .cancellation: [clients, tasks]
      case .remoteMessages: [node?.refuseMailboxMessages()]
      case .workers: [RunningSupervisors(loop), ClosingMailboxes(loop)]
      case .nodes: [CountedWork { loop.shutdown.node == nil ? 0 : 1 }]
      case .pools: [CountedWork { loop.homePools.all.count(where: \.hasResourcesToClose) }]
      case .connections: [OpenConnections(.all, of: loop), LingeringOutput(loop)]
      case .lastMessages: [CountedWork { loop.blockingJobs.count }]
      case .messages, .lateMessages, .refusal: []
      }
    return work.compactMap(\.self)
  }

  /// Whether it doesn't end before the runtime is quiet.
  var awaitsQuiet: Bool { [.messages, .lateMessages, .lastMessages].contains(self) }

  /// Whether it has to know when the runtime is quiet.
  var looksForWork: Bool { awaitsQuiet || self == .answers || self == .requests }

  /// Whether it only delivers messages, and so is left out once the shutdown is overdue.
  var isForMessages: Bool {
    awaitsQuiet || [.pause, .answers, .remoteMessages, .refusal].contains(self)
  }

  /// Whether it cleans up, and so gets a moment also after the time limit.
  var cleansUp: Bool { [.cancellation, .workers, .nodes, .pools, .connections].contains(self) }
}

/// What a shutdown tells its loops at each look.
struct ShutdownMoment: Sendable {
  let limitMs: UInt64
  let leftMs: UInt64
  /// The last two looks have found the runtime quiet.
  var isQuiet: Bool = false
  /// It has been quiet at some time.
  var wasQuiet: Bool = false
  /// The time for it to get quiet is up.
  var isLate: Bool = false
  var awaitsProcesses: Bool = false

  var isHalfTime: Bool { leftMs <= limitMs / 2 }
}

/// The loops' answer to a look.
struct ShutdownProgress: Sendable {
  /// The phase's own work is done.
  var isFinished: Bool = true
  /// The phase may last for so long from its beginning, even beyond the time limit.
  var patienceMs: UInt64 = 0
  var work: VisibleWork = .init()
  var awaitsProcesses: Bool = false
  /// Held connections need further looks to close.
  var isReleasing: Bool = false

  mutating func add(_ other: ShutdownProgress) {
    isFinished = isFinished && other.isFinished
    patienceMs = max(patienceMs, other.patienceMs)
    work.add(other.work)
    awaitsProcesses = awaitsProcesses || other.awaitsProcesses
    isReleasing = isReleasing || other.isReleasing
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
