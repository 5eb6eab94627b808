import AloftMCP
import AloftNodeMCP
import Testing

/// Messages between the tool servers of a cluster.
@Suite(.timeLimit(.minutes(3)))
struct PeersStories {
  @Test("A message is no longer repeated once its sender's node has ended")
  func senderHasEnded() async throws {
    try await Cluster.with(["a"]) { _, _ in
    } _: { cluster in
      let peers = Peers(of: cluster["a"].node)
      await cluster.end("a")
      #expect(await peers.ask(2, [:], patience: .seconds(3_600)) == nil)
      #expect(!Task.isCancelled)
    }
  }
}
