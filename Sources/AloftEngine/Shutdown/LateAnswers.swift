import Synchronization

/// Whether a loop has worked for held connections after they had stopped waiting for it.
///
/// Nothing says which connection an answer is for. So if any loop has, the report counts those that
/// have sent to a mailbox, had a name, a group or unfinished work, or were written to after their
/// close.
struct LateAnswers {
  /// What each round waited for, and how many answers that still owed when the round ended.
  private var rounds: [(account: WorkAccount, owed: UInt64)] = []
  /// The number of messages that the loop had handled when tasks were no longer waited for.
  private var handledInTime: UInt64 = 0
  /// Work that a round had given up has gone on.
  private var hasAnswered: Bool = false
  /// Mailboxes have handled messages that a late task may have sent.
  private var hasHandled: Bool = false
  private var presumed: PresumedAnswered = .init()

  mutating func roundBegins(with account: WorkAccount) { rounds.append((account, 0)) }

  /// The present round waits for nothing more on this loop.
  mutating func noteSettled() {
    guard let last: Int = rounds.indices.last else { preconditionFailure("no round has begun") }
    rounds[last].owed = rounds[last].account.countOwedAnswers()
  }

  mutating func noteTasksAwaited(on loop: EventLoop) { handledInTime = Self.handled(by: loop) }

  mutating func loopEnds(_ loop: EventLoop, with presumed: PresumedAnswered) {
    self.presumed = presumed
    hasAnswered = rounds.contains { $0.account.countOwedAnswers() < $0.owed }
    hasHandled = Self.handled(by: loop) > handledInTime
    rounds = []
  }

  /// How many connections of a runtime's loops, which have ended, may have missed an answer.
  static func countConnections(of loops: [LateAnswers]) -> Int {
    if loops.contains(where: \.hasAnswered) { return loops.reduce(0) { $0 + $1.presumed.all } }
    return loops.contains(where: \.hasHandled) ? loops.reduce(0) { $0 + $1.presumed.late } : 0
  }

  private static func handled(by loop: EventLoop) -> UInt64 {
    loop.mailStatistics.handled.load(ordering: .relaxed)
  }
}

/// How many connections were closed in the belief that they had all their answers.
struct PresumedAnswered {
  var all: Int = 0
  /// Those of them whose tasks ended when they were no longer waited for.
  var late: Int = 0
}
