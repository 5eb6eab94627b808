internal import AloftSystem

/// One call of a pool to open, close or check a resource, and the tasks that make it: the first
/// one, and its retries. It has one outcome, unless it is abandoned. Any thread.
final class PoolAttempt: Sendable {
  /// One of those tasks.
  struct Try: Sendable {
    fileprivate let attempt: PoolAttempt
    fileprivate let number: Int

    /// Returns whether its result is the outcome, and if so cancels the other tasks.
    func end() -> Bool {
      let losers: [Entry]? = attempt.tries.withLock { tries in
        guard tries.contains(where: { $0.number == number }) else { return nil }
        defer { tries = [] }
        return tries.filter { $0.number != number }
      }
      for loser in losers ?? [] { loser.task?.cancel() }
      return losers != nil
    }

    /// Returns whether its failure is the outcome, because no other task is left.
    func fail() -> Bool {
      attempt.tries.withLock { tries in
        defer { tries.removeAll { $0.number == number } }
        return tries.count == 1 && tries[0].number == number
      }
    }

    /// Whether the pool still waits for it.
    var isAwaited: Bool { attempt.tries.withLock { $0.contains { $0.number == number } } }

    /// Starts its task, after the lock. It is detached, because the pool's home may be served from
    /// within any borrower's task.
    func start(on executor: any TaskExecutor, _ body: @escaping @Sendable (Try) async -> Void) {
      let task = Task.detached(executorPreference: executor) { await body(self) }
      let counts: Bool = attempt.tries.withLock { tries in
        guard let index: Int = tries.firstIndex(where: { $0.number == number }) else {
          return false
        }
        tries[index].task = task
        return true
      }
      if !counts, number > 0 { task.cancel() }
    }
  }

  struct TooSlow: Error, CustomStringConvertible {
    var description: String { "it took longer than PoolOptions.openMax, or the pool ended first" }
  }

  private struct Entry {
    let number: Int
    var rank: UInt8?
    var task: Task<Void, Never>?
  }

  let opens: Bool
  /// Empty once the call is over.
  private let tries: Locked<[Entry]> = .init([Entry(number: 0)])

  init(opens: Bool) { self.opens = opens }

  var first: Try { Try(attempt: self, number: 0) }

  /// Replaces the retry of this rank by one with a new number. Nil if the call is over.
  func retry(number: Int, rank: UInt8) -> Try? {
    let former: [Entry] = tries.withLock { tries in
      let all: [Entry] = tries
      if !all.isEmpty {
        tries = all.filter { $0.rank != rank } + [Entry(number: number, rank: rank)]
      }
      return all
    }
    for entry in former where entry.rank == rank { entry.task?.cancel() }
    return former.isEmpty ? nil : Try(attempt: self, number: number)
  }

  /// Cancels its tasks. False if it has had its outcome.
  func abandon() -> Bool {
    let former: [Entry] = tries.withLock { tries in
      defer { tries = [] }
      return tries
    }
    for entry in former { entry.task?.cancel() }
    return !former.isEmpty
  }
}
