import AloftMembership

/// How far a list of entities has come. It reads each slot once, at whichever node owns it then.
package struct EntityListCursor: Sendable {
  /// Some entities, and where the list continues; nil at its end.
  package typealias Page = (names: [EntityName], rest: EntityListCursor?)

  /// Nil for all kinds.
  let kind: String?
  /// With which their names begin.
  let prefix: String
  let isOverdue: Bool
  /// Those that are still to be read, in order; never empty.
  private(set) var slots: [UInt16] = Array(0..<UInt16(Slot.count))

  /// The beginning of a list.
  package init(kind: String?, prefix: String = "", isOverdue: Bool = false) {
    (self.kind, self.prefix, self.isOverdue) = (kind, prefix, isOverdue)
  }

  /// - Parameter read: some of ``slots``, in order.
  func after(_ read: ArraySlice<UInt16>) -> EntityListCursor? {
    var (rest, read): (EntityListCursor, ArraySlice<UInt16>) = (self, read)
    rest.slots = slots.filter { $0 != read.first || read.popFirst() == nil }
    return rest.slots.isEmpty ? nil : rest
  }
}
