import AloftClusterSim
import AloftMembership
import AloftRaft
import Testing

/// How much of its log a member has in memory, and what its snapshots cost.
@Suite struct LogMemoryTests {
  private static let entryBytes: Int = 1_000

  /// The only member of a log writes 1,000 entries. Its limits are a 1,024th of the defaults.
  /// - Returns: the most bytes that its log had in memory, and the bytes of all its snapshots.
  private func write(stateBytes: Int) throws -> (memory: Int, snapshots: Int) {
    var options = MemberOptions(id: NodeID(rawValue: 1))
    options.bootstraps = true
    for limit in [\MemberOptions.snapshotBytes, \.snapshotBytesMin, \.keptBytes, \.keptBytesMin] {
      options[keyPath: limit] >>= 10
    }
    var files = SimFiles()
    var member = RaftMember(try LogRecovery(files), options: options, seed: 1)
    var (memory, snapshots): (UInt64, Int) = (0, 0)
    for token in 1...UInt64(1_000) {
      while !member.actions.isEmpty {
        switch member.actions.removeFirst() {
        case .makeSnapshot(let index):
          memory = max(memory, member.core.log.bytes(behind: 0, upTo: index))
          snapshots += stateBytes
          member.snapshotMade(index, Array(repeating: 7, count: stateBytes), now: second)
        case .disk(let lane, let steps):
          for step in steps { _ = try files.carryOut(step) }
          member.diskDone(lane, now: second)
        default: break
        }
      }
      let entry: [UInt8] = Array(repeating: 1, count: Self.entryBytes)
      member.propose(entry, kind: .command, isEssential: false, token: token)
      member.flush(now: second)
    }
    return (Int(memory), snapshots)
  }

  @Test(
    "The log in memory grows with the state, and snapshots stay in proportion to the log",
    arguments: [(4, 24, 0.3), (20, 50, 0.6), (100, 114, 1.7), (400, 264, 2.1)])
  func bounds(stateKiB: Int, memoryKiB: Int, amplification: Double) throws {
    let used = try write(stateBytes: stateKiB << 10)
    #expect(abs(used.memory - memoryKiB << 10) <= max(2 * Self.entryBytes, memoryKiB << 10 / 12))
    #expect(Double(used.snapshots) <= amplification * 1_000 * Double(Self.entryBytes))
  }
}
