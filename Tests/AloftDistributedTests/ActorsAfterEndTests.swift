import Aloft
import AloftDistributed
import AloftNode
import Distributed
import Testing

@Suite(.timeLimit(.minutes(2))) struct ActorsAfterEndTests {
  @Test(
    "No call of an actor system traps or waits after its runtime's end", arguments: [false, true])
  func calls(prefersLoop: Bool) async throws {
    try await withStages { stages in
      let (system, node) = (stages[0].system, stages[0].node)
      let (own, other) = (Counter(system), Counter(stages[1].system))
      try await system.checkIn(own, as: "own")
      await stages[0].runtime.shutdown(within: .zero)
      try await Task.detached(executorPreference: prefersLoop ? node.eventLoop.executor : nil) {
        let remote: Counter = try Counter.resolve(id: other.id, using: system)
        await #expect(throws: AloftActorError.self) { try await remote.add(1) }
        await #expect(throws: AloftActorError.self) { try await remote.reset() }
        await #expect(throws: AloftActorError.self) { try await AloftActorSystem(on: node) }
        await #expect(throws: AloftError.self) { try await system.checkIn(own, as: "late") }
        let found: Counter? = try await system.lookUp(Counter.self, "own")
        let sum: Int =
          try await Counter(system).add(1) + Counter.resolve(id: own.id, using: system).add(1)
        #expect(found == nil && sum == 2)
        #expect(system.checkOut("own"))
      }.value
    }
  }
}
