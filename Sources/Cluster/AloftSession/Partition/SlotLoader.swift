package import AloftMembership

/// Rebuilds slots in a store that has nothing of them, from the rows of a load.
package struct SlotLoader {
  package let slots: SlotMask
  /// Those with operations in the journal. They need new images even if theirs have them all: an
  /// image can be read before a standby has it, and be gone after a failover.
  private(set) var journaled: SlotMask = SlotMask()
  private var imageIndexes: [UInt64] = Array(repeating: 0, count: Slot.count)

  package init(_ slots: SlotMask) { self.slots = slots }

  package mutating func take(_ row: JournalRow, into store: SessionStore) throws(MalformedBytes) {
    switch row {
    case .image(let slot, let index, let bytes):
      guard Int(slot.rawValue) < Slot.count, slots.contains(slot) else { throw MalformedBytes() }
      imageIndexes[Int(slot.rawValue)] = index
      try store.add(sessions: bytes)
    case .entry(let index, let bytes):
      try SessionEntry.forEachOperation(in: bytes, index: index) { view, version in
        guard let slot: Slot = view.head.id.slot, slots.contains(slot) else { return }
        journaled.insert(slot)
        if index > imageIndexes[Int(slot.rawValue)] { _ = store.perform(view, version: version) }
      }
    }
  }
}

extension SessionEntry {
  /// Passes each operation with the version that it has at this index.
  @inline(__always)
  static func forEachOperation(
    in bytes: [UInt8], index: UInt64, _ body: (OperationView, UInt64) -> Void
  ) throws(MalformedBytes) {
    try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      let header: SessionEntryHeader = try SessionEntryHeader(&reader)
      for position in 0..<UInt64(header.operations) {
        let version: UInt64 = index &<< SessionStore.versionShift | (position &+ 1)
        body(try OperationView(&reader, form: header.form, timeMs: header.timeMs), version)
      }
      try reader.end()
    }
  }
}
