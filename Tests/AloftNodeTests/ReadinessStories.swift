import AloftNode
import NodeSupport
import Testing

/// What a program's own health check learns from its node.
@Suite(.timeLimit(.minutes(3)))
struct ReadinessStories {
  @Test("A node isn't ready while it drains, or has lost its majority")
  func readiness() async throws {
    try await withVoters { nodes, _ in
      let node: Node = nodes[0].node
      try await eventually("it is ready") { await node.status()?.isReady == true }

      try await node.setDraining(node.name, true)
      try await eventually("it accepts requests, but wants none") {
        await node.status().map { $0.isAccepting && !$0.isReady } == true
      }
      try await node.setDraining(node.name, false)
      try await eventually("it is ready again") { await node.status()?.isReady == true }

      for other in nodes.dropFirst() { await other.end() }
      try await eventually("it isn't ready alone") { await node.status()?.isReady == false }
    }
  }
}
