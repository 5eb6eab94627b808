/// The path patterns of a router, as a tree with one level for each segment.
///
/// All literal edges are in one hash table, so a step takes the same time with any number of
/// patterns. Only the program adds to that table, so clients can't make its chains longer.
package struct PathTree: Sendable {
  /// One segment of a pattern.
  package enum Segment: Hashable, Sendable {
    /// Matches a segment that decodes to these bytes.
    case literal([UInt8])
    /// Matches any segment that isn't empty.
    case parameter
    /// Matches the rest of the path, which may be empty.
    case wildcard
  }

  /// Node 0 is the root. It is nobody's child, so 0 also stands for a missing child.
  private struct Node {
    var parameter: Int = 0
    var wildcard: Int = 0
    /// The edge that leads to a literal's node: its parent, and its text within `texts`.
    var parent: Int = 0
    var text: Range<Int> = 0..<0
    var hash: Int = 0
  }

  private var nodes: [Node] = [Node()]
  private var texts: [UInt8] = []
  /// The nodes of literals, by open addressing. At most a quarter of the slots are used.
  private var slots: [Int] = [0, 0, 0, 0]

  package init() {}

  /// All node numbers are below this count.
  package var nodeCount: Int { nodes.count }

  /// Adds a pattern, and returns the number of its node. Equal patterns have the same node.
  package mutating func insert(_ pattern: [Segment]) -> Int {
    var node: Int = 0
    for segment in pattern {
      let new: Int = nodes.count
      switch segment {
      case .literal(let text):
        let known: Int = child(of: node, named: text.span)
        if known == 0 { addLiteral(text, to: node) }
        node = known == 0 ? new : known
      case .parameter:
        if nodes[node].parameter == 0 { nodes[node].parameter = new }
        node = nodes[node].parameter
      case .wildcard:
        if nodes[node].wildcard == 0 { nodes[node].wildcard = new }
        node = nodes[node].wildcard
      }
      if node == nodes.count { nodes.append(Node()) }
    }
    return node
  }

  /// Offers the nodes that match a request's path to `accepts`, until that returns true. At each
  /// segment, a literal comes before a parameter, and a parameter before a wildcard.
  package func search(_ head: HTTPRequestHead, _ accepts: (Int) -> Bool) {
    // An empty path means "/", and the target "*" has no path.
    let path: Span<UInt8> = head.fields.bytes.span.extracting(head.pathRange)
    guard path.isEmpty || path[0] == UInt8(ascii: "/") else { return }
    _ = search(path, from: min(1, path.count), below: 0, accepts)
  }

  /// The depth of the recursion is at most that of the longest pattern.
  private func search(
    _ path: Span<UInt8>, from start: Int, below node: Int, _ accepts: (Int) -> Bool
  ) -> Bool {
    guard start <= path.count else { return accepts(node) }
    var end: Int = start
    var isEncoded: Bool = false
    while end < path.count, path[end] != UInt8(ascii: "/") {
      if path[end] == UInt8(ascii: "%") { isEncoded = true }
      end += 1
    }
    let segment: Span<UInt8> = path.extracting(start..<end)
    let literal: Int =
      isEncoded ? child(of: node, encoded: segment) : child(of: node, named: segment)
    if literal != 0, search(path, from: end + 1, below: literal, accepts) { return true }
    let (parameter, wildcard): (Int, Int) = (nodes[node].parameter, nodes[node].wildcard)
    if parameter != 0, end > start, search(path, from: end + 1, below: parameter, accepts) {
      return true
    }
    return wildcard != 0 && accepts(wildcard)
  }

  /// Another spelling of a literal must not lead past that route's middleware to a wildcard.
  @inline(never)
  private func child(of parent: Int, encoded segment: Span<UInt8>) -> Int {
    let name: [UInt8] = unsafe URLEncoding.decode([UInt8](copying: segment.bytes)[...])
    return child(of: parent, named: name.span)
  }

  @inline(__always)
  private func child(of parent: Int, named name: Span<UInt8>) -> Int {
    let hash: Int = Self.hash(name, parent)
    var slot: Int = hash & (slots.count - 1)
    while slots[slot] != 0 {
      let node: Node = nodes[slots[slot]]
      if node.hash == hash, node.parent == parent, node.text.count == name.count {
        var index: Int = 0
        while index < name.count, name[index] == texts[node.text.lowerBound + index] { index += 1 }
        if index == name.count { return slots[slot] }
      }
      slot = (slot + 1) & (slots.count - 1)
    }
    return 0
  }

  private mutating func addLiteral(_ text: [UInt8], to parent: Int) {
    let range: Range<Int> = texts.count..<texts.count + text.count
    texts += text
    nodes.append(Node(parent: parent, text: range, hash: Self.hash(text.span, parent)))
    var pending: [Int] = [nodes.count - 1]
    if nodes.count * 4 > slots.count {
      pending += slots.filter { $0 != 0 }
      slots = [Int](repeating: 0, count: slots.count * 2)
    }
    for node in pending {
      var slot: Int = nodes[node].hash & (slots.count - 1)
      while slots[slot] != 0 { slot = (slot + 1) & (slots.count - 1) }
      slots[slot] = node
    }
  }

  @inline(__always)
  private static func hash(_ name: Span<UInt8>, _ parent: Int) -> Int {
    let factor: UInt64 = 0x9E37_79B9_7F4A_7C15
    var hash: UInt64 = UInt64(truncatingIfNeeded: parent) &* factor
    for index in name.indices { hash = (hash ^ UInt64(name[index])) &* factor }
    return Int(truncatingIfNeeded: hash >> 32)
  }
}
