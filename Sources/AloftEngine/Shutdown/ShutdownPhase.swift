/// A step of a runtime's shutdown. Things end in the reverse order of their need.
///
/// A phase begins when all loops have finished the one before, and on each loop behind all that
/// was sent there by then. So no phase overtakes a backlog between loops.
enum ShutdownPhase: Comparable, Sendable {
  /// Listeners refuse new connections, and accept those that the kernel has queued.
  case listeners
  /// Listeners are closed. Accepted connections aren't read, or refuse further requests. Those that
  /// no mailbox can answer are told `draining` now.
  case pause
  /// Mailboxes handle what waits, and may answer those connections.
  case answers
  /// The others are told. Those that would only close are held, still unread, and the work that
  /// they have caused finishes. Holds are awaited here too, because their work may ask for leases.
  case draining
  /// Pools serve those who wait, because a mailbox or a task may have asked for a held one.
  case leaseAnswers
  /// As `answers`, for the held connections, and with more patience. Holds are released.
  case lastAnswers
  /// Held connections leave their names and groups, so that nothing more is accepted for them.
  case names
  /// Held connections close. Accepted connections, their tasks and other nodes' calls finish.
  case requests
  /// Those that haven't are closed and cancelled, and their tasks unwind.
  case cancellation
  /// Other nodes accept no more messages for this one's mailboxes, and send those that they have.
  case remoteMessages
  /// Mailboxes handle the messages that wait in them when the phase begins.
  case messages
  /// Supervisors stop their workers, and mailboxes that were closed with `drain` empty.
  case workers
  /// Pools serve the requests that wait when the phase begins, and get their leases back.
  case leases
  /// As `messages`, for those that the workers and the borrowers have sent.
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
  /// They handle those that they have accepted until then.
  case lastMessages

  /// A handler may send to another mailbox, so a phase that waits for mailboxes is repeated. It
  /// isn't repeated until all are empty, because one that sends to itself never is.
  static let all: [ShutdownPhase] = [
    [.listeners, .pause], rounds(of: .answers), [.draining, .leaseAnswers],
    rounds(of: .lastAnswers),
    [.names, .requests, .cancellation, .remoteMessages], rounds(of: .messages),
    [.workers, .leases, .lateMessages, .nodes, .pools, .connections, .refusal, .lastMessages],
  ].flatMap { $0 }

  private static func rounds(of phase: ShutdownPhase) -> [ShutdownPhase] {
    Array(repeating: phase, count: 4)
  }

  /// Its parts of the account. It ends when they are settled on all loops.
  var parts: [WorkAccount.Part] {
    switch self {
    case .listeners: [.arrivals]
    case .answers: [.promptMessages, .processAnswers]
    case .pause: [.undecided]
    case .draining: [.undecided, .causedWork, .holds]
    case .leaseAnswers: [.leaseWaiters]
    case .lastAnswers: [.messages, .processAnswers, .blockingResults, .holds]
    case .names, .refusal: []
    case .requests: [.clients, .tasks, .calls, .holds]
    case .cancellation: [.clients, .tasks]
    case .remoteMessages: [.remoteMessages]
    case .messages, .lateMessages: [.messages, .blockingResults, .holds]
    case .lastMessages: [.messages, .blockingWork, .holds]
    case .workers: [.supervisors, .closingMailboxes]
    case .leases: [.leases, .holds]
    case .nodes: [.node]
    case .pools: [.resources]
    case .connections: [.connections, .lingering]
    }
  }

  /// Whether it is left out if no connection expects an answer.
  var isForAnswers: Bool { self == .answers || self == .leaseAnswers || self == .lastAnswers }

  /// Whether it only delivers messages, and so is left out once the shutdown is overdue.
  var isForMessages: Bool {
    isForAnswers
      || [.pause, .names, .remoteMessages, .messages, .lateMessages, .refusal, .lastMessages]
        .contains(self)
  }

  /// Whether it cleans up, and so gets a moment also after the time limit.
  var cleansUp: Bool { [.cancellation, .workers, .nodes, .pools, .connections].contains(self) }
}

/// The loops' answer to whether they have finished a phase.
struct ShutdownProgress: Sendable {
  var isFinished: Bool = true
  /// The phase may last for so long from its beginning, even beyond the time limit.
  var patienceMs: UInt64 = 0
  /// Whether there are connections for which the phases of answers are worth their time.
  var expectsAnswers: Bool = false

  mutating func add(_ other: ShutdownProgress) {
    isFinished = isFinished && other.isFinished
    patienceMs = max(patienceMs, other.patienceMs)
    expectsAnswers = expectsAnswers || other.expectsAnswers
  }
}
