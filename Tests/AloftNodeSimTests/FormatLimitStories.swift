import AloftCluster
import AloftMembership
import AloftNodeSim
import Testing

/// Whole nodes with a limit of the format version.
struct FormatLimitStories {
  private let stepMs: Int = 30_000

  private func cluster(on store: NodeSimOptions.Standby?, limits: [Int?]) -> NodeSim {
    var options = NodeSimOptions()
    options.store = store
    let sim = NodeSim(seed: 1, options: options)
    for (host, limit) in zip(sim.hosts, limits) {
      host.formatVersionMax = limit
      host.start(afterMs: 0...0)
      #expect(sim.run(ms: stepMs) { host.node?.core.isAccepting == true })
      sim.run(ms: 100)
    }
    settle(sim)
    return sim
  }

  private func settle(_ sim: NodeSim) {
    #expect(sim.run(ms: stepMs) { sim.unrest() == nil }, "\(sim.unrest() ?? "")")
    // On a store, a node returns as another member.
    sim.hosts[0].perform { node in
      for member in node.core.state.members where member.status == .down {
        node.request(.forget(name: member.name)) { _ in }
      }
    }
    sim.run(ms: 1_000)
  }

  private func restart(_ number: Int, limit: Int?, in sim: NodeSim) {
    sim.hosts[number].kill("its options change")
    sim.hosts[number].formatVersionMax = limit
    sim.hosts[number].start(afterMs: 10...10)
    settle(sim)
  }

  private func formats(_ sim: NodeSim) -> Set<UInt8?> {
    Set(sim.hosts.map { $0.node?.status.forms })
  }

  @Test(
    "One member defers the switch under any leader, until it runs without its limit",
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func deferred(store: NodeSimOptions.Standby?) {
    let limit: Int = Int(Forms.oldestServed)
    let sim: NodeSim = cluster(on: store, limits: [limit, nil, limit])
    restart(0, limit: nil, in: sim)
    restart(2, limit: limit, in: sim)
    #expect(formats(sim) == [UInt8(limit)])
    for status in sim.hosts.compactMap(\.node?.status) {
      let living: [Member] = status.members.filter(\.isAlive)
      let versions: [MemberVersion] = living.compactMap { status.versions[$0.id] }
      #expect(versions.map(\.formsMax).sorted() == [UInt8(limit), Forms.newest, Forms.newest])
      #expect(versions.allSatisfy { $0.release != nil })
    }
    restart(2, limit: nil, in: sim)
    #expect(formats(sim) == [Forms.newest])
    #expect(sim.end().violation == nil)
  }

  @Test(
    "A node whose limit is passed joins and returns, and keeps the cluster where it is",
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func passed(store: NodeSimOptions.Standby?) {
    let sim: NodeSim = cluster(on: store, limits: [nil, nil, Int(Forms.oldestServed)])
    restart(2, limit: Int(Forms.oldestServed), in: sim)
    #expect(formats(sim) == [Forms.newest])
    #expect(sim.end().violation == nil)
  }

  @Test("A version's message may grow, and a malformed one says nothing")
  func message() {
    let version = MemberVersion(release: "1.2.3", formsMax: 7)
    #expect(MemberVersion(bytes: version.bytes + [9]) == version)
    for bytes: [UInt8] in [[], [5], [5, 0], [5, 2, 0x31], [5, 1, 0x1B]] {
      #expect(MemberVersion(bytes: bytes) == nil)
    }
  }
}
