import AloftClientCore
import AloftCluster
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// One of the sessions that have had a name, as its readers must see it.
final class Tenancy {
  let number: UInt64
  let principal: String
  let text: String
  var version: UInt64 = 0
  /// The number of its acknowledged events. Each has the tenancy's number and its own place.
  var published: UInt64 = 0
  /// What an event's number is greater than its place.
  var offset: UInt64?
  /// When its close was first requested, and its slot.
  var closing: (since: UInt64, slot: Slot?)?
  var isClosed: Bool = false
  /// Another session gets its name.
  var isSucceeded: Bool = false

  init(_ number: UInt64, of principal: String, text: String) {
    (self.number, self.principal, self.text) = (number, principal, text)
  }

  var isClosing: Bool { closing != nil }
}

/// A named session that gets some events and is closed, after which its name is mostly taken again
/// at once, by the same principal or by another one.
final class ReusedName: Activity {
  private let era: Era
  private let number: Int
  private var names: Int = 0
  private var slot: Slot?
  private var subscribers: [SimSubscriber] = []
  private var isWriting: Bool = true
  /// A creation may still arrive, which must not find the name free for a third session.
  private var hasDoubt: Bool = false

  init(_ number: Int, _ era: Era) {
    (self.number, self.era) = (number, era)
    takeNewName()
  }

  private var sim: NodeSim { era.sim }
  private var name: [UInt8] { Array("name \(era.number).\(number).\(names)".utf8) }

  var unfinished: String? {
    isWriting ? "a named session can't be written" : subscribers.lazy.compactMap(\.unfinished).first
  }

  private func takeNewName() {
    (names, hasDoubt) = (names + 1, false)
    era.withCaller(afterMs: 0...20, as: "alice", .node) { [self] caller in
      guard let text: String = caller.text(ofSessionNamed: name) else { return takeNewName() }
      slot = caller.node?.sessions.keys?.id(named: name).slot
      create(tenancy(text), at: caller)
    }
  }

  private func tenancy(_ text: String) -> Tenancy {
    Tenancy(sim.workload.unique(), of: sim.pick(SimWorkload.principals) ?? "", text: text)
  }

  /// Repeats a write with its key until the session's state decides it.
  private func write(
    _ operation: SessionOperation, _ what: String, to tenancy: Tenancy, key: UInt64,
    at caller: SimCaller, then next: @escaping (SessionOutcome) -> Void
  ) {
    let patienceMs: UInt32 = sim.chance(80) ? 1_000 : era.patienceMs()
    let call: SimCaller.Call = caller.begin(
      "\(what) tenancy \(tenancy.number)", patienceMs: patienceMs)
    let expected: UInt64? = tenancy.version == 0 ? nil : tenancy.version
    caller.access(as: tenancy.principal).write(
      tenancy.text, operation, expected: expected, key: key, milliseconds: patienceMs
    ) { [self] in
      let outcome: SessionOutcome = call.end($0)
      guard outcome.code.isTemporary else { return next(outcome) }
      if outcome.code == .uncertain, expected == nil { hasDoubt = true }
      era.withCaller(afterMs: 1...20, as: tenancy.principal) { [self] in
        write(operation, what, to: tenancy, key: key, at: $0, then: next)
      }
    }
  }

  private func create(_ tenancy: Tenancy, after former: Tenancy? = nil, at caller: SimCaller) {
    let options = SessionOptions(durability: .durable, keysMax: 32)
    let isFree: Bool = former?.isClosed ?? true
    let operation: SessionOperation = .create(options, name: name, state: [])
    write(operation, "creating", to: tenancy, key: tenancy.number, at: caller) { [self] outcome in
      guard outcome.isDone else {
        if isFree { return era.violate("a free name is \(outcome.code)") }
        return era.withCaller(afterMs: 1...20, as: tenancy.principal) { [self] in
          create(tenancy, after: former, at: $0)
        }
      }
      tenancy.version = outcome.version
      subscribers.removeAll(where: \.isOver)
      subscribers += SimSubscriber.Kind.allCases.map { SimSubscriber($0, of: tenancy, era) }
      publish(to: tenancy, left: sim.world.random.in(1...16))
    }
  }

  private func publish(to tenancy: Tenancy, left: Int) {
    guard era.isActive else {
      isWriting = false
      return
    }
    guard left > 0 else { return close(tenancy) }
    era.withCaller(afterMs: 0...60, as: tenancy.principal) { [self] caller in
      let event: SessionOperation = .publish(SimWords.bytes(tenancy.number, tenancy.published + 1))
      write(event, "publishing to", to: tenancy, key: sim.workload.unique(), at: caller) { [self] in
        guard $0.isDone else { return era.violate("a publish is told \($0.code)") }
        tenancy.published += 1
        sim.result.writes += 1
        publish(to: tenancy, left: left - 1)
      }
    }
  }

  private func close(_ tenancy: Tenancy) {
    era.withCaller(afterMs: 0...30, as: tenancy.principal, .node) { [self] caller in
      tenancy.closing = (sim.world.now, slot)
      tenancy.isSucceeded = !hasDoubt && sim.chance(75)
      write(.close, "closing", to: tenancy, key: sim.workload.unique(), at: caller) { [self] in
        // A repetition may find the successor.
        guard $0.isDone || tenancy.isSucceeded else {
          return era.violate("a close is told \($0.code)")
        }
        tenancy.isClosed = true
        if !tenancy.isSucceeded { takeNewName() }
      }
      if tenancy.isSucceeded { create(self.tenancy(tenancy.text), after: tenancy, at: caller) }
    }
  }
}
