/// An immutable set of words whose changed copies share most of it: a tree by the words' hashes.
///
/// To add or to remove a word copies the nodes on the way to it, a few hundred bytes each, however
/// many words there are; the words have places from 0 on, which any change may move. Up to
/// `leafMax` words are one node, in the order in which they came.
///
///     leaf    16 bytes for `Epochs` | count << 1      | words …
///     branch  16 bytes for `Epochs` | count << 1 | 1  | 32 children, 0 for none | 32 counts
///
/// **Threads**: any may read; who publishes a changed copy sees to the nodes that it replaces
/// (``WordSetChange``).
@safe
package struct WordSet {
  /// Of the root; 0 without words.
  let address: UInt

  package static let empty = WordSet(address: 0)

  /// Enough that most groups are one node, and few enough to look through.
  static let leafMax = 64
  /// A branch that shrinks to this size becomes a leaf: fewer than a leaf may have, so that one
  /// word that comes and goes doesn't split and join each time.
  private static let joinMax = 32
  private static let digitBits = 5
  private static let fanOut = 32
  private static let header = 3
  private static let countsOffset = header + fanOut
  /// The number of levels for which a hash has digits; a leaf below them may be of any length.
  private static let depthMax = 12

  private typealias Node = UnsafeMutablePointer<UInt>

  private static func node(_ address: UInt) -> Node? { unsafe Node(bitPattern: address) }

  private static func count(_ address: UInt) -> Int {
    unsafe node(address).map { unsafe Int($0[2] >> 1) } ?? 0
  }

  /// Which child of a branch at `depth` a word belongs to.
  private static func digit(_ word: UInt, _ depth: Int) -> Int {
    let mixed = word &* 0x9E37_79B9_7F4A_7C15
    return Int(truncatingIfNeeded: (mixed ^ mixed >> 32) >> UInt(depth * digitBits)) & (fanOut - 1)
  }

  // MARK: Reading

  @inline(__always)
  package var count: Int { Self.count(address) }

  package func contains(_ word: UInt) -> Bool {
    var address = address
    var depth = 0
    while let node = unsafe Self.node(address) {
      guard unsafe node[2] & 1 != 0 else {
        for place in 0..<Self.count(address) where unsafe node[Self.header + place] == word {
          return true
        }
        return false
      }
      address = unsafe node[Self.header + Self.digit(word, depth)]
      depth += 1
    }
    return false
  }

  /// The word at a place below `count`.
  @inline(__always)
  package subscript(place: Int) -> UInt {
    unsafe Self.node(address).unsafelyUnwrapped[2] & 1 == 0
      ? unsafe Self.node(address).unsafelyUnwrapped[Self.header + place] : find(place)
  }

  private func find(_ place: Int) -> UInt {
    var node = unsafe Self.node(address).unsafelyUnwrapped
    var place = UInt(place)
    while unsafe node[2] & 1 != 0 {
      var child = 0
      while unsafe place >= node[Self.countsOffset + child] {
        unsafe place -= node[Self.countsOffset + child]
        child += 1
      }
      unsafe node = unsafe Self.node(node[Self.header + child]).unsafelyUnwrapped
    }
    return unsafe node[Self.header + Int(place)]
  }

  package func forEach(_ body: (UInt) -> Void) { Self.forEach(address, body) }

  private static func forEach(_ address: UInt, _ body: (UInt) -> Void) {
    guard let node = unsafe node(address) else { return }
    if unsafe node[2] & 1 == 0 {
      for place in 0..<count(address) { unsafe body(node[header + place]) }
    } else {
      for child in 0..<fanOut { unsafe forEach(node[header + child], body) }
    }
  }

  // MARK: Making

  private static func leaf(_ count: Int, _ change: inout WordSetChange) -> Node {
    let node = Node.allocate(capacity: header + count)
    unsafe node[2] = UInt(count) << 1
    change.made.append(UInt(bitPattern: node))
    return unsafe node
  }

  /// With a word more, which isn't in it yet.
  package func adding(_ word: UInt) -> WordSetChange {
    var change = WordSetChange()
    change.set = WordSet(address: Self.add(word, to: address, depth: 0, &change))
    return change
  }

  private static func add(
    _ word: UInt, to address: UInt, depth: Int, _ change: inout WordSetChange
  ) -> UInt {
    guard let old = unsafe node(address) else {
      let leaf = unsafe leaf(1, &change)
      unsafe leaf[header] = word
      return UInt(bitPattern: leaf)
    }
    change.replaced.append(address)
    if unsafe old[2] & 1 != 0 {
      let child = digit(word, depth)
      let copy = unsafe copyBranch(old, &change)
      unsafe copy[header + child] = unsafe add(
        word, to: old[header + child], depth: depth + 1, &change)
      unsafe copy[countsOffset + child] += 1
      unsafe copy[2] += 2
      return UInt(bitPattern: copy)
    }
    let count = count(address)
    if count >= leafMax, depth < depthMax {
      return unsafe split(old, count, word, depth, &change)
    }
    let copy = unsafe leaf(count + 1, &change)
    unsafe (copy + header).update(from: old + header, count: count)
    unsafe copy[header + count] = word
    return UInt(bitPattern: copy)
  }

  /// A full leaf becomes a branch.
  private static func split(
    _ old: Node, _ count: Int, _ word: UInt, _ depth: Int, _ change: inout WordSetChange
  ) -> UInt {
    let branch = unsafe newBranch(&change)
    var words = unsafe Array(UnsafeBufferPointer(start: old + header, count: count))
    words.append(word)
    for child in 0..<fanOut {
      let part = words.filter { digit($0, depth) == child }
      if part.isEmpty { continue }
      let leaf = unsafe leaf(part.count, &change)
      for (place, word) in part.enumerated() { unsafe leaf[header + place] = word }
      unsafe branch[header + child] = UInt(bitPattern: leaf)
      unsafe branch[countsOffset + child] = UInt(part.count)
    }
    unsafe branch[2] = UInt(count + 1) << 1 | 1
    return UInt(bitPattern: branch)
  }

  private static func newBranch(_ change: inout WordSetChange) -> Node {
    let branch = Node.allocate(capacity: countsOffset + fanOut)
    unsafe branch.initialize(repeating: 0, count: countsOffset + fanOut)
    change.made.append(UInt(bitPattern: branch))
    return unsafe branch
  }

  private static func copyBranch(_ old: Node, _ change: inout WordSetChange) -> Node {
    let copy = unsafe newBranch(&change)
    unsafe (copy + 2).update(from: old + 2, count: countsOffset + fanOut - 2)
    return unsafe copy
  }

  /// Without a word, which is in it.
  package func removing(_ word: UInt) -> WordSetChange {
    var change = WordSetChange()
    change.set = WordSet(address: Self.remove(word, from: address, depth: 0, &change))
    return change
  }

  private static func remove(
    _ word: UInt, from address: UInt, depth: Int, _ change: inout WordSetChange
  ) -> UInt {
    guard let old = unsafe node(address) else { return 0 }
    let left = count(address) - 1
    if unsafe old[2] & 1 != 0, left > joinMax {
      change.replaced.append(address)
      let child = digit(word, depth)
      let copy = unsafe copyBranch(old, &change)
      unsafe copy[header + child] = unsafe remove(
        word, from: old[header + child], depth: depth + 1, &change)
      unsafe copy[countsOffset + child] -= 1
      unsafe copy[2] -= 2
      return UInt(bitPattern: copy)
    }
    replaceAll(address, &change)
    if left == 0 { return 0 }
    let leaf = unsafe leaf(left, &change)
    var place = header
    forEach(address) {
      if $0 == word { return }
      unsafe leaf[place] = $0
      place += 1
    }
    return UInt(bitPattern: leaf)
  }

  private static func replaceAll(_ address: UInt, _ change: inout WordSetChange) {
    guard let node = unsafe node(address) else { return }
    change.replaced.append(address)
    if unsafe node[2] & 1 == 0 { return }
    for child in 0..<fanOut { unsafe replaceAll(node[header + child], &change) }
  }

  /// Without any word.
  func emptied() -> WordSetChange {
    var change = WordSetChange()
    Self.replaceAll(address, &change)
    return change
  }

  /// Frees a set that nobody else can be reading.
  package func free() { for node in emptied().replaced { Self.free(node) } }

  fileprivate static func free(_ address: UInt) { unsafe node(address)?.deallocate() }
}

/// A changed copy of a ``WordSet``, and what has become of its nodes.
package struct WordSetChange {
  package fileprivate(set) var set = WordSet.empty
  /// Nodes that the copy alone has.
  fileprivate(set) var made: [UInt] = []
  /// Nodes that the copy has no more: to be retired once it is published.
  package fileprivate(set) var replaced: [UInt] = []

  /// The copy takes the place of another set as well.
  mutating func replace(_ other: WordSet) { replaced += other.emptied().replaced }

  /// The copy isn't published.
  package func discard() { for node in made { WordSet.free(node) } }
}
