import AloftCluster
import AloftMembership
import AloftSim
import AloftSimRandom

/// A history on a store in which a minority loses its links, one way first, but not the database.
///
/// Followers that are cut off must not take the lead, and the other nodes must go on accepting. A
/// leader that is cut off must be replaced. Either way the others then serve all slots.
package struct CutOffSim {
  private static let cutMs: Int = 4_000

  private let sim: NodeSim
  private let cutsLeader: Bool

  package init(seed: UInt64, options: NodeSimOptions) {
    var options: NodeSimOptions = options
    (options.nodes, options.store) = (max(3, options.nodes), options.store ?? .synchronous)
    sim = NodeSim(seed: seed, options: options)
    cutsLeader = seed % 4 == 0
  }

  package func run() -> NodeSimResult {
    guard sim.start() else { return sim.end() }
    sim.run(ms: sim.world.random.in(300...1_000))
    var candidates: [SimHost] = sim.hosts.filter { $0.node?.core.isLeader == cutsLeader }
    sim.world.random.shuffle(&candidates)
    let lost = Array(candidates.prefix((sim.hosts.count - 1) / 2))
    let others: [SimHost] = sim.hosts.filter { host in !lost.contains { $0 === host } }
    let term: UInt64? = sim.database?.tables.leader.term
    let (first, second) = sim.chance(70) ? (lost, others) : (others, lost)
    sim.trace("\(lost) are cut off, first from \(first) to \(second)")
    limitPackets(from: first, to: second, bytes: 0)
    sim.after(ms: 0...300) { limitPackets(from: second, to: first, bytes: 0) }
    sim.run(ms: Self.cutMs) {
      if !cutsLeader { expectCalm(at: others, term: term) }
      return false
    }
    if !SimHost.serveAllSlots(others) { sim.violate("no service at \(others) without \(lost)") }
    limitPackets(from: first, to: second, bytes: nil)
    limitPackets(from: second, to: first, bytes: nil)
    return sim.finish()
  }

  private func limitPackets(from senders: [SimHost], to receivers: [SimHost], bytes: Int?) {
    for sender in senders {
      for receiver in receivers {
        sim.world.limitPackets(from: sender.process, to: receiver.process, bytes: bytes)
      }
    }
  }

  private func expectCalm(at hosts: [SimHost], term: UInt64?) {
    if sim.database?.tables.leader.term != term {
      sim.violate("a follower that is cut off changes the leader")
    } else if let host: SimHost = hosts.first(where: { $0.node?.core.isAccepting != true }) {
      sim.violate("\(host) stops accepting, although another node is cut off")
    }
  }
}
