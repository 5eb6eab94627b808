import Aloft
import AloftCluster
import AloftLog
import AloftNode
import AloftSession
import Foundation
import NodeSupport
import Testing

/// What a node's disk and directory decide.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct DiskStories {
  @Test("With low disks a node is admitted, writes are refused, and closing and backups work")
  func lowDisk() async throws {
    let data: DataDirectories = try DataDirectories()
    let runtime: Runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 256))
    var options = NodeOptions(name: "a", keys: [TestNode.key], data: data["a"])
    options.timing = .relaxed
    let first: Node = try await runtime.join(options, within: .seconds(20))
    let durable = SessionOptions(durability: .durable)
    let made: Session = try await first.sessions.create(state: [1], options: durable)
    let text: String = try await first.sessions.text(of: made.id)
    await first.shutdown()

    // Less than twice the reserve is free, and more than half of it.
    var disk = statvfs()
    try #require(statvfs(data.root, &disk) == 0)
    options.diskReserve = UInt64(disk.f_bavail * disk.f_frsize)
    unlink(data["a"] + "/log/aloft-reserve")
    let node: Node = try await runtime.join(options, within: .seconds(20))
    try await eventually("the disk is low") {
      await node.sessions.here { (inner: ClusterSessions) in inner.owner.isDiskLow } == true
    }
    let session: Session = try #require(try await node.sessions.get(text))
    let refusal = await #expect(throws: (any Error).self) { try await session.append([2]) }
    #expect(refusal.map { "\($0)" }?.contains("nearly full") == true)
    #expect(await node.resources()?.log?.refusedForDisk ?? 0 > 0)
    _ = try await node.backup(to: data["backup"])
    try await session.close()
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
    withExtendedLifetime(data) {}
  }
}
