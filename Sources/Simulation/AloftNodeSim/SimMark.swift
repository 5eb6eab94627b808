import AloftLog
import AloftRaft
import AloftSimRandom

/// The part of a member's file that is overwritten in place, without a sync.
struct SimMark {
  private var bytes: [UInt8] = []
  /// What the last write has replaced.
  private var former: [UInt8] = []

  func read() -> LogMark { MemberFile(bytes).mark }

  mutating func write(_ mark: LogMark, hasChecksum: Bool) {
    let lines: [Substring] = MemberFile.lines(mark).split(separator: "\n")
    let text: String = lines.prefix(hasChecksum ? lines.count : 1).joined(separator: "\n")
    former = exchange(&bytes, with: Array(text.utf8))
  }

  /// The power fails during the last write, of which any bytes may be on the disk.
  mutating func tear(_ random: inout SimRandom) {
    for place in former.indices where random.chance(50) { bytes[place] = former[place] }
    former = bytes
  }
}
