/// A first-in, first-out queue in one array. Its indices are those of a slice, and hold until an
/// element is taken.
///
/// Elements that were taken stay alive until their part of the array is given up. `popFirst` frees
/// memory as the queue shrinks. `next` keeps it, for a queue that is filled and emptied in turn.
public struct FIFO<Element>: RandomAccessCollection, MutableCollection {
  /// From `head` on.
  @usableFromInline var elements: [Element]
  @usableFromInline var head: Int = 0

  @inlinable
  public init(_ elements: [Element] = []) { self.elements = elements }

  @inlinable public var startIndex: Int { head }
  @inlinable public var endIndex: Int { elements.count }
  @inlinable public var count: Int { elements.count &- head }
  @inlinable public var isEmpty: Bool { head == elements.count }

  @inlinable
  public subscript(index: Int) -> Element {
    _read {
      assert(index >= head, "the element was taken")
      yield elements[index]
    }
    _modify {
      assert(index >= head, "the element was taken")
      yield &elements[index]
    }
  }

  /// Adds an element at the end.
  @inlinable @inline(__always)
  public mutating func append(_ element: Element) { elements.append(element) }

  /// Adds elements at the end.
  @inlinable
  public mutating func append(contentsOf more: [Element]) { elements += more }

  /// Takes the first element, and frees those that were taken once they are the greater part.
  @inlinable @discardableResult
  public mutating func popFirst() -> Element? {
    guard head < elements.count else { return nil }
    let element: Element = elements[head]
    head &+= 1
    if head > count { self = FIFO(isEmpty ? [] : Array(elements[head...])) }
    return element
  }

  /// Takes the first element. The last one frees all that were taken, and leaves their memory for
  /// those that follow, unless they were very many. One that may never be empty needs `compact`.
  @inlinable @inline(__always) @discardableResult
  public mutating func next() -> Element? {
    guard head < elements.count else { return nil }
    head &+= 1
    let element: Element = elements[head &- 1]
    if head == elements.count {
      elements.removeAll(keepingCapacity: elements.count < 1 << 16)
      head = 0
    }
    return element
  }

  /// Frees the elements that `next` has taken, once they are the greater part and above `slack`.
  @inlinable @inline(__always)
  public mutating func compact(above slack: Int = 0) {
    guard head > slack, head > count else { return }
    elements.removeFirst(head)
    head = 0
  }
}

extension FIFO: Sendable where Element: Sendable {}
