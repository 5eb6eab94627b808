import AloftCluster
import AloftEngine
import AloftJSON
import AloftNodeJSON
import AloftNodeSim
import AloftSim
import TestSupport
import Testing

/// Draws pairs of types as two releases have them, and deploys and rolls back on a simulated node.
/// After each request, the store has what the newer type would have made of all that succeeded.
struct DeployTests {
  private final class Run {
    private let sim: NodeSim
    private var random: SeededRandom
    /// The older release's requests, while the state had a member that it doesn't know.
    private(set) var outcomes: (kept: Int, refused: Int) = (0, 0)

    init(seed: UInt64) {
      var options = NodeSimOptions()
      (options.nodes, options.hasSmallSizes) = (1, false)
      (sim, random) = (NodeSim(seed: seed, options: options), SeededRandom(seed: seed))
    }

    func draw<Old: Part, New: Part>(_: Old.Type, _: New.Type, depth: Int) throws {
      guard depth > 0 else { return try play(Drawn<Old>.self, Drawn<New>.self) }
      let (old, new): (any Part.Type, any Part.Type) =
        switch random.below(6) {
        case 0: (Couple<Old>.self, Couple<New>.self)
        case 1: (Stage<Old>.self, Stage<New>.self)
        case 2: (List<Old>.self, List<New>.self)
        case 3: (Bag<Old>.self, Bag<New>.self)
        case 4: (Table<Int, Old>.self, Table<Int, New>.self)
        default: (Table<UInt8, Old>.self, Table<UInt8, New>.self)
        }
      try draw(old, new, depth: depth - 1)
    }

    private func play<Old: Part, New: Part>(_ old: Drawn<Old>.Type, _ new: Drawn<New>.Type) throws {
      var models: [Drawn<New>] = Array(repeating: Drawn(), count: 3)
      for isNew in [true, false, true, false] {
        if isNew { try deploy(new) } else { try deploy(old) }
        for _ in 0..<18 {
          let number: Int = random.below(models.count)
          let name = try EntityName(kind: new.kind, name: "\(number)")
          let request = Drawn<New>.Request(seed: random.next(), isNew: isNew)
          let isAtRisk: Bool = try !isNew && json(models[number]).contains("coupon")
          switch try call(name, JSONCoding.bytes(request)) {
          case .success:
            var context = EntityContext(name: name.name)
            _ = models[number].handle(request, &context)
            if isAtRisk { outcomes.kept += 1 }
          case .failure(let error):
            try #require(isAtRisk && error.text.contains("coupon\" is unknown"), "\(error.text)")
            outcomes.refused += 1
          }
          let stored: [UInt8] = try state(of: name)
          let value: Drawn<New> = stored.isEmpty ? Drawn() : try JSONCoding.request(new, stored)
          try #require(value == models[number], "\(new)")
        }
      }
    }

    private func deploy<Value: TypedEntity>(_: Value.Type) throws {
      let host: SimHost = sim.hosts[0]
      if host.node != nil { host.kill("a deploy") }
      host.start(afterMs: 0...0)
      try #require(sim.run(ms: 60_000) { host.node != nil && sim.unrest() == nil })
      let blank: [UInt8] = try JSONCoding.bytes(Value())
      let kind = try EntityKind(
        Value.kind, idleAfter: .seconds(600), .init(durability: .durable), sharesCommits: true
      ) { BatchBehavior($0) { try TypedHandler<Value>(name: $0, state: $1, blank: blank) } }
      try wait { node, done in done(Result { try node.sessions.entities.add(kind) }) }.get()
    }

    private func call(_ name: EntityName, _ bytes: [UInt8]) throws -> EntityAnswer {
      try wait { node, done in
        let deadline: UInt64 = node.loop.machine.now() + 30_000_000_000
        guard let call = try? EntityCall(name, bytes, key: nil, deadline: deadline, parent: nil)
        else { return }
        node.sessions.entities.calls.start(call, done)
      }
    }

    private func state(of name: EntityName) throws -> [UInt8] {
      try wait { EntityAdministration($0.sessions.entities).describe(name, $1) }.get()?.state ?? []
    }

    private func wait<Answer>(
      _ begin: @escaping (ClusterNode, @escaping (Answer) -> Void) -> Void
    ) throws -> Answer {
      var answer: Answer?
      sim.hosts[0].perform { begin($0) { answer = $0 } }
      for _ in 0..<6_000 where answer == nil { sim.world.run(milliseconds: 10) }
      return try #require(answer)
    }

    func end() { sim.hosts[0].kill("the end") }
  }

  @Test("No stored member is lost or changed")
  func deploys() throws {
    var (kept, refused): (Int, Int) = (0, 0)
    for seed: UInt64 in 1...24 {
      let run = Run(seed: seed)
      defer { run.end() }
      try run.draw(OldLeaf.self, NewLeaf.self, depth: Int(seed % 4))
      (kept, refused) = (kept + run.outcomes.kept, refused + run.outcomes.refused)
    }
    #expect(kept > refused && refused > 0)
  }
}
