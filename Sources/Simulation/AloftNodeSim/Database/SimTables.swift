import AloftJournalSim
import AloftMembership
import AloftPostgres
import AloftSimRandom

/// The contents of one server of a simulated database, with the rules of the schema's functions.
final class SimTables {
  let journal: SimJournal
  private(set) var leader = StoreLeader()
  private var log: [LogReading.Entry] = []
  private var snapshot = LogReading.Entry(index: 0, previous: nil, bytes: [])
  /// The index of the last entry that is a change.
  private(set) var lastChange: UInt64 = 0
  /// The number of entries that were appended to streams.
  var appends: Int = 0

  init(_ journal: SimJournal = SimJournal()) { self.journal = journal }

  /// What an asynchronous standby has that gets nothing more.
  func replica() -> SimTables {
    let copy = SimTables(journal.replica())
    (copy.leader, copy.log, copy.snapshot) = (leader, log, snapshot)
    (copy.lastChange, copy.appends) = (lastChange, appends)
    return copy
  }

  func perform(_ call: LogCall) -> LogReading {
    let caller: StoreLeader = call.caller
    switch call.intent {
    case .seize(let beats)
    where leader.term == caller.term && beats ?? leader.beats == leader.beats:
      (leader.term, leader.beats, leader.holder) = (
        leader.term + 1, leader.beats + 1, caller.holder
      )
      (leader.node, leader.peers, leader.address) = (caller.node, caller.peers, caller.address)
    case .propose(let entries, let state)
    where (leader.holder, leader.term, leader.last) == (caller.holder, caller.term, caller.last):
      (leader.beats, leader.node, leader.peers) = (leader.beats + 1, caller.node, caller.peers)
      propose(entries, state)
    default: break
    }
    return follow(caller)
  }

  private func propose(_ entries: [[UInt8]], _ state: [UInt8]) {
    if !state.isEmpty {
      log.removeAll { $0.index <= snapshot.index }
      snapshot = LogReading.Entry(index: leader.last, previous: nil, bytes: state)
    }
    for bytes in entries {
      let entry = LogReading.Entry(index: journal.nextIndex(), previous: leader.last, bytes: bytes)
      log.append(entry)
      leader.last = entry.index
      if !Self.isReport(bytes) { lastChange = entry.index }
    }
  }

  /// Not by the nodes' own judgement, which is under test.
  private static func isReport(_ bytes: [UInt8]) -> Bool {
    if case .served = (try? ClusterProposal(bytes: bytes))?.command { true } else { false }
  }

  private func follow(_ caller: StoreLeader) -> LogReading {
    var reading = LogReading(leader: leader)
    var known: UInt64 = caller.last
    if snapshot.index > known, known == 0 || !log.contains(where: { $0.previous == known }) {
      reading.entries = [snapshot]
      known = snapshot.index
    }
    if leader.last > known { reading.entries += log.filter { $0.index > known } }
    if leader.holder == caller.holder { reading.clock = journal.nextIndex() }
    return reading
  }

  /// Whether it lacks a term or a change that a node has seen.
  func lacksChanges(_ known: StoreHistory.State) -> Bool {
    leader.term < known.term || leader.last < known.last
      || known.last > log.first?.previous ?? .max && !log.contains { $0.index == known.last }
  }

  /// Raises the sequence as a new connection does.
  func raiseSequence(
    above floor: UInt64, mayHaveGoneBack: Bool, wallMs: UInt64, _ random: inout SimRandom
  ) {
    let reached: UInt64 = max(journal.nextIndex(), floor)
    let clock: UInt64 =
      (wallMs - 1_000 * IndexClock.originSeconds) * IndexClock.indexesPerSecond / 1_000
    guard mayHaveGoneBack || clock > reached + IndexClock.indexesPerSecond else { return }
    journal.lastIndex =
      reached > clock + 1 << 20
      ? reached + UInt64(random.in(1 << 24...1 << 25))
      : max(clock, reached + UInt64(random.in(1 << 16...1 << 17)))
  }
}
