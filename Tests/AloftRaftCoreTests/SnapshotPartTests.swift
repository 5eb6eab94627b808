import AloftClusterSim
import AloftMembership
import AloftRaft
import Testing

/// The only member of a log, which asks for a snapshot after each entry.
private struct SoleMember {
  var files = SimFiles()
  var member: RaftMember
  /// The indexes of the snapshots that it has asked for.
  var requests: [UInt64] = []
  private let now: UInt64 = 10 * second

  init() throws {
    var options = MemberOptions(id: NodeID(rawValue: 1))
    options.bootstraps = true
    options.pieceBytes = 100
    options.snapshotEntries = 1
    member = RaftMember(try LogRecovery(files), options: options, seed: 1)
    settle()
  }

  mutating func settle() {
    while !member.actions.isEmpty {
      switch member.actions.removeFirst() {
      case .makeSnapshot(let index): requests.append(index)
      case .disk(let lane, let steps):
        do {
          for step in steps { _ = try files.carryOut(step) }
          member.diskDone(lane, now: now)
        } catch {
          files.isFull = false
          member.diskFailed(lane, error, now: now)
        }
      default: break
      }
    }
  }

  mutating func write() {
    member.propose([1], kind: .command, isEssential: false, token: 1)
    member.flush(now: now)
    settle()
  }

  mutating func pass(_ part: ArraySlice<UInt8>, isLast: Bool) throws {
    let index: UInt64 = try #require(requests.last)
    member.snapshotMade(index, Array(part), at: UInt64(part.startIndex), isLast: isLast, now: now)
    settle()
  }

  /// The state that a restart would find.
  func storedState() throws -> [UInt8]? {
    try LogRecovery(files).snapshotHead.map { head in
      files.read(
        SnapshotHead.name(head.index), at: head.offset(ofPiece: 0), count: Int(head.length))
    }
  }
}

/// Snapshots that are passed to a member in parts.
@Suite struct SnapshotPartTests {
  private let state: [UInt8] = (0..<1_000).map { UInt8($0 % 251) }

  @Test("Parts leave memory at once, and count only when all are there", arguments: [1, 100, 333])
  func parts(size: Int) throws {
    var sole = try SoleMember()
    sole.write()
    for start in stride(from: 0, to: state.count, by: size) {
      try sole.pass(state[start...].prefix(size), isLast: false)
      #expect(sole.member.snapshotBacklog <= 100)
    }
    #expect(try sole.storedState() == nil)
    try sole.pass(state[state.count...], isLast: true)
    #expect(try sole.storedState() == state)
  }

  @Test("A full disk restarts a snapshot, and the rest of the first attempt is dropped")
  func fullDisk() throws {
    var sole = try SoleMember()
    for _ in 0..<2 {
      sole.write()
      try sole.pass([7], isLast: true)
    }
    sole.write()
    let before: [UInt64] = sole.requests
    sole.files.isFull = true
    try sole.pass(state[..<500], isLast: false)
    #expect(sole.requests == before + before.suffix(1))
    try sole.pass(state[500...], isLast: true)
    #expect(try sole.storedState() == [7])
    try sole.pass(state[...], isLast: true)
    #expect(try sole.storedState() == state)
  }
}
