import AloftClientCore
import AloftCluster
import AloftEngine
import AloftJSON
import AloftNodeJSON
import AloftNodeSim
import AloftSession
import AloftSim
import TestSupport
import Testing

/// The effects of one release of the billing program.
private protocol BillingEffect: Effect where Output == Int, Environment == Void {
  static var release: Int { get }
  static func charge(_ period: Int) -> Self
  static func receipt(for period: Int) -> Self
  /// Nil for a receipt.
  var chargedPeriod: Int? { get }
}

extension BillingEffect {
  static var storedName: String { "Work" }
  func run(_ run: EffectRun<Void>) -> Int { 0 }
}

private enum FirstWork: BillingEffect {
  case charge(Int)
  case mail(Int)

  static let release: Int = 1
  static func receipt(for period: Int) -> Self { .mail(period) }
  var chargedPeriod: Int? { if case .charge(let period) = self { period } else { nil } }
}

/// The second release has renamed `mail`.
private enum SecondWork: BillingEffect {
  case charge(Int)
  case notify(Int)

  static let release: Int = 2
  static func receipt(for period: Int) -> Self { .notify(period) }
  var chargedPeriod: Int? { if case .charge(let period) = self { period } else { nil } }

  static func migrate(effect: inout StoredJSON, from version: Int) {
    effect.rename("mail", to: "notify")
  }
}

/// Renews itself by a timer, and has its ledger charge each period.
private struct Subscription<Work: BillingEffect>: TypedEntity {
  static var kind: String { "subscription" }
  static var version: Int { Work.release }
  var periods: Int = 0

  mutating func handle(_ isLast: Bool, _ context: inout EntityContext) throws -> Int {
    periods += 1
    try context.send(periods, to: Ledger<Work>.self, context.name)
    if isLast {
      context.cancel(id: "renewal")
    } else {
      try context.send(false, to: Self.self, context.name, after: .seconds(2), id: "renewal")
    }
    return periods
  }
}

private struct Ledger<Work: BillingEffect>: TypedEntity {
  static var kind: String { "ledger" }
  static var version: Int { Work.release }
  var paid: Int = 0
  var receipts: Int = 0

  func handle(_ period: Int, _ context: inout EntityContext) throws -> Int {
    try context.perform(Work.charge(period))
    return paid
  }

  mutating func finished(
    _ work: Work, _ result: Result<Int, EffectFailure>, _ context: inout EntityContext
  ) throws {
    guard let period: Int = work.chargedPeriod else {
      receipts += 1
      return
    }
    paid += 1
    try context.perform(Work.receipt(for: period))
  }
}

/// Typed entities on three simulated nodes, through a deploy of a second release, its roll-back,
/// another deploy, and a restore of their earlier records.
///
/// No orderly stop repeats an attempt, the charges go on under both releases, and no stored cause
/// is charged under two keys.
struct BillingHistory {
  private final class Run {
    private static let names: [String] = (0..<6).map(String.init)

    let sim: NodeSim
    /// By entity and effect: the key of each attempt that has reached the provider.
    private(set) var keys: [String: [String]] = [:]
    private var random: SeededRandom
    /// By host; nil for one that hosts nothing.
    private var releases: [Int?] = [1, 1, 1]
    private var hosting: [Int: ClusterNode] = [:]

    init(seed: UInt64, store: NodeSimOptions.Standby?) throws {
      var options = NodeSimOptions()
      (options.nodes, options.store, options.hasSmallSizes) = (3, store, false)
      (sim, random) = (NodeSim(seed: seed, options: options), SeededRandom(seed: seed))
      try restart(as: 1)
      for name in Self.names { _ = try renew(name, isLast: false) }
    }

    var chargeCount: Int { keys.keys.count { $0.contains("charge") } }

    /// Each node that has started gets the kinds of its release.
    @discardableResult
    func run(ms: Int, until isSo: () -> Bool = { false }) -> Bool {
      for _ in 0..<ms / 10 {
        for host in sim.hosts where host.node != nil && host.node !== hosting[host.number] {
          hosting[host.number] = host.node
          guard let release: Int = releases[host.number] else { continue }
          host.perform { [self] in release == 1 ? add(FirstWork.self, $0) : add(SecondWork.self, $0)
          }
        }
        sim.world.run(milliseconds: 10)
        if isSo() { return true }
      }
      return false
    }

    func deploy(_ release: Int) throws {
      for host in sim.hosts {
        host.perform { _ in host.shutDown(withinMs: 30_000) { #expect($0.isClean, "\($0)") } }
        try #require(run(ms: 40_000) { host.node == nil })
        releases[host.number] = release
        host.start(afterMs: 0...300)
        try #require(run(ms: 30_000) { host.node != nil && sim.unrest() == nil })
        run(ms: random.below(1_500))
      }
    }

    /// The entities' sessions, as a backup has them.
    func records() throws -> [SessionID: [UInt8]] {
      var all: [SessionID: [UInt8]] = [:]
      let nodes: [ClusterSessions] = sim.hosts.compactMap(\.node?.sessions)
      for kind in ["subscription", "ledger"] {
        for name in Self.names {
          let id: SessionID = try #require(nodes[0].keys).id(
            named: [0xFF] + kind.utf8 + [0xFF] + name.utf8)
          let store: SessionStore = try #require(nodes.first { !$0.owner.isForeign(id) }).store
          all[id] = store.state(try #require(store.read(id, by: Self.principal(of: id)).ref))
        }
      }
      return all
    }

    func restore(_ records: [SessionID: [UInt8]]) throws {
      try restart(as: nil)
      for (id, record) in records.sorted(by: { $0.key.low < $1.key.low }) {
        let outcome: SessionOutcome = try wait { node, done in
          NodeSessionAccess(node.sessions, Self.principal(of: id)).write(
            id, .put(record), expected: nil, key: 0, milliseconds: 10_000, done)
        }
        try #require(outcome.isDone)
      }
      try restart(as: 2)
    }

    /// Ends the subscriptions, and checks that each period was paid and confirmed once.
    func audit() throws {
      let periods: [Int] = try Self.names.map { try renew($0, isLast: true) }
      run(ms: 30_000)
      for (name, count) in zip(Self.names, periods) {
        let full = try EntityName(kind: "ledger", name: name)
        let found: EntityDescription? = try wait {
          EntityAdministration($0.sessions.entities).describe(full, $1)
        }.get()
        let ledger: Ledger<SecondWork> = try Ledger.stored(found?.state ?? [])
        #expect(ledger.paid == count && ledger.receipts == count && found?.outbox == [])
      }
    }

    private static func principal(of id: SessionID) -> Principal {
      Principal(high: UInt64(id.place & 63), low: 0x656E_7469_7469_6573)
    }

    private func restart(as release: Int?) throws {
      releases = [release, release, release]
      for host in sim.hosts {
        host.kill("for a restore")
        host.start(afterMs: 0...0)
      }
      run(ms: 100)
      try #require(run(ms: 60_000) { sim.unrest() == nil })
      run(ms: 3_000)
    }

    private func add<Work: BillingEffect>(_: Work.Type, _ node: ClusterNode) {
      func add<Value: TypedEntity>(_: Value.Type) throws {
        var options = EntityOptions(durability: .durable)
        options.onFailure = { _, _ in }
        let blank: [UInt8] = try JSONCoding.bytes(Value())
        try node.sessions.entities.add(
          EntityKind(
            Value.kind, idleAfter: .seconds(1), options, sharesCommits: true,
            startEffect: { [unowned self] in provide(Work.self, $0, $1) },
            { BatchBehavior($0) { try TypedHandler<Value>(name: $0, state: $1, blank: blank) } }))
      }
      #expect(throws: Never.self) {
        try add(Subscription<Work>.self)
        try add(Ledger<Work>.self)
      }
    }

    /// The provider answers within a second.
    private func provide<Work: BillingEffect>(
      _: Work.Type, _ attempt: EffectAttempt, _ done: @escaping @Sendable (EntityAnswer) -> Void
    ) -> () -> Void {
      do {
        let work: Work = try Ledger<Work>.effect(from: attempt.effect, type: attempt.type)
        keys["\(attempt.entity) \(work)", default: []].append(attempt.id)
        let output: [UInt8] = try Ledger<Work>.stored(output: 1)
        let delay = UInt64(1 + random.below(1_000))
        let loop: AloftEngine.EventLoop = attempt.loop
        loop.executeUnrefused {
          _ = loop.timers.start(afterMilliseconds: delay) { done(.success(output)) }
        }
      } catch {
        done(.failure(EntityError(.invalid, "\(error)")))
      }
      return {}
    }

    private func renew(_ name: String, isLast: Bool) throws -> Int {
      let full = try EntityName(kind: "subscription", name: name)
      let answer: EntityAnswer = try wait { node, done in
        let deadline: UInt64 = node.loop.machine.now() + 30_000_000_000
        let call = try? EntityCall(
          full, Array("\(isLast)".utf8), key: nil, deadline: deadline, parent: nil)
        if let call { node.sessions.entities.calls.start(call, done) }
      }
      return try JSONCoding.value(Int.self, answer.get())
    }

    private func wait<Answer>(
      _ begin: @escaping (ClusterNode, @escaping (Answer) -> Void) -> Void
    ) throws -> Answer {
      var answer: Answer?
      sim.hosts[0].perform { begin($0) { answer = $0 } }
      run(ms: 60_000) { answer != nil }
      return try #require(answer)
    }
  }

  @Test(arguments: [nil, NodeSimOptions.Standby.synchronous], 1...UInt64(testSize(1, long: 20)))
  func history(store: NodeSimOptions.Standby?, seed: UInt64) throws {
    let run = try Run(seed: seed, store: store)
    for release in [2, 1, 2] {
      try run.deploy(release)
      let before: Int = run.chargeCount
      run.run(ms: 5_000)
      #expect(run.chargeCount >= before + 12, "the charges stall under the release \(release)")
    }
    #expect(run.keys.values.allSatisfy { $0.count == 1 }, "a deploy repeats an attempt")
    let backup: [SessionID: [UInt8]] = try run.records()
    run.run(ms: 6_000)
    try run.restore(backup)
    run.run(ms: 20_000)
    #expect(run.keys.values.count { $0.count > 1 } >= 24, "the restore repeats too little")
    #expect(run.keys.values.allSatisfy { Set($0).count == 1 }, "an effect has two keys")
    #expect(Set(run.keys.values.joined()).count == run.keys.count, "two effects share a key")
    try run.audit()
    #expect(run.sim.end().violation == nil)
  }
}
