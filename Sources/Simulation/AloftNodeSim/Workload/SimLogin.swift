import AloftClientCore
import AloftSession
import AloftSim
import AloftSimRandom

/// A session with a short idle time-out. One node reads it for a while, mostly from a timed loan,
/// and then it is left alone. It must last for its time-out from the last of those reads.
final class SimLogin {
  /// An eighth of it is enough for a loan.
  private static let idleMs: UInt32 = 900
  private static let principal: String = "alice"

  private let era: Era
  private var text: String = ""
  /// When the last use began that has succeeded.
  private var usedAt: UInt64 = 0

  /// It lives as long as it has something to do, and is followed by another one.
  @discardableResult
  init(_ era: Era) {
    self.era = era
    era.withCaller(afterMs: 0...50, as: Self.principal, .node, create)
  }

  private var sim: NodeSim { era.sim }

  private func create(at caller: SimCaller) {
    guard era.isActive else { return }
    let name: [UInt8] = Array("login \(sim.workload.unique())".utf8)
    guard let named: String = caller.text(ofSessionNamed: name) else { return begin() }
    (text, usedAt) = (named, sim.world.now)
    let options = SessionOptions(durability: .durable, idleTimeoutMs: Self.idleMs)
    let call: SimCaller.Call = caller.begin("creating a login", patienceMs: 500)
    caller.access(as: Self.principal).write(
      text, .create(options, name: name, state: []), expected: nil, key: 0, milliseconds: 500
    ) { [self] in
      guard call.end($0).isDone else { return begin() }
      use(at: caller, readsLeft: sim.world.random.in(3...30))
    }
  }

  private func begin() { SimLogin(era) }

  private func use(at caller: SimCaller, readsLeft: Int) {
    guard readsLeft > 0 else { return watch() }
    sim.after(ms: 0...20) { [self] in
      guard !caller.isGone else { return watch() }
      caller.perform { [self] in
        read(.linearizable, at: caller) { [self] in use(at: caller, readsLeft: readsLeft - 1) }
      }
    }
  }

  private func watch() {
    era.withCaller(afterMs: 20...60, as: Self.principal, .node) { [self] in
      read(.peek, at: $0, then: watch)
    }
  }

  /// Calls `next` unless the session has ended.
  private func read(
    _ consistency: SessionClientCore.Consistency, at caller: SimCaller,
    then next: @escaping () -> Void
  ) {
    guard era.isActive else { return }
    let beganAt: UInt64 = sim.world.now
    let call: SimCaller.Call = caller.begin("reading a login", patienceMs: 500)
    caller.access(as: Self.principal).read(text, consistency, milliseconds: 500) {
      [self] outcome, _ in
      let outcome: SessionOutcome = call.end(outcome)
      if outcome.isDone, consistency != .peek { usedAt = beganAt }
      if outcome.isDone || outcome.code.isTemporary { return next() }
      // An owner counts in whole milliseconds.
      let idleMs: UInt64 = (sim.world.now - usedAt) / 1_000_000 + 1
      if idleMs < Self.idleMs {
        era.violate("a login is \(outcome.code) after \(idleMs) of \(Self.idleMs) idle ms")
      }
      begin()
    }
  }
}
