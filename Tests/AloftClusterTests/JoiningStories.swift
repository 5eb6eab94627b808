import AloftCluster
import AloftEngine
import AloftMembership
import AloftUV
import Foundation
import Testing

@Suite("A node that wants to be let in")
struct JoiningStories {
  @Test("It goes on asking whom it found at the seed's address when that one has dialled it since")
  func dialledBack() throws {
    let directory = FileManager.default.temporaryDirectory.path + "/aloft-joining-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    // Hears the requests and answers none.
    let seed = try Node("a", id: 1, incarnation: 1)
    defer { seed.stop() }
    var groupOptions = LoopGroupOptions()
    groupOptions.connectionsMax = 64
    let group = try LoopGroup(groupOptions)
    defer { group.stopAndJoin() }
    var options = NodeOptions(name: "b", keys: [Node.key], data: directory)
    options.cluster = "test"
    options.seeds = [seed.address]
    let joiner: ClusterNode = try group.startNode(options)
    #expect(eventually { !seed.told.now.messages.isEmpty })
    let address = joiner.address
    // No dial reaches the seed any more, so the next link is the one that it dials itself.
    let links = try seed.on { seed -> Int in
      seed.loop.acceptor.close(0)
      try seed.table.close(#require(seed.table.peer(named: "b")))
      seed.told.with { $0.messages = [] }
      seed.table.connect(to: address)
      return seed.told.now.up.count
    }
    #expect(eventually { seed.told.now.up.count > links })
    #expect(eventually { !seed.told.now.messages.isEmpty })
    let stopped = Guarded(false)
    try joiner.loop.execute { joiner.stop { stopped.with { $0 = true } } }
    #expect(eventually { stopped.now })
  }
}
