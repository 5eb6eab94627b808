import Aloft
import AloftNode
import AloftSessionClient
import TestSupport
import Testing

/// No call of a node or a client traps, aborts or waits because its runtime has ended.
@Suite(.timeLimit(.minutes(2))) struct AfterEndStories {
  @Test(
    "Each call has its documented result, each callback comes, and each wait ends",
    arguments: [false, true], [Duration.zero, .milliseconds(200)])
  func calls(prefersLoop: Bool, limit: Duration) async throws {
    try await withClientListener { nodes in
      let old: EndedCluster = try await EndedCluster(nodes, within: limit)
      let calls = LateClusterCalls(old)
      await Task.detached(executorPreference: prefersLoop ? old.node.eventLoop.executor : nil) {
        await calls.make()
      }.value
      try await eventually("all callbacks have come") { calls.owed.now == 0 }
      for name in old.waiting.now {
        try await eventually("\(name) has ended") { !old.waiting.now.contains(name) }
      }
    }
  }
}
