import Aloft
import AloftPool
import RuntimeSupport
import TestSupport
import Testing

/// Several tasks that open the resource of one slot.
@Suite(.timeLimit(.minutes(1))) struct PoolRetryStories {
  private struct Calls {
    var begun: Int = 0
    var released: Set<Int> = []
    var cancelled: Set<Int> = []
    var closed: Set<Int> = []
  }

  @Test("The first resource is lent; other attempts are cancelled and closed", arguments: [1, 4])
  func race(winner: Int) async throws {
    let calls = Guarded(Calls())
    var options = PoolOptions(size: 1)
    options.openRetry = .milliseconds(5)
    options.allowsOverlap = true
    options.openMax = .seconds(3_600)
    options.waitMax = nil
    try await Runtime.with { runtime in
      let pool = try Pool<Int>(runtime, options) {
        let number: Int = calls.with {
          $0.begun += 1
          return $0.begun
        }
        if number == 3 { throw PoolPatienceStories.WrongPassword() }
        try? await until("it is released") { calls.now.released.contains(number) }
        if Task.isCancelled { calls.with { _ = $0.cancelled.insert(number) } }
        return number
      } close: { number in
        calls.with { _ = $0.closed.insert(number) }
      }
      var requests: [Task<Int, any Error>] = []
      for count in 1...4 {
        requests.append(Task { try await pool.withLease { $0 } })
        try await until("attempt \(count) begins") { calls.now.begun == count }
        try await Task.sleep(for: .milliseconds(10))
      }
      try await until("the first retry is replaced") { calls.now.closed == [2] }
      calls.with { $0.released = [winner] }
      for request in requests { #expect(try await request.value == winner) }
      try await until("the others are closed") { calls.now.closed == [2, 5 - winner] }
      #expect(calls.now.cancelled == [2, 5 - winner])
      #expect(try await pool.statistics.openFailures == 0)
    }
  }
}
