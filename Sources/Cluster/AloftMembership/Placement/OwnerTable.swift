public import Synchronization

/// The owner of each slot, readable on any thread: 16 KiB that are never moved or freed, so a
/// look-up is one load.
///
/// Owners are updated in place, byte by byte. While several slots change, a reader may see some
/// before and some after the change. A look-up may therefore be stale; the receiving node rejects
/// requests for slots that it doesn't own.
@safe
@frozen
public struct OwnerTable: ~Copyable, @unchecked Sendable {
  // @unchecked: atomic bytes, which live as long as this.
  @usableFromInline let owners: UnsafeMutablePointer<Atomic<UInt8>>

  /// A table in which no slot has an owner.
  public init() {
    unsafe owners = .allocate(capacity: Slot.count)
    for slot in 0..<Slot.count { unsafe (owners + slot).initialize(to: Atomic(0)) }
  }

  deinit {
    unsafe owners.deinitialize(count: Slot.count)
    unsafe owners.deallocate()
  }

  /// The owner of a slot. Numbers above the last slot are taken modulo the number of slots. Any
  /// thread.
  @inlinable
  public subscript(slot: Slot) -> NodeID {
    NodeID(rawValue: unsafe owners[Int(slot.rawValue & 16_383)].load(ordering: .relaxed))
  }

  /// Replaces the owners. Must not be called by two threads at a time.
  package func set(_ table: SlotTable) {
    Slot.forEachNumber { unsafe owners[$0].store(table.owners[$0], ordering: .relaxed) }
  }
}
