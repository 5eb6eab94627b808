public import AloftMembership

/// The owner of each of 16,384 slots: of a cluster (``Node/owners``), or of a ``Balancer``.
///
/// ```swift
/// let node = owners[slot]    // its number; 0 while it has no owner
/// ```
/// A look-up is one load, on any thread, and costs about a nanosecond. It may be stale by a moment.
/// While several slots change their owners, some look-ups may see the old one and some the new one.
@safe
public final class SlotOwners: Sendable {
  /// The number of slots.
  public static let count = Slot.count
  @usableFromInline let table = OwnerTable()

  init() {}

  /// The number of the node that owns the slot, 0 if none does. Slots are 0...16,383.
  @inlinable
  public subscript(slot: Int) -> Int {
    Int(table[Slot(rawValue: UInt16(truncatingIfNeeded: slot))].rawValue)
  }
}
