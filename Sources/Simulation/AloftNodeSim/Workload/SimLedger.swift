import AloftClientCore
import AloftCluster
import AloftSession
import AloftSim
import AloftSimRandom

/// A session whose state is the list of the items that were appended to it, each with a number of
/// its own: so an item that is lost, doubled, or read too early or too late is detected.
final class SimLedger {
  private struct Write {
    /// The caller whose writes keep their order; nil if the item went to several.
    var caller: UInt64?
    let invokedAt: UInt64
    var acknowledgedAt: UInt64?
    /// Its caller was told that it certainly isn't done.
    var isRefused: Bool = false
  }

  /// What a read has to show at least.
  private struct Floor {
    var acknowledged: Int = 0
    var length: Int = 0
  }

  private(set) var isMade: Bool = false
  let principal: String
  private(set) var text: String?
  private let era: Era
  private let number: Int
  private var writes: [UInt64: Write] = [:]
  /// In the order of the answers.
  private var acknowledged: [UInt64] = []
  /// The longest list that was read; all others must be a beginning of it.
  private var items: [UInt64] = []
  private var places: [UInt64: Int] = [:]
  /// The length of the longest list that a linearizable read has shown.
  private var certainLength: Int = 0
  /// The greatest version of any answer.
  private var version: UInt64 = 0
  /// What a standby had; nil if that lacked the session.
  private var durable: Floor?
  private var auditsLeft: Int = 0

  private static let keysMax: Int = 32

  init(_ number: Int, _ era: Era) {
    (self.number, self.era, principal) = (number, era, SimWorkload.principals[number / 2 % 2])
  }

  private var sim: NodeSim { era.sim }
  private var name: String { "ledger \(era.number).\(number)" }
  var unfinished: String? { auditsLeft > 0 ? "\(name) can't be used" : nil }

  /// Makes one random request, or a few writes together.
  func use(then next: @escaping () -> Void) {
    era.withCaller(afterMs: 0...30, as: principal) { [self] caller in
      guard let text else { return findID(at: caller, then: next) }
      guard isMade else { return create(text, at: caller, then: next) }
      switch sim.world.random.below(10) {
      case 0..<5:
        if sim.chance(15) { chase(readsLeft: 4) }
        var left: Int = sim.chance(60) ? 1 : sim.world.random.in(2...5)
        for _ in 0..<left {
          append(sim.workload.unique(), at: caller, patienceMs: era.patienceMs()) { _ in
            left -= 1
            if left == 0 { next() }
          }
        }
      case let kind:
        read(at: caller, isLocal: kind >= 8, patienceMs: era.patienceMs()) { _ in next() }
      }
    }
  }

  /// One write of a ledger that is made.
  func append(at caller: SimCaller, then next: @escaping () -> Void) {
    append(sim.workload.unique(), at: caller, patienceMs: era.patienceMs()) { _ in next() }
  }

  /// One linearizable read of it.
  func read(at caller: SimCaller, then next: @escaping () -> Void) {
    read(at: caller, isLocal: false, patienceMs: era.patienceMs()) { _ in next() }
  }

  /// A write and a read that must both succeed; `failed` gets the ledger's name otherwise.
  func demand(at caller: SimCaller, patienceMs: UInt32, failed: @escaping (String) -> Void) {
    append(sim.workload.unique(), at: caller, patienceMs: patienceMs) { [name] in
      if !$0 { failed(name) }
    }
    demandRead(at: caller, patienceMs: patienceMs, failed: failed)
  }

  /// The read alone.
  func demandRead(at caller: SimCaller, patienceMs: UInt32, failed: @escaping (String) -> Void) {
    read(at: caller, isLocal: false, patienceMs: patienceMs) { [name] in
      if $0 == nil { failed(name) }
    }
  }

  // MARK: Writes

  private func findID(at caller: SimCaller, then next: @escaping () -> Void) {
    let call: SimCaller.Call = caller.begin("the ID of \(name)", patienceMs: 500)
    let given: [UInt8]? = number % 2 == 0 ? Array(name.utf8) : nil
    caller.access(as: principal).newID(name: given, isLocal: false, milliseconds: 500) { [self] in
      if call.end($0).isDone { text = text ?? $1 }
      next()
    }
  }

  private func create(_ text: String, at caller: SimCaller, then next: @escaping () -> Void) {
    let mayReplicate: Bool = sim.options.store.map { $0 == .synchronous } ?? (sim.hosts.count > 2)
    let options = SessionOptions(
      durability: mayReplicate && number % 3 == 0 ? .replicated : .durable, stateMax: 1 << 20,
      keysMax: UInt8(Self.keysMax))
    let call: SimCaller.Call = caller.begin("creating \(name)", patienceMs: 500)
    caller.access(as: principal).write(
      text, .create(options, name: [], state: []), expected: nil, key: sim.workload.unique(),
      milliseconds: 500
    ) { [self] in
      let outcome: SessionOutcome = call.end($0)
      if outcome.isDone || outcome.code == .exists {
        (isMade, version) = (true, max(version, outcome.version))
      } else if !outcome.code.isTemporary {
        era.violate("\(caller) is told \(outcome.code) when it creates \(name)")
      }
      next()
    }
  }

  /// A write with a key is repeated by another caller if its outcome is unknown.
  private func append(
    _ item: UInt64, at caller: SimCaller, patienceMs: UInt32, then next: @escaping (Bool) -> Void
  ) {
    let isFirst: Bool = writes[item] == nil
    let isKeyed: Bool = !isFirst || caller.client != nil || sim.chance(30)
    writes[item, default: Write(invokedAt: sim.world.now)].caller =
      isFirst ? caller.number : nil
    let call: SimCaller.Call = caller.begin("appending \(item) to \(name)", patienceMs: patienceMs)
    caller.access(as: principal).write(
      text ?? "", .append(SimWords.bytes(item)), expected: nil, key: isKeyed ? item : 0,
      milliseconds: patienceMs
    ) { [self] in
      let outcome: SessionOutcome = call.end($0)
      if outcome.isDone {
        sim.result.writes += 1
        writes[item]?.acknowledgedAt = sim.world.now
        acknowledged.append(item)
        checkCopies(have: outcome.version)
        version = max(version, outcome.version)
      } else if !outcome.code.isTemporary {
        era.violate("\(caller) is told \(outcome.code) when it appends to \(name)")
      } else if outcome.code == .uncertain, isKeyed, era.isActive {
        return era.withCaller(afterMs: 0...5, as: principal) { [self] in
          append(item, at: $0, patienceMs: era.patienceMs(), then: next)
        }
      } else if outcome.code != .uncertain, isFirst {
        writes[item]?.isRefused = true
      }
      next(outcome.isDone)
    }
  }

  // MARK: Reads

  private func read(
    at caller: SimCaller, isLocal: Bool, patienceMs: UInt32,
    then next: @escaping ([UInt64]?) -> Void
  ) {
    let floor = Floor(
      acknowledged: acknowledged.count, length: isLocal ? items.count : certainLength)
    let call: SimCaller.Call = caller.begin(
      "reading \(name), local: \(isLocal)", patienceMs: patienceMs)
    let consistency: SessionClientCore.Consistency =
      isLocal && !era.isVoid ? .atLeast(version) : .linearizable
    caller.access(as: principal).read(text ?? "", consistency, milliseconds: patienceMs) {
      [self] outcome, view in
      let outcome: SessionOutcome = call.end(outcome)
      guard outcome.isDone, let view else {
        if !outcome.code.isTemporary { era.violate("\(caller) finds \(name) \(outcome.code)") }
        return next(nil)
      }
      let found: [UInt64] = SimWords.read(unsafe Array(view.bytes))
      sim.result.reads += 1
      if !era.isVoid {
        check(found, floor, "a \(isLocal ? "local" : "linearizable") read at \(caller)")
        if !isLocal { certainLength = max(certainLength, found.count) }
        version = max(version, view.version)
      }
      next(found)
    }
  }

  /// Reads at one node after the other while a write is on its way, which some have before others.
  private func chase(readsLeft: Int) {
    guard readsLeft > 0 else { return }
    era.withCaller(afterMs: 0...1, as: principal, .node) { [self] caller in
      read(at: caller, isLocal: true, patienceMs: 500) { _ in self.chase(readsLeft: readsLeft - 1) }
    }
  }

  func id(at host: SimHost) -> SessionID? {
    text.flatMap { host.node?.sessions.keys?.id(text: $0) }
  }

  /// Reads as another thread of each node might at this moment, whatever its home loop is doing.
  private func checkCopies(have version: UInt64) {
    for host in sim.hosts {
      guard let sessions = host.node?.sessions, let id = id(at: host), let keys = sessions.keys
      else { continue }
      let (user, now) = (keys.principal(named: Array(principal.utf8)), host.now)
      _ = unsafe sessions.borrower.cache.read(id, by: user, now: now) { copy, _ in
        guard copy.version < version else { return }
        era.violate("a read at \(host) of its copy lacks a write of \(name) that was acknowledged")
      }
    }
  }

  private func check(_ found: [UInt64], _ floor: Floor, _ who: String) {
    guard found.starts(with: items) || items.starts(with: found) else {
      return era.violate("\(who) shows of \(name) what contradicts other reads")
    }
    for item in found.dropFirst(items.count) {
      // A caller's own repetition is recognised only as long as the session has its key.
      if let place: Int = places[item],
        writes[item]?.caller != nil || items.count - place < Self.keysMax
      {
        era.violate("\(name) has write \(item) twice")
      }
      places[item] = places[item] ?? items.count
      items.append(item)
    }
    if found.count < floor.length {
      era.violate("\(who) shows less of \(name) than an earlier one")
    }
    for item in acknowledged.prefix(floor.acknowledged) where places[item] ?? .max >= found.count {
      return era.violate("\(who) lacks \(item) of \(name), which was acknowledged")
    }
  }

  // MARK: The end

  func markDurable() {
    durable = isMade ? Floor(acknowledged: acknowledged.count, length: certainLength) : nil
  }

  func writeOnce(at callers: [SimCaller]) {
    for caller in callers { writeOnce(at: caller) }
  }

  private func writeOnce(at caller: SimCaller) {
    auditsLeft += 1
    caller.perform { [self] in
      append(sim.workload.unique(), at: caller, patienceMs: 5_000) { [self] isDone in
        auditsLeft -= 1
        if !isDone { sim.violate("\(caller) of the healed cluster can't write") }
      }
    }
  }

  func audit(at callers: [SimCaller]) {
    guard era.isVoid ? durable != nil : isMade else { return }
    for (place, caller) in callers.enumerated() {
      auditsLeft += 1
      caller.perform { [self] in
        read(at: caller, isLocal: place != number % callers.count, patienceMs: 5_000) { [self] in
          auditsLeft -= 1
          guard let found: [UInt64] = $0 else { return sim.violate("\(caller) can't read \(name)") }
          if era.isVoid { judgeRemains(found) } else if auditsLeft == 0 { judge() }
        }
      }
    }
  }

  private func judgeRemains(_ found: [UInt64]) {
    guard let durable else { return }
    if !found.starts(with: items.prefix(durable.length))
      || !Set(acknowledged.prefix(durable.acknowledged)).isSubset(of: found)
    {
      sim.violate("\(name) has lost writes that the standby had")
    }
  }

  private func judge() {
    var latest: UInt64 = 0
    var last: [UInt64: UInt64] = [:]
    for (place, item) in items.enumerated() where places[item] == place {
      guard let write: Write = writes[item], !write.isRefused else {
        return era.violate("\(name) has \(item), which was refused or never written")
      }
      if let at: UInt64 = write.acknowledgedAt, at < latest {
        era.violate("\(name) has \(item) behind what was asked for later")
      }
      latest = max(latest, write.invokedAt)
      guard write.acknowledgedAt != nil, let caller = write.caller else { continue }
      if let before: UInt64 = last.updateValue(item, forKey: caller), before > item {
        era.violate("\(name) has \(item) behind \(before), which the same caller wrote later")
      }
    }
  }
}
