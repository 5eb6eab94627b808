import AloftEngine
import AloftSim
import Testing

/// Whom a long turn of one simulated process delays.
struct ProcessClockTests {
  @Test("With clocks of their own, a long turn delays only its process", arguments: [false, true])
  func longTurn(hasProcessClocks: Bool) throws {
    var options: SimOptions = .exact
    options.hasProcessClocks = hasProcessClocks
    let world = SimWorld(seed: 1, options: options)
    defer { world.end() }
    let (busy, other): (EventLoop, EventLoop) = try (world.makeLoops(1)[0], world.makeLoops(1)[0])
    let beganAt: UInt64 = world.now
    var reachedMs: [UInt64] = [0, 0]
    world.perform(on: busy) { world.spend(nanoseconds: 500_000_000) }
    world.run(milliseconds: 10)
    for (index, loop) in [busy, other].enumerated() {
      world.perform(on: loop) { reachedMs[index] = (world.now - beganAt) / 1_000_000 }
    }
    world.run(milliseconds: 1_000)
    #expect(reachedMs == [500, hasProcessClocks ? 10 : 500])
  }
}
