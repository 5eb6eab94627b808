import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import Testing

/// Draining a mailbox and broadcasting involve only the loops that they have to.
struct ManyLoopsTests {
  private static func withGroup<Value>(_ body: (NameKey) throws -> Value) rethrows -> Value {
    try withUnsafePointer(to: try! HashedName("all")) { try body(HashedName.key(at: $0)) }
  }

  /// Drains a new mailbox of the first loop, and returns the positions of the others that woke up.
  private static func loopsWokenByDrain(in scene: Scene) -> [Int] {
    let script = MailScript(in: scene.world)
    let id: MailboxID = scene.mailbox(script)
    let before: [UInt64] = scene.loops.map { $0.statistics.turns.load(ordering: .relaxed) }
    scene.on(scene.loop) { scene.loop.mailboxes.close(id, drain: true) }
    #expect(script.drains == [id])
    return scene.loops.indices.dropFirst().filter {
      scene.loops[$0].statistics.turns.load(ordering: .relaxed) != before[$0]
    }
  }

  @Test("A drain wakes only the loops that have sent to its loop since the last drain")
  func drain() throws {
    let scene = try Scene(loops: 70)
    let other: MailboxID = scene.mailbox(MailboxHandler())
    #expect(Self.loopsWokenByDrain(in: scene) == [])
    for _ in 0..<2 {
      for position in [3, 66] { scene.on(scene.loops[position]) { _ = send(1, to: other) } }
      #expect(Self.loopsWokenByDrain(in: scene) == [3, 66])
      #expect(Self.loopsWokenByDrain(in: scene) == [])
    }
    scene.end()
  }

  @Test("A broadcast reaches the present members after each change of the group")
  func changingGroup() throws {
    let scene = try Scene(loops: 3)
    let names = Names(loops: scene.loops)
    let script = MailScript(in: scene.world)
    let ids: [MailboxID] = (0..<300).map { scene.mailbox(script, on: scene.loops[$0 % 3]) }
    var members: Set<MailboxID> = []
    var expected: [MailboxID: [UInt64]] = [:]
    for round: UInt64 in 0..<20 {
      // Every other round repeats the broadcast with the same members.
      for id in ids where round % 2 == 0 && scene.world.random.below(3) == 0 {
        let isJoining: Bool = members.remove(id) == nil && members.insert(id).inserted
        let target: Target = .mailbox(id.rawValue)
        try Self.withGroup { try isJoining ? names.join($0, target) : names.leave($0, target) }
      }
      scene.on(scene.loops[Int(round % 3)], run: 5) {
        let counts = Self.withGroup { names.broadcast(.carrying(round), to: $0) }
        #expect(counts == (members.count, members.count))
      }
      for id in members { expected[id, default: []].append(round) }
    }
    #expect(script.got == expected)
    scene.end()
  }

  @Test("Other loops get their parts of a large broadcast before the call returns")
  func earlyStart() throws {
    let scene = try Scene(loops: 3)
    let names = Names(loops: scene.loops)
    let script = MailScript(in: scene.world)
    let ids: [MailboxID] = (0..<300).map {
      scene.mailbox(script, MailboxLimits(capacity: 1), on: scene.loops[$0 % 3])
    }
    for id in ids { try Self.withGroup { try names.join($0, .mailbox(id.rawValue)) } }
    // Each join has queued a job, and together they fill the inboxes.
    scene.run(5)
    scene.on(scene.loops[1]) { scene.loops[1].mailboxes.suspend(ids[1]) }
    #expect(send(0, to: ids[1]) == .accepted)
    scene.run(5)
    scene.on(scene.loop, run: 5) {
      let counts = Self.withGroup { names.broadcast(.carrying(7), to: $0) { _, _ in } }
      #expect(counts == (299, 300), "one member is full")
      #expect(scene.loops.map { $0.transport.rings.depth > 0 } == [false, true, true])
    }
    #expect(script.got.count == 299)
    scene.end()
  }
}
