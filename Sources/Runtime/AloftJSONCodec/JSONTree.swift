internal import AloftHTTPCodec

/// A JSON value in two flat arrays. Encoders fill it, and decoders read it.
///
/// Used by one thread at a time, so its variables aren't checked for exclusive access.
package final class JSONTree {
  package typealias Index = Int32

  package enum Kind: UInt8 {
    /// Nothing has been encoded here, which is written as an empty object.
    case unset
    case null, boolean, number, string, array, object
    /// A collection whose JSON is its text.
    case written
    /// A value that ``JSONEncodingRules`` hold. The start of its text is their number for it.
    case held
  }

  /// What identifies the elements of an array.
  enum Order: UInt8 {
    case positions
    /// It is a set.
    case values
    /// It is a dictionary, whose keys and values alternate.
    case keys
  }

  package struct Node {
    /// Its JSON in the tree's text. Arrays and objects have that only if they were parsed.
    package var text: Range<Int> = 0..<0
    /// A member's name in the tree's text, without quotes or escapes.
    var name: Range<Int> = 0..<0
    var parent: Index = none
    var first: Index = none
    var last: Index = none
    var next: Index = none
    var count: Int32 = 0
    /// The number of its parent's children before it.
    var position: Int32 = 0
    /// The number of arrays and objects around it.
    var level: Int32 = 0
    package var kind: Kind = .unset
    var order: Order = .positions
    var isRead: Bool = false
    /// The last attempt to decode it has failed.
    var isRefused: Bool = false
  }

  package static var root: Index { 0 }
  /// That of Foundation's decoder, which must be able to read what is stored.
  package static var depthMax: Int { 512 }
  static var none: Index { -1 }
  /// Larger objects get an index of their names.
  private static var searchedMax: Int32 { 24 }

  @safe @exclusivity(unchecked) var nodes: [Node] = []
  @safe @exclusivity(unchecked) var text: [UInt8]
  private var indexes: [Index: [String: Index]] = [:]

  init(text: [UInt8]) {
    self.text = text
    nodes.reserveCapacity(12)
    nodes.append(Node())
  }

  package internal(set) subscript(node: Index) -> Node {
    @inline(__always) get { nodes[Int(node)] }
    @inline(__always) _modify { yield &nodes[Int(node)] }
  }

  /// Saves the copies that growing step by step would make.
  func reserveNodes(_ count: Int) {
    if count > nodes.count { nodes.reserveCapacity(nodes.count + count + count / 8) }
  }

  /// A node that isn't among its parent's children yet.
  @inline(__always)
  func makeNode(in parent: Index, name: Range<Int> = 0..<0) -> Index {
    let outer: Node = self[parent]
    nodes.append(Node(name: name, parent: parent, position: outer.count, level: outer.level + 1))
    return Index(nodes.count - 1)
  }

  /// Makes a node the last child of its parent.
  @inline(__always)
  func link(_ node: Index) {
    let parent: Index = self[node].parent
    let last: Index = self[parent].last
    if last == Self.none { self[parent].first = node } else { self[last].next = node }
    self[parent].last = node
    self[parent].count += 1
    if self[parent].count > Self.searchedMax, !indexes.isEmpty {
      indexes[parent]?[name(of: node)] = node
    }
  }

  /// Gives a node these children, which are its own, in this order.
  func relink(_ parent: Index, _ children: some Sequence<Index>) {
    if self[parent].count > Self.searchedMax { indexes[parent] = nil }
    (self[parent].first, self[parent].last, self[parent].count) = (Self.none, Self.none, 0)
    for child in children {
      (self[child].next, self[child].position) = (Self.none, self[parent].count)
      link(child)
    }
  }

  /// Gives a node another kind, and no children.
  @inline(__always)
  func reset(_ node: Index, to kind: Kind, text: Range<Int> = 0..<0) {
    if self[node].count > 0 { relink(node, []) }
    self[node].kind = kind
    self[node].text = text
  }

  package func children(of node: Index) -> [Index] {
    var all: [Index] = []
    all.reserveCapacity(Int(self[node].count))
    var child: Index = self[node].first
    while child != Self.none {
      all.append(child)
      child = self[child].next
    }
    return all
  }

  package func name(of node: Index) -> String { string(self[node].name) }

  @inline(__always)
  func withText<Result>(_ range: Range<Int>, _ use: (UnsafeBufferPointer<UInt8>) -> Result)
    -> Result
  {
    unsafe text.withUnsafeBufferPointer { unsafe use(UnsafeBufferPointer(rebasing: $0[range])) }
  }

  /// The parser has validated the text, and an encoder has taken it from strings.
  func string(_ range: Range<Int>) -> String {
    unsafe withText(range) { unsafe String(validUTF8: $0) }
  }

  /// Appends to the text, and returns where.
  @inline(__always)
  func add(_ string: String) -> Range<Int> {
    var string: String = string
    let start: Int = text.count
    string.withUTF8 { unsafe text.append(contentsOf: $0) }
    return start..<text.count
  }

  /// An object's first member of a name.
  func member(_ name: String, of object: Index) -> Index? {
    if self[object].count == 0 { return nil }
    if self[object].count > Self.searchedMax { return indexedMember(name, of: object) }
    var name: String = name
    var child: Index = self[object].first
    return name.withUTF8 { wanted in
      while child != Self.none {
        let range: Range<Int> = self[child].name
        if range.count == wanted.count {
          var at: Int = 0
          while at < wanted.count, unsafe wanted[at] == text[range.lowerBound + at] { at += 1 }
          if at == wanted.count { return child }
        }
        child = self[child].next
      }
      return nil
    }
  }

  private func indexedMember(_ wanted: String, of object: Index) -> Index? {
    if let index: [String: Index] = indexes[object] { return index[wanted] }
    let index = Dictionary(children(of: object).map { (name(of: $0), $0) }) { first, _ in first }
    indexes[object] = index
    return index[wanted]
  }

  func path(to node: Index) -> [any CodingKey] {
    var path: [any CodingKey] = []
    var at: Index = node
    while case let parent = self[at].parent, parent != Self.none {
      if self[parent].kind == .array {
        path.append(PathKey(intValue: Int(self[at].position)))
      } else {
        path.append(PathKey(stringValue: name(of: at)))
      }
      at = parent
    }
    return path.reversed()
  }
}
