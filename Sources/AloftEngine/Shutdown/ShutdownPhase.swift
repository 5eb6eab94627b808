/// A step of a runtime's shutdown. Things end in the reverse order of their need, and a phase
/// begins when all loops have finished the one before.
enum ShutdownPhase: Comparable, Sendable {
  /// Listeners refuse new connections, and accept those that the kernel has queued.
  case listeners
  /// Listeners are closed. Accepted connections and their tasks finish.
  case requests
  /// Those that haven't are closed and cancelled, and their tasks unwind.
  case cancellation
  /// Mailboxes handle the messages that wait in them when the phase begins.
  case messages
  /// Supervisors stop their workers, and mailboxes that were closed with `drain` empty.
  case workers
  /// Pools serve the requests that wait when the phase begins, and get their leases back.
  case leases
  /// As `messages`, for those that the workers and the borrowers have sent.
  case lastMessages
  /// Nodes leave or stop.
  case nodes
  /// Pools close their resources.
  case pools
  /// The connections that the program has opened, and the runtime's own, finish.
  case connections

  /// A handler may send to another mailbox, so `messages` is repeated. It isn't repeated until all
  /// mailboxes are empty, because one that sends to itself never is.
  static let all: [ShutdownPhase] =
    [.listeners, .requests, .cancellation] + Array(repeating: .messages, count: 4)
    + [.workers, .leases, .lastMessages, .nodes, .pools, .connections]

  /// Whether it cleans up, and so gets a moment also after the time limit.
  var cleansUp: Bool {
    switch self {
    case .listeners, .requests, .messages, .leases, .lastMessages: false
    case .cancellation, .workers, .nodes, .pools, .connections: true
    }
  }
}

/// A loop's answer to whether it has finished a phase.
enum ShutdownProgress: Sendable {
  case finished
  /// The phase may last for `patienceMs` from its beginning, even beyond the time limit.
  case waiting(patienceMs: UInt64)

  static func finished(if isFinished: Bool) -> ShutdownProgress {
    isFinished ? .finished : .waiting(patienceMs: 0)
  }

  /// The progress of two loops together.
  func joined(with other: ShutdownProgress) -> ShutdownProgress {
    switch (self, other) {
    case (.finished, _): other
    case (_, .finished): self
    case (.waiting(let one), .waiting(let two)): .waiting(patienceMs: max(one, two))
    }
  }
}
