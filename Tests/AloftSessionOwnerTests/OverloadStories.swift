import AloftSession
import SessionSupport
import Testing

/// What a queue refuses and drops, and what it must not.
struct OverloadStories {
  /// A queue in steps of 100 ms, for callers that wait ten seconds.
  private struct Queue {
    private(set) var refused: Int = 0
    private(set) var slowestMs: UInt64 = 0
    private(set) var waiting: [(ticket: Backlog.Ticket, since: UInt64)] = []
    var backlog: Backlog = .init()
    private var now: UInt64 = 0

    mutating func run(steps: Int, offered: Int, served: Int, patienceMs: UInt64 = 10_000) {
      for _ in 0..<steps {
        now += 100_000_000
        for (ticket, since) in waiting.prefix(served) {
          backlog.serve(ticket, now: now)
          slowestMs = max(slowestMs, (now - since) / 1_000_000)
        }
        waiting.removeFirst(min(served, waiting.count))
        for _ in 0..<offered {
          if backlog.admits(deadline: now + patienceMs * 1_000_000, now: now) {
            waiting.append((backlog.enter(cost: 1, now: now), now))
          } else {
            refused += 1
          }
        }
      }
    }
  }

  @Test("Nothing that is admitted is late, and the queue settles at half", arguments: [2, 4, 8])
  func overload(factor: Int) {
    var queue = Queue()
    queue.run(steps: 300, offered: 10 * factor, served: 10)
    #expect(queue.slowestMs < 9_000)
    #expect(490...510 ~= queue.waiting.count)
  }

  @Test("A burst that fits is admitted whole, also after an impatient caller was refused")
  func burst() {
    var queue = Queue()
    queue.run(steps: 60, offered: 20, served: 10)
    queue.run(steps: 1, offered: 1, served: 10, patienceMs: 500)
    #expect(queue.refused == 1)
    queue.run(steps: 15, offered: 20, served: 10)
    #expect(queue.refused == 1)
  }

  @Test("Neither an outage nor a trickle is taken for the capacity")
  func noOverload() {
    var queue = Queue()
    queue.run(steps: 3, offered: 1, served: 0)
    queue.run(steps: 100, offered: 1, served: 1)
    queue.run(steps: 1, offered: 3_000, served: 1)
    queue.run(steps: 30, offered: 10, served: 200)
    queue.run(steps: 40, offered: 10, served: 0)
    queue.run(steps: 1, offered: 10, served: 1)
    queue.run(steps: 30, offered: 10, served: 200)
    #expect(queue.refused == 0)
  }

  @Test("Overdue writes are dropped unless the log may have them, and the others keep their order")
  func overdue() throws {
    let world = SessionWorld(nodes: 1)
    let owner: SessionOwner = world.nodes[0].owner
    let id: SessionID = world.id(1)
    #expect(world.ask(id, .create(SessionOptions(), name: [], state: [])).isDone)
    // Entries have 16 operations, so the second is dropped whole, and later ones in part.
    let isOverdue: (UInt8) -> Bool = { $0 < 32 || $0 % 3 == 0 }
    for number in UInt8(0)..<70 {
      let write = SessionRequest(id: id, principal: .anyone, operation: .append([number]))
      let outcome: SessionOutcome? = owner.submit(
        write, in: WriteSequence(), token: UInt64(number),
        deadline: isOverdue(number) ? world.now : .max, now: world.now)
      #expect(outcome == nil)
    }
    let sent: SessionEntry = try #require(owner.takeEntry(now: world.now))
    owner.entryFailed(sent.sequence, now: world.now)
    world.sleep(ms: 100)
    var done: [UInt8] = []
    var dropped: Int = 0
    while let answer: SessionAnswer = owner.nextAnswer() {
      if answer.outcome.isDone { done.append(UInt8(answer.token)) } else { dropped += 1 }
    }
    let expected: [UInt8] = (0..<70).filter { $0 < 16 || !isOverdue($0) }
    #expect(done == expected && dropped == 70 - expected.count)
    guard case .found(let ref) = owner.store.read(id, by: .anyone, token: 0) else {
      Issue.record("the session is gone")
      return
    }
    #expect(owner.store.state(ref) == expected)
    #expect(owner.pendingOperations == 0 && owner.entries.isEmpty)
  }

  @Test("The writes that are pipelined behind a dropped one return without passing the log")
  func behindOverdue() {
    let world = SessionWorld(nodes: 1)
    let owner: SessionOwner = world.nodes[0].owner
    let id: SessionID = world.id(1)
    #expect(world.ask(id, .create(SessionOptions(), name: [], state: [])).isDone)
    // Two writers take turns, over several entries. The first one's third write is overdue.
    for token in UInt64(0)..<40 {
      var sequence = WriteSequence()
      (sequence.writer, sequence.number) = (1 + token % 2, 1 + token / 2)
      sequence.unanswered = UInt8(token / 2)
      let write = SessionRequest(id: id, principal: .anyone, operation: .append([UInt8(token)]))
      let outcome: SessionOutcome? = owner.submit(
        write, in: sequence, token: token, deadline: token == 4 ? world.now : .max, now: world.now)
      #expect(outcome == nil)
    }
    func answered() -> [SessionCode: [UInt64]] {
      var tokens: [SessionCode: [UInt64]] = [:]
      while let answer: SessionAnswer = owner.nextAnswer() {
        tokens[answer.outcome.code, default: []].append(answer.token)
      }
      return tokens
    }
    _ = owner.tick(now: world.now + 1)
    #expect(answered() == [.notAccepting: [4], .behind: Array(stride(from: 6, to: 40, by: 2))])
    world.sleep(ms: 100)
    #expect(answered() == [.done: (0..<40).filter { $0 < 4 || $0 % 2 == 1 }])
  }
}
