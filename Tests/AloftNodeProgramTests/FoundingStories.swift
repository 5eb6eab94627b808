import Aloft
import AloftNode
import Foundation
import NodeSupport
import Testing

/// How nodes begin and end: no second cluster by accident, no start that can't succeed, no question
/// without an answer.
@Suite(.serialized)
struct FoundingStories {
  @Test("A founder that lost its disk founds no second cluster; with a seed it's let in again")
  func lostDisk() async throws {
    let files = try NodeFiles()
    let a = try NodeProgram("a", files, seeds: [])
    let b = try NodeProgram("b", files, seeds: [a.address])
    let c = try NodeProgram("c", files, seeds: [a.address])
    try await eventually("three vote") { b.voters == ["a", "b", "c"] }
    a.kill(SIGKILL)
    try FileManager.default.removeItem(atPath: files.data("a"))
    try await eventually("the others know") { b.up == ["b", "c"] && c.up == ["b", "c"] }
    let (status, text) = try NodeProgram.failing(
      "a", files, seeds: [], ["--listen", a.address])
    #expect(status != 0 && text.contains("another cluster"), "\(text)")
    // If it was late to hear of them it has founded one, which it doesn't go on with.
    try FileManager.default.removeItem(atPath: files.data("a"))
    let again = try NodeProgram("a", files, seeds: [b.address], ["--listen", a.address])
    try await eventually("it is back") { again.up == ["a", "b", "c"] }
  }

  @Test(
    "Without a cluster to come back to, what was asked for decides, or a sentence",
    arguments: [
      (["--join-only"], "seed"), (["--found", "--seeds", "127.0.0.1:1"], "seeds"),
      (["--found", "--join-only"], "exclude"), (["--seeds", ""], "seed"),
      (["--seeds", " , "], "seed"), (["--seeds", "nodes.example"], "HOST:PORT"),
      (["--seeds", "10.0.0.256:7001"], "from 0 to 255"),
      (["--seeds", "127.0.0.1:0"], "127.0.0.1:0"),
      (["--advertise", "0.0.0.0:7001"], "0.0.0.0:7001"),
    ])
  func refused(options: [String], word: String) throws {
    let (status, text) = try NodeProgram.failing("a", try NodeFiles(), seeds: [], options)
    #expect(status != 0 && text.contains(word), "\(text)")
  }

  @Test("A directory that knows its cluster comes back to it, whatever is said of founding")
  func comesBack() async throws {
    let data = try DataDirectories()
    var cluster = Set<UInt64>()
    for founding in [NodeOptions.Founding.asked, .never, .asked, .withoutSeeds] {
      let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
      var options = NodeOptions(name: "a", keys: [TestNode.key], data: data["a"])
      options.founding = founding
      let node = try await runtime.join(options)
      #expect(node.isFounder == cluster.isEmpty)
      cluster.insert(try #require(await node.status()).incarnation)
      await node.shutdown()
      await runtime.shutdown(within: .seconds(1))
    }
    #expect(cluster.count == 4)
  }

  @Test("After the runtime's end each question to a node has an answer")
  func afterTheEnd() async throws {
    let data = try DataDirectories()
    let one = try await TestNode("a", seeds: [], data: data["a"])
    let address = await one.node.address
    await one.runtime.shutdown(within: .zero)
    #expect(await one.node.status() == nil)
    #expect(await one.node.address == address)
    await #expect(throws: NodeFailure.self) { try await one.node.leave() }
    await #expect(throws: NodeFailure.self) { try await one.node.setDraining("a", true) }
    await one.node.shutdown()
    #expect(await one.node.status() == nil)
  }

  @Test("Who gives up joining has a free directory and listener at once")
  func cancelled() async throws {
    let data = try DataDirectories()
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    var options = NodeOptions(name: "a", keys: [TestNode.key], data: data["a"])
    options.seeds = [SocketAddress("127.0.0.1", 1)]
    let joining = Task { [options] in try await runtime.join(options, within: .seconds(600)) }
    try await eventually("it has begun") { FileManager.default.fileExists(atPath: data["a"]) }
    joining.cancel()
    await #expect(throws: CancellationError.self) { _ = try await joining.value }
    options.seeds = []
    let node = try await runtime.join(options)
    #expect(await node.status()?.isMember == true)
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
  }
}
