/// What a `BinaryHeap` holds.
package protocol HeapElement {
  /// A strict weak order. Elements of which neither precedes the other come in no certain order,
  /// but in the same one after the same calls.
  func precedes(_ other: Self) -> Bool
}

/// A priority queue in an array. It is inlinable, so that each user gets code for its own element.
package struct BinaryHeap<Element: HeapElement> {
  /// In the heap's order, of which only the first element is certain.
  package var elements: [Element] { storage }
  @usableFromInline var storage: [Element]

  /// Takes linear time, and keeps the array's capacity.
  @inlinable
  package init(_ elements: consuming [Element] = []) {
    storage = elements
    restoreOrder()
  }

  /// The element that no other precedes.
  @inlinable package var first: Element? { storage.first }
  /// The number of elements.
  @inlinable package var count: Int { storage.count }

  /// Takes logarithmic time.
  @inlinable
  package mutating func insert(_ element: Element) {
    storage.append(element)
    var child: Int = storage.count - 1
    while child > 0, storage[child].precedes(storage[(child - 1) / 2]) {
      storage.swapAt(child, (child - 1) / 2)
      child = (child - 1) / 2
    }
  }

  /// Removes ``first``, in logarithmic time.
  @inlinable @discardableResult
  package mutating func popFirst() -> Element? {
    guard storage.count > 1 else { return storage.popLast() }
    storage.swapAt(0, storage.count - 1)
    let first: Element = storage.removeLast()
    siftDown(0)
    return first
  }

  /// Takes linear time, and keeps the capacity.
  @inlinable
  package mutating func removeAll(where isRemoved: (Element) -> Bool) {
    storage.removeAll(where: isRemoved)
    restoreOrder()
  }

  @inlinable
  mutating func restoreOrder() {
    for parent in (0..<storage.count / 2).reversed() { siftDown(parent) }
  }

  @inlinable
  mutating func siftDown(_ start: Int) {
    var parent: Int = start
    while 2 * parent + 1 < storage.count {
      var child: Int = 2 * parent + 1
      if child + 1 < storage.count, storage[child + 1].precedes(storage[child]) { child += 1 }
      guard storage[child].precedes(storage[parent]) else { return }
      storage.swapAt(parent, child)
      parent = child
    }
  }
}
