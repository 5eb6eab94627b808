import AloftAtomics

/// An entry of a supervisor's heap of deadlines: a tick, a child, and that child's epoch.
///
/// No entry is removed before its time. If its child doesn't wait any more, its epoch is outdated
/// by then, and it is skipped; when such entries are the majority of a large heap, they are
/// removed.
struct ChildDeadline: HeapElement {
  let due: UInt64
  let index: UInt32
  let epoch: UInt32

  func precedes(_ other: ChildDeadline) -> Bool { due < other.due }
}
