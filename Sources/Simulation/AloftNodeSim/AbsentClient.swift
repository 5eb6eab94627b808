import AloftClientCore
import AloftEngine
package import AloftSession
import AloftSim

/// A client that subscribes to one session, and can be cut off from all nodes.
package final class AbsentClient {
  /// Those of the events that it has got.
  package private(set) var numbers: [UInt64] = []
  /// Why its subscription has ended.
  package private(set) var end: SessionCode?
  private let sim: NodeSim
  private let caller: SimCaller

  /// Its token has this principal.
  package static var principal: String { "absent" }

  /// It subscribes from the first event on.
  package init(of session: String, in sim: NodeSim) throws {
    self.sim = sim
    let options: ClientOptions = NodeSim.clientOptions(for: sim.hosts, as: Self.principal)
    caller = try sim.startClient("the absent client", options)
    caller.perform { [self] in
      _ = caller.client.map { ClientAccess($0) }?.attach(
        session, from: 0, countsAsUse: true, milliseconds: 10_000, { _, _ in },
        told: { [weak self] number, _ in self?.numbers.append(number) },
        ended: { [weak self] in self?.end = $0 })
    }
  }

  /// While it is away, its packets are lost.
  package func setAway(_ isAway: Bool) {
    let fault: SimPathFault? = isAway ? .silent : nil
    for host in sim.hosts { sim.world.setPath(caller.process, host.process, fault) }
  }

  /// Ends its process. Call it before the simulation's end.
  package func close() {
    caller.perform { [caller] in
      caller.client?.close()
      caller.loop.requestStop()
    }
  }
}
