/// An element that waits for its turn, and may end before that.
public protocol Turn {
  var isOver: Bool { get }
}

/// Elements in the order of their turns. Those that have ended are skipped, and are removed
/// together once they are many, because thousands may end at once.
public struct TurnQueue<Element: Turn> {
  @usableFromInline var elements = FIFO<Element>()
  /// The number of elements that have ended.
  @usableFromInline var overCount = 0

  @inlinable
  public init() {}

  /// Those that have ended may be among them.
  public var all: FIFO<Element> { elements }

  @inlinable
  public mutating func append(_ element: Element) { elements.append(element) }

  /// The next one that hasn't ended, which stays.
  @inlinable
  public var first: Element? {
    mutating get {
      while let element = elements.first {
        if !element.isOver { return element }
        removeFirst()
        overCount = Swift.max(0, overCount - 1)
      }
      return nil
    }
  }

  /// Removes what `first` has returned.
  @inlinable
  public mutating func removeFirst() {
    elements.next()
    // Most of these queues belong to a connection, and are idle.
    if elements.isEmpty { elements = FIFO() } else { elements.compact(above: 64) }
  }

  /// Takes the next one that hasn't ended.
  @inlinable
  public mutating func next() -> Element? {
    guard let element = first else { return nil }
    removeFirst()
    return element
  }

  /// One element has ended.
  public mutating func noteOver() {
    overCount += 1
    guard overCount > 16, overCount > elements.count / 2 else { return }
    elements = FIFO(elements.filter { !$0.isOver })
    overCount = 0
  }
}
