import AloftCluster
import AloftMembership
import AloftSim
import AloftSimRandom

/// A history in which one link between nodes goes bad and stays so, with a rule of liveness.
///
/// Three seconds after a flow is lost, every node serves every session, and none has been declared
/// dead. Ten seconds after any other fault has begun, at most one node isn't ready, and the others
/// serve every session. They go on doing so, and all nodes do ten seconds after the fault's end.
package struct BadLinkSim {
  private static let replacedWithinMs: Int = 3_000
  private static let containedWithinMs: Int = 10_000
  /// The last part of those times, in which each session is written and read at each ready node.
  private static let requestsMs: Int = 500
  /// Longer than a node waits before it returns.
  private static let steadyMs: Int = 3_000

  private let sim: NodeSim
  private let fault: LinkFault
  private let killsThird: Bool

  /// - Parameter killsThird: whether another node dies, on a store or beside four voters.
  package init(seed: UInt64, options: NodeSimOptions, fault: LinkFault, killsThird: Bool) {
    precondition(options.nodes >= 3, "of two nodes, none may be left to serve")
    sim = NodeSim(seed: seed, options: options)
    self.fault = fault
    self.killsThird = killsThird && (options.store != nil || options.nodes >= 5)
  }

  package func run() -> NodeSimResult {
    guard sim.start() else { return sim.end() }
    sim.run(ms: sim.world.random.in(1_000...2_000))
    var others: [SimHost] = sim.hosts
    let one: SimHost = others.remove(at: sim.world.random.below(others.count))
    let other: SimHost = others.remove(at: sim.world.random.below(others.count))
    let convictions: Int = sim.result.convictions
    sim.trace("the link from \(one) to \(other) has the fault \(fault)")
    let mend: () -> Void = fault.begin(between: one.process, other.process, in: sim)
    if killsThird { sim.after(ms: 0...500) { [others] in others[0].kill("killed") } }
    if fault == .lostFlow {
      expectService(afterMs: Self.replacedWithinMs, of: "\(fault)", unreadyMax: 0)
      if !killsThird, sim.result.convictions > convictions {
        sim.violate("a lost flow ends an incarnation")
      }
    } else {
      expectService(afterMs: Self.containedWithinMs, of: "\(fault)", unreadyMax: 1)
      expectSteadiness()
    }
    mend()
    for host in sim.hosts { host.start(afterMs: 0...100) }
    sim.run(ms: Self.containedWithinMs - 2 * Self.requestsMs) { sim.unrest() == nil }
    expectService(afterMs: 2 * Self.requestsMs, of: "the time to recover", unreadyMax: 0)
    return sim.finish()
  }

  private var ready: [SimHost] { sim.hosts.filter { $0.node?.status.isReady == true } }

  private func expectService(afterMs limit: Int, of cause: String, unreadyMax: Int) {
    sim.run(ms: limit - Self.requestsMs)
    let unready: [SimHost] = sim.hosts.filter { $0.node?.status.isReady == false }
    guard unready.count <= unreadyMax else {
      return sim.violate("no service \(limit) ms after \(cause): \(unready) aren't ready")
    }
    for caller in ready.compactMap(\.caller) {
      sim.workload.useAll(at: caller, patienceMs: UInt32(Self.requestsMs)) { [sim] in
        sim.violate("no service \(limit) ms after \(cause): \(caller) is ready, but fails \($0)")
      }
    }
    sim.run(ms: Self.requestsMs)
  }

  private func expectSteadiness() {
    let before: [Int] = ready.map(\.number)
    let flaps: Bool = sim.run(ms: Self.steadyMs) { ready.map(\.number) != before }
    if flaps { sim.violate("no service that lasts: \(ready) are ready, after \(before)") }
  }
}
