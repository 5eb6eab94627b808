/// Actions by their deadlines, in a binary heap. Its memory follows the number of actions, whatever
/// the deadlines of those that were removed.
package struct AlarmQueue {
  package typealias Action = @Sendable () -> Void

  private struct Entry: HeapElement {
    let due: UInt64
    let id: UInt64

    func precedes(_ other: Entry) -> Bool { (due, id) < (other.due, other.id) }
  }

  /// So few entries aren't worth a sweep.
  private static let slack: Int = 64

  /// The entry of a removed action stays until it is due, or until such entries are the majority.
  private var heap: BinaryHeap<Entry> = .init()
  private var actions: [UInt64: Action] = [:]
  private var lastID: UInt64 = 0

  package init() {}

  package var isEmpty: Bool { actions.isEmpty }
  /// No action is due before this.
  package var nextDue: UInt64? { heap.first?.due }
  /// The number of entries for which it holds memory.
  package var capacity: Int { max(heap.elements.capacity, actions.capacity) }

  /// Returns the action's ID, which is never 0.
  package mutating func insert(due: UInt64, _ action: @escaping Action) -> UInt64 {
    lastID += 1
    actions[lastID] = action
    heap.insert(Entry(due: due, id: lastID))
    return lastID
  }

  package mutating func remove(_ id: UInt64) -> Action? {
    defer { sweepIfSparse() }
    return actions.removeValue(forKey: id)
  }

  /// The earliest comes first.
  package mutating func removeDue(at now: UInt64) -> [Action] {
    var due: [Action] = []
    while let first: Entry = heap.first, first.due <= now {
      heap.popFirst()
      if let action: Action = actions.removeValue(forKey: first.id) { due.append(action) }
    }
    sweepIfSparse()
    return due
  }

  private mutating func sweepIfSparse() {
    let needed: Int = actions.count + Self.slack
    guard heap.count > 2 * needed || capacity > 8 * needed else { return }
    // The copies have no more capacity than they need.
    actions = Dictionary(uniqueKeysWithValues: actions.lazy.map { ($0.key, $0.value) })
    heap = BinaryHeap(heap.elements.filter { actions[$0.id] != nil })
  }
}
