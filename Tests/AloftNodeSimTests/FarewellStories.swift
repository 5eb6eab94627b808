import AloftCluster
import AloftMembership
import AloftNodeSim
import Testing

/// A node that has said farewell, and stays after all.
struct FarewellStories {
  @Test("A node whose leave was interrupted exchanges messages again")
  func interruptedLeave() {
    var options = NodeSimOptions()
    options.clients = 1
    let sim = NodeSim(seed: 1, options: options)
    sim.start()
    sim.run(ms: 10_000) { sim.hosts.allSatisfy { $0.node?.core.voters.count == 3 } }
    let leaver: SimHost = sim.hosts[2]
    let before: Incarnation? = leaver.node?.core.identity.incarnation
    leaver.perform { $0.departure.beginFarewell() }
    sim.run(ms: 200)
    #expect(countReached(in: sim) == [1, 1, 0])
    leaver.freeze(ms: 5_000)
    sim.run(ms: 6_000)
    sim.run(ms: 10_000) { sim.unrest() == nil }
    #expect(leaver.node?.core.identity.incarnation != before)
    #expect(countReached(in: sim) == [2, 2, 2])
    #expect(sim.end().violation == nil)
  }

  /// How many others accept a broadcast of each node.
  private func countReached(in sim: NodeSim) -> [Int] {
    sim.hosts.map { host in
      var count: Int?
      let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
      host.perform { node in
        node.endpoint.loops.toProgram { count = node.endpoint.broadcast(channel: 0, nothing) }
      }
      sim.run(ms: 100) { count != nil }
      return count ?? -1
    }
  }
}
