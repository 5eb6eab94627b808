package import AloftMembership

/// What a journal has stored for some slots, by which loads and backups are cut into pieces.
package struct SlotSizes: Hashable, Sendable {
  /// By number of the slot.
  package var bytes: [Int] = Array(repeating: 0, count: Slot.count)
  /// Of the entries that any load of these slots has to read.
  package var journalBytes: Int = 0

  package init() {}

  /// The first of these slots that have at most so many bytes together; at least one.
  package func piece(of slots: some Sequence<Slot>, bytesMax: Int) -> SlotMask {
    var piece = SlotMask()
    var total: Int = 0
    for slot in slots {
      total += bytes[Int(slot.rawValue)]
      if total > bytesMax, !piece.isEmpty { break }
      piece.insert(slot)
    }
    return piece
  }

  /// Adds the operations of an entry to their slots' bytes, and returns those slots.
  package mutating func add(entry: [UInt8]) throws(MalformedBytes) -> [Slot] {
    var slots: [Slot] = []
    try SessionEntry.forEachOperation(in: entry, index: 0) { view, _ in
      guard let slot: Slot = view.head.id.slot else { return }
      bytes[Int(slot.rawValue)] += unsafe view.body.count + MemoryLayout<OperationHead>.size
      if slots.last != slot { slots.append(slot) }
    }
    return slots
  }
}
