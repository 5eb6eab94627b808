package import AloftMembership

/// The nodes whose operations count, as of the last change of members or slots that was applied: a
/// slot's owner, in its current incarnation, and only those operations that it was asked for when
/// it had the slot already. All nodes that come to the same entry have the same fence, so all
/// refuse the same operations.
package struct SlotFence {
  /// By slot: the owner's number.
  private(set) var owners = Array(repeating: UInt8(0), count: Slot.count)
  /// By slot: the log index since which that incarnation of the owner has it.
  private(set) var since = Array(repeating: UInt64(0), count: Slot.count)
  /// By node: its current incarnation; 0 if that is over.
  private(set) var lives = Array(repeating: UInt64(0), count: 256)
  /// By node: the last applied entry of its current incarnation.
  private(set) var sequences = Array(repeating: UInt64(0), count: 256)

  /// By node: the last entry of its current incarnation whose effects the sessions show. On an
  /// owner this is ahead of the log by the entries that the leader has reported.
  private(set) var shown = Array(repeating: UInt64(0), count: 256)

  @inline(__always)
  package func isCurrent(_ origin: NodeID, _ incarnation: Incarnation) -> Bool {
    incarnation.rawValue != 0 && lives[Int(origin.rawValue)] == incarnation.rawValue
  }

  @inline(__always)
  func passes(_ slot: Slot, of origin: NodeID, epoch: Epoch) -> Bool {
    owners[Int(slot.rawValue)] == origin.rawValue
      && since[Int(slot.rawValue)] <= epoch.rawValue
  }

  package func sequence(of origin: NodeID) -> UInt64 { sequences[Int(origin.rawValue)] }

  func shown(of origin: NodeID) -> UInt64 { shown[Int(origin.rawValue)] }

  @inline(__always)
  mutating func show(_ origin: NodeID, _ sequence: UInt64) {
    shown[Int(origin.rawValue)] = sequence
  }

  @inline(__always)
  mutating func count(_ origin: NodeID, _ sequence: UInt64) {
    sequences[Int(origin.rawValue)] = sequence
  }

  /// The cluster's state after the entry with this index. Returns the slots that have another
  /// owner, or another incarnation of the same one.
  mutating func change(to state: ClusterState, index: UInt64) -> [Int] {
    var current = Array(repeating: UInt64(0), count: 256)
    for member in state.members where member.isAlive {
      current[Int(member.id.rawValue)] = member.incarnation.rawValue
    }
    var changed = differences(from: state.slots.owners)
    if current != lives {
      let isOther = (0..<256).map { current[$0] != lives[$0] }
      // A node that joins has no slots yet.
      if (0..<256).contains(where: { isOther[$0] && state.slots.counts[$0] > 0 }) {
        Slot.forEachNumber { slot in
          let owner: UInt8 = owners[slot]
          if isOther[Int(owner)], state.slots.owners[slot] == owner { changed.append(slot) }
        }
      }
      for node in 0..<256 where isOther[node] { (sequences[node], shown[node]) = (0, 0) }
      lives = current
    }
    for slot in changed { since[slot] = index }
    owners = state.slots.owners
    return changed
  }

  /// Compares eight at a time, because most changes concern few slots.
  private func differences(from others: [UInt8]) -> [Int] {
    var slots: [Int] = []
    unsafe owners.withUnsafeBytes { old in
      unsafe others.withUnsafeBytes { new in
        for start in stride(from: 0, to: Slot.count, by: 8) {
          let (a, b) = unsafe (
            old.loadUnaligned(fromByteOffset: start, as: UInt64.self),
            new.loadUnaligned(fromByteOffset: start, as: UInt64.self)
          )
          if a == b { continue }
          for slot in start..<start + 8 where unsafe old[slot] != new[slot] { slots.append(slot) }
        }
      }
    }
    return slots
  }

  // MARK: In a snapshot

  func write(_ writer: inout ByteWriter) {
    let runs = runs()
    writer.put(UInt16(runs.count))
    for run in runs {
      writer.put(UInt16(run.count))
      writer.put(owners[run.lowerBound])
      writer.put(since[run.lowerBound])
    }
    for node in 0..<256 {
      writer.put(lives[node])
      writer.put(sequences[node])
      writer.put(shown[node])
    }
  }

  /// Neighbouring slots that have the same owner since the same index.
  private func runs() -> [Range<Int>] {
    var runs: [Range<Int>] = []
    var first = 0
    for slot in 1...Slot.count {
      if slot < Slot.count, owners[slot] == owners[first], since[slot] == since[first] { continue }
      runs.append(first..<slot)
      first = slot
    }
    return runs
  }

  init() {}

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    var next = 0
    for _ in 0..<Int(try reader.short()) {
      let count = Int(try reader.short())
      guard count > 0, next + count <= Slot.count else { throw MalformedBytes() }
      let (owner, index) = (try reader.byte(), try reader.long())
      for slot in next..<next + count { (owners[slot], since[slot]) = (owner, index) }
      next += count
    }
    guard next == Slot.count else { throw MalformedBytes() }
    for node in 0..<256 {
      (lives[node], sequences[node]) = (try reader.long(), try reader.long())
      shown[node] = try reader.long()
    }
  }
}
