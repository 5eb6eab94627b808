import AloftMembership

/// Whether a store's log of members still has every change that a node has read from it. The log
/// may have gone back over entries that are no changes, as after the promotion of a standby.
package struct LogContinuity {
  /// How a reading relates to the earlier ones.
  package enum Verdict: Sendable {
    case continues
    /// Only entries that are no changes are lost. A proposal that was to follow them isn't stored.
    case wentBack
    case lostChanges
  }

  /// The greatest index that was read, even if its entry is lost.
  private var greatest: UInt64 = 0
  /// The indexes of the last change and of the entries since, in ascending order; never empty.
  private var positions: [UInt64] = [0]
  private let harmlessMax: Int

  /// - Parameter harmlessMax: how many entries may be lost. A node reports its service at most
  ///   twice a second, so the default covers a lag of a minute with 30 nodes.
  package init(harmlessMax: Int = 4_096) { self.harmlessMax = harmlessMax }

  /// The log's last entry.
  private var last: UInt64 { positions[positions.count - 1] }

  /// Takes a reading of what follows the last entry. After a loss of changes it takes no more.
  package mutating func read(_ reading: LogReading) -> Verdict {
    let start: UInt64 = reading.entries.first.map { $0.previous ?? last } ?? reading.leader.last
    guard let place: Int = positions.lastIndex(of: start) else { return .lostChanges }
    let verdict: Verdict = start == last ? .continues : .wentBack
    positions.removeSubrange((place + 1)...)
    for entry in reading.entries {
      guard entry.previous ?? last == last, entry.index > greatest else { return .lostChanges }
      if entry.isChange { positions = [] }
      positions.append(entry.index)
      greatest = entry.index
    }
    positions.removeFirst(max(0, positions.count - 1 - harmlessMax))
    return last == reading.leader.last ? verdict : .lostChanges
  }
}
