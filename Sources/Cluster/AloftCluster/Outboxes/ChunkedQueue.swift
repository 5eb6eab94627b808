/// A first-in, first-out queue in pieces, so that no call copies or frees all of its elements.
struct ChunkedQueue<Element> {
  private static var chunkLength: Int { 1_024 }

  /// The oldest elements, in reverse.
  private var front: [Element] = []
  private var chunks: [[Element]] = []
  private(set) var count: Int = 0

  var isEmpty: Bool { count == 0 }
  var first: Element? { front.last ?? chunks.first?.first }

  mutating func append(_ element: Element) {
    if chunks.last?.count ?? Self.chunkLength == Self.chunkLength { chunks.append([]) }
    chunks[chunks.count - 1].append(element)
    count += 1
  }

  /// Removes the first thousand or so.
  mutating func dropChunk() { for _ in 0..<min(count, Self.chunkLength) { _ = popFirst() } }

  mutating func popFirst() -> Element? {
    guard count > 0 else { return nil }
    if front.isEmpty {
      front = chunks.removeFirst()
      front.reverse()
    }
    count -= 1
    return front.removeLast()
  }
}
