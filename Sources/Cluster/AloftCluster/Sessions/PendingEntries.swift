import AloftLinks
import AloftMembership
import AloftSession

/// The owners' entries that a leader has proposed, and whose outcome it doesn't know yet. An owner
/// sends its whole window again after a new link or a refusal, and these needn't be logged twice.
struct PendingEntries {
  /// One proposal.
  struct Entry {
    let origin: NodeID
    let sequence: UInt64
    /// Who waits for the verdict; nil for the leader's own entry.
    var call: IncomingCall?
  }

  /// An owner's last proposals, whose sequences have no gap. An entry behind a gap has no effect,
  /// so it must be logged again.
  private struct Run {
    var incarnation: Incarnation
    var firstSequence: UInt64
    var numbers: [UInt64] = []
  }

  private var entries: [UInt64: Entry] = [:]
  /// By the owner's ID.
  private var runs: [Run?] = Array(repeating: nil, count: 256)
  private var lastNumber: UInt64 = 0

  /// Returns the number for the proposal's token.
  mutating func add(_ header: SessionEntryHeader, for call: IncomingCall?) -> UInt64 {
    lastNumber += 1
    entries[lastNumber] = Entry(origin: header.origin, sequence: header.sequence, call: call)
    let origin = Int(header.origin.rawValue)
    if runs[origin] == nil || position(of: header) != runs[origin]?.numbers.count {
      runs[origin] = Run(incarnation: header.incarnation, firstSequence: header.sequence)
    }
    runs[origin]?.numbers.append(lastNumber)
    return lastNumber
  }

  /// If this is a copy of a pending entry, `call` gets that one's verdict. Returns it as it was.
  mutating func redirect(_ header: SessionEntryHeader, to call: IncomingCall?) -> Entry? {
    guard let position: Int = position(of: header),
      let numbers: [UInt64] = runs[Int(header.origin.rawValue)]?.numbers, position < numbers.count
    else { return nil }
    defer { entries[numbers[position]]?.call = call }
    return entries[numbers[position]]
  }

  /// - Parameter hasCounted: whether the owner's next entry can follow this one.
  mutating func remove(_ number: UInt64, hasCounted: Bool) -> Entry? {
    guard let entry: Entry = entries.removeValue(forKey: number) else { return nil }
    let origin = Int(entry.origin.rawValue)
    guard let position: Int = runs[origin]?.numbers.firstIndex(of: number) else { return entry }
    if hasCounted {
      runs[origin]?.numbers.removeFirst(position + 1)
      runs[origin]?.firstSequence = entry.sequence &+ 1
    } else {
      runs[origin]?.numbers.removeSubrange(position...)
    }
    return entry
  }

  /// Another term may overwrite what is pending.
  mutating func endTerm() { runs = Array(repeating: nil, count: runs.count) }

  private func position(of header: SessionEntryHeader) -> Int? {
    guard let run: Run = runs[Int(header.origin.rawValue)], run.incarnation == header.incarnation,
      header.sequence >= run.firstSequence
    else { return nil }
    return Int(clamping: header.sequence - run.firstSequence)
  }
}
