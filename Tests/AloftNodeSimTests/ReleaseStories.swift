import AloftCluster
import AloftNodeSim
import AloftSession
import Testing

/// A node that has ended is released with all parts of its sessions. Nearly every part retains the
/// owner, so a cycle among them would keep that alive.
struct ReleaseStories {
  @Test(
    "A node that is killed under load leaves no part behind",
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func killed(store: NodeSimOptions.Standby?) {
    var options = NodeSimOptions()
    options.store = store
    let sim = NodeSim(seed: 1, options: options)
    sim.start()
    sim.run(ms: 500)
    let host: SimHost = sim.hosts[1]
    weak let node: ClusterNode? = host.node
    weak let owner: SessionOwner? = host.node?.sessions.owner
    #expect(owner != nil)
    host.kill("killed")
    sim.run(ms: 500)
    #expect(sim.end().violation == nil)
    #expect(node == nil)
    #expect(owner == nil)
  }
}
