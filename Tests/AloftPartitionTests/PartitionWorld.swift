import AloftMembership
import AloftSession
import SessionSupport
import TestSupport

/// Owners that take a few slots from each other, on one journal. They learn of changes late and
/// have no leases, so former owners go on writing. Calls are delayed, repeated, and carried out
/// long after they were given up.
final class PartitionWorld {
  final class Owner {
    let node: WorldNode
    let partition: Partition
    var write: (call: JournalCall, outcome: JournalOutcome?)?
    var transfer: (call: JournalCall, outcome: JournalOutcome?, rows: [JournalRow])?
    var isPaused: Bool = false
    var troubles: [Partition.Trouble] = []

    init(_ node: WorldNode, seed: UInt64) {
      self.node = node
      partition = Partition(node.owner, seed: seed)
      partition.journalBytesMin = 0
      (node.owner.isAccepting, node.owner.voters) = (true, 3)
    }
  }

  static let slots: [Slot] = [0, 63, 64, 16_383].map { Slot(rawValue: $0) }

  let world: SessionWorld
  var journal: any SessionJournal
  private(set) var owners: [Owner] = []
  private(set) var takeovers: Int = 0
  /// By the number that a write appends, its session and its outcome.
  private(set) var writes: [(id: SessionID, outcome: SessionOutcome?)] = []
  private var abandoned: [JournalCall] = []
  private var random: SeededRandom

  /// The first node has all other slots, and takes no part.
  init(_ journal: any SessionJournal, seed: UInt64, limits: SessionLimits = SessionWorld.limits)
    throws
  {
    (self.journal, random) = (journal, SeededRandom(seed: seed))
    world = SessionWorld(nodes: 1, limits: limits)
    for name in ["a", "b", "c"] { world.admit(name) }
    owners = world.nodes.dropFirst().map { Owner($0, seed: random.next()) }
    for slot in Self.slots { world.give(slot, to: owners[0].node) }
    try settle()
    for slot in Self.slots { create(id(slot), at: owners[0]) }
    try settle()
  }

  func id(_ slot: Slot, _ number: UInt64 = 1) -> SessionID { world.id(number, slot: slot.rawValue) }

  func create(_ id: SessionID, at owner: Owner, state: [UInt8] = []) {
    let operation: SessionOperation = .create(
      SessionOptions(stateMax: 1 << 20), name: [], state: state)
    _ = owner.node.owner.submit(
      SessionRequest(id: id, principal: .anyone, operation: operation), token: .max, now: world.now)
  }

  /// Without a key, so that nothing hides a write that is done twice.
  func append(to slot: Slot, at owner: Owner) {
    let request: SessionRequest = SessionRequest(
      id: id(slot), principal: .anyone, operation: .append(Array("\(writes.count) ".utf8)))
    let token: UInt64 = UInt64(writes.count)
    writes.append((request.id, owner.node.owner.submit(request, token: token, now: world.now)))
  }

  func run(takeovers wanted: Int) throws {
    while takeovers < wanted {
      world.now += 10_000_000
      let owner: Owner = owners[random.below(owners.count)]
      let slot: Slot = Self.slots[random.below(Self.slots.count)]
      switch random.below(200) {
      case 0..<4 where world.owner(of: slot) !== owner.node:
        world.give(slot, to: owner.node)
        takeovers += 1
      case 4..<8: owner.isPaused = random.below(4) == 0
      case 8 where !abandoned.isEmpty:
        _ = try abandoned.remove(at: random.below(abandoned.count)).perform(on: journal)
      case _ where owner.isPaused: continue
      case ..<30: learn(owner)
      case ..<80: for slot in Self.slots.shuffled(using: &random) { append(to: slot, at: owner) }
      case ..<140: try stepWrite(owner, fails: random.below(8) == 0)
      default: try stepTransfer(owner, fails: random.below(16) == 0)
      }
    }
    try settle()
  }

  func settle() throws {
    for _ in 0..<80 {
      world.now += 100_000_000
      for owner in owners {
        while owner.node.applied < world.log.count { learn(owner) }
        try stepWrite(owner, fails: false)
        repeat { try stepTransfer(owner, fails: false) } while owner.transfer != nil
      }
    }
  }

  /// It takes every other node's word for granted.
  private func learn(_ owner: Owner) {
    world.step(owner.node)
    for other in world.nodes {
      owner.node.owner.announced(
        by: other.identity.id, other.identity.incarnation, epoch: Epoch(rawValue: .max),
        now: world.now)
    }
  }

  private func stepWrite(_ owner: Owner, fails: Bool) throws {
    switch owner.write {
    case nil: owner.write = owner.partition.nextWrite(now: world.now).map { ($0, nil) }
    case (let call, nil)?: owner.write = (call, try call.perform(on: journal))
    case (let call, _)? where fails:
      owner.write = (call, nil)
      abandoned.append(call)
    case (_, let outcome?)?:
      owner.write = nil
      owner.partition.finishWrite(outcome, now: world.now)
    }
    while let trouble = owner.partition.nextTrouble() { owner.troubles.append(trouble) }
    while let answer: SessionAnswer = owner.node.owner.nextAnswer() {
      if answer.token != .max { writes[Int(answer.token)].outcome = answer.outcome }
    }
  }

  private func stepTransfer(_ owner: Owner, fails: Bool) throws {
    guard case (let call, var outcome, var rows)? = owner.transfer.take() else {
      _ = owner.node.owner.tick(now: world.now)
      owner.transfer = owner.partition.nextTransfer(now: world.now).map { ($0, nil, []) }
      return
    }
    if fails {
      if case .load = call {} else { abandoned.append(call) }
      return owner.partition.finishTransfer(nil, now: world.now)
    } else if outcome == nil {
      outcome = try call.perform(on: journal) { row in
        rows.append(row)
        return true
      }
    } else {
      let goesOn: Bool = rows.prefix(3).allSatisfy { owner.partition.take($0, now: world.now) }
      rows = Array(rows.dropFirst(3))
      if rows.isEmpty || !goesOn { return owner.partition.finishTransfer(outcome, now: world.now) }
    }
    owner.transfer = (call, outcome, rows)
  }

  /// What a node without any memory would find, and the number of entries that it would read.
  func stored() throws -> (store: SessionStore, entries: Int) {
    var rows: [JournalRow] = []
    try journal.load(SlotMask(Self.slots)) { row in
      rows.append(row)
      return true
    }
    let store: SessionStore = SessionStore(limits: SessionWorld.limits)
    var loader: SlotLoader = SlotLoader(SlotMask(Self.slots))
    for row in rows { try loader.take(row, into: store) }
    return (store, rows.count { if case .entry = $0 { true } else { false } })
  }

  /// Exactly the acknowledged writes are there, in the order of their versions: in the journal, and
  /// at the slot's owner alone.
  func violations() throws -> [String] {
    var found: [String] = owners.flatMap(\.troubles).map { "\($0)" }
    if writes.contains(where: { $0.outcome == nil }) { found.append("a write has no answer") }
    let fresh: SessionStore = try stored().store
    for slot in Self.slots {
      let id: SessionID = id(slot)
      let done: [Int] = writes.indices
        .filter { writes[$0].id == id && writes[$0].outcome?.code == .done }
        .sorted { writes[$0].outcome?.version ?? 0 < writes[$1].outcome?.version ?? 0 }
      let expected: [UInt8] = done.flatMap { "\($0) ".utf8 }
      if fresh.find(id).map(fresh.state) != expected { found.append("\(slot) is stored wrongly") }
      for node in owners.map(\.node) {
        let wanted: [UInt8]? = world.owner(of: slot) === node ? expected : nil
        if node.store.find(id).map(node.store.state) != wanted {
          found.append("\(slot) is wrong at \(node.identity.id)")
        }
      }
    }
    return found
  }
}
