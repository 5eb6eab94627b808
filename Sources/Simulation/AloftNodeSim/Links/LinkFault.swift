import AloftSim
import AloftSimRandom

/// A fault of the path between two processes that spares a part of their traffic.
package enum LinkFault: String, CaseIterable, Sendable {
  /// All packets of one connection are lost. New connections work.
  case lostFlow
  /// Packets above a size are lost, in one direction or in both.
  case largePackets
  /// All packets are lost in one direction.
  case oneWay
  /// All packets are lost, while the first process pauses for a moment again and again.
  case lateTicks

  /// Returns what ends it.
  func begin(between one: SimProcess, _ other: SimProcess, in sim: NodeSim) -> () -> Void {
    assert(one !== other)
    let world: SimWorld = sim.world
    switch self {
    case .lostFlow:
      guard let flow: SimLink = sim.pick(world.flows(between: one, other)) else { return {} }
      world.stall(flow, nanoseconds: nil)
      return { world.heal(flow) }
    case .largePackets, .oneWay:
      let bytes: Int = self == .oneWay ? 0 : world.random.in(500...1_450)
      world.limitPackets(from: one, to: other, bytes: bytes)
      if bytes > 0, sim.chance(50) { world.limitPackets(from: other, to: one, bytes: bytes) }
      return {
        world.limitPackets(from: one, to: other, bytes: nil)
        world.limitPackets(from: other, to: one, bytes: nil)
      }
    case .lateTicks:
      world.setPath(one, other, .silent)
      Self.pause(one, whileCutFrom: other, in: sim)
      return { world.setPath(one, other, nil) }
    }
  }

  private static func pause(_ one: SimProcess, whileCutFrom other: SimProcess, in sim: NodeSim) {
    guard one.pathFault(to: other) != nil else { return }
    let lengthNs = UInt64(sim.world.random.in(40_000_000...70_000_000))
    one.frozenUntil = max(one.frozenUntil, sim.world.now + lengthNs)
    sim.after(ms: 300...1_000) { pause(one, whileCutFrom: other, in: sim) }
  }
}
