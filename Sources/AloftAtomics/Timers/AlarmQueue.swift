/// Actions by their deadlines, in a binary heap. Its memory follows the number of actions, whatever
/// the deadlines of those that were removed.
package struct AlarmQueue {
  package typealias Action = @Sendable () -> Void
  private typealias Entry = (due: UInt64, id: UInt64)

  /// So few entries aren't worth a sweep.
  private static let slack: Int = 64

  /// The entry of a removed action stays until it is due, or until such entries are the majority.
  private var heap: [Entry] = []
  private var actions: [UInt64: Action] = [:]
  private var lastID: UInt64 = 0

  package init() {}

  package var isEmpty: Bool { actions.isEmpty }
  /// No action is due before this.
  package var nextDue: UInt64? { heap.first?.due }
  /// The number of entries for which it holds memory.
  package var capacity: Int { max(heap.capacity, actions.capacity) }

  /// Returns the action's ID, which is never 0.
  package mutating func insert(due: UInt64, _ action: @escaping Action) -> UInt64 {
    lastID += 1
    actions[lastID] = action
    heap.append((due, lastID))
    var index: Int = heap.count - 1
    while index > 0, heap[index] < heap[(index - 1) / 2] {
      heap.swapAt(index, (index - 1) / 2)
      index = (index - 1) / 2
    }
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
      heap.swapAt(0, heap.count - 1)
      heap.removeLast()
      sink(0)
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
    heap = heap.filter { actions[$0.id] != nil }
    for index in (0..<heap.count / 2).reversed() { sink(index) }
  }

  private mutating func sink(_ start: Int) {
    var index: Int = start
    while 2 * index + 1 < heap.count {
      var child: Int = 2 * index + 1
      if child + 1 < heap.count, heap[child + 1] < heap[child] { child += 1 }
      if heap[index] < heap[child] { return }
      heap.swapAt(index, child)
      index = child
    }
  }
}
