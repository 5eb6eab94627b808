/// The large collections of a value that is saved again and again. One that hasn't changed isn't
/// encoded again. Of one that has, only the changed elements are read back, and of an array only
/// those are encoded.
package final class CollectionReuse {
  /// A collection and its JSON. Holding the value makes each change copy its storage, so the same
  /// address means the same elements.
  package struct Kept {
    fileprivate let value: Any
    fileprivate let type: ObjectIdentifier
    fileprivate let address: UInt
    fileprivate let name: String
    fileprivate let level: Int32
    fileprivate let bytes: [UInt8]
    /// Where each element ends in `bytes`.
    fileprivate let ends: [Int]
  }

  /// Smaller ones aren't worth it.
  static var nodesMin: Int { 32 }
  /// They are searched one by one.
  private static var countMax: Int { 64 }

  /// For the next encoding, once this one has been read back.
  @safe @exclusivity(unchecked) package private(set) var kept: [Kept] = []
  private let former: [Kept]
  /// By entry of `kept`: its node, and a collection of the elements that are new in it.
  private var places: [(node: JSONTree.Index, changes: JSONTree.Index?)] = []
  private var taken: Set<JSONTree.Index> = []

  package init(after former: [Kept], in encoding: JSONEncoding) {
    self.former = former
    encoding.reuse = self
  }

  /// Whether the decoder has asked for each collection by the type that was encoded.
  var isTakenWhole: Bool { taken.count == kept.count }

  func discard() { (kept, places) = ([], []) }

  /// Returns false if the collection has to be encoded.
  func restore<Value>(_ value: Value, at node: JSONTree.Index, in encoding: JSONEncoding) -> Bool {
    guard !former.isEmpty, kept.count < Self.countMax, let address: UInt = Self.address(of: value)
    else { return false }
    let tree: JSONTree = encoding.tree
    let (type, level) = (ObjectIdentifier(Value.self), tree[node].level)
    let alike: [Kept] = former.filter { $0.type == type && $0.level == level }
    if let same: Kept = alike.first(where: { $0.address == address }) {
      add(same, at: node, changes: nil, in: tree)
      return true
    }
    guard let old: Kept = alike.first(where: { $0.name == tree.name(of: node) }),
      let change: ListChange = (value as? any JSONList)?.change(since: old.value),
      change.head + change.tail > 0
    else { return false }
    let changes: JSONTree.Index = tree.makeNode(in: tree[node].parent, name: tree[node].name)
    // The whole array's error names the right element.
    guard (try? change.middle.encode(to: TreeEncoder(encoding: encoding, node: changes))) != nil,
      !encoding.hasInstances
    else { return false }
    let (bytes, ends) = Self.splice(old, change, with: changes, in: tree)
    let new = Kept(
      value: value, type: type, address: address, name: old.name, level: level, bytes: bytes,
      ends: ends)
    add(new, at: node, changes: changes, in: tree)
    return true
  }

  /// An array's former JSON, with the elements of `middle` between those that it has kept.
  private static func splice(
    _ old: Kept, _ change: ListChange, with middle: JSONTree.Index, in tree: JSONTree
  ) -> (bytes: [UInt8], ends: [Int]) {
    var ends: [Int] = Array(old.ends[..<change.head])
    var bytes: [UInt8] = []
    bytes.reserveCapacity(old.bytes.count + 256)
    bytes += old.bytes[..<(ends.last ?? 1)]
    for element in tree.children(of: middle) {
      if !ends.isEmpty { bytes.append(UInt8(ascii: ",")) }
      tree.write(element, to: &bytes)
      ends.append(bytes.count)
    }
    if change.tail > 0 {
      if !ends.isEmpty { bytes.append(UInt8(ascii: ",")) }
      let first: Int = old.ends.count - change.tail
      let start: Int = first == 0 ? 1 : old.ends[first - 1] + 1
      let shift: Int = bytes.count - start
      ends += old.ends[first...].map { $0 + shift }
      bytes += old.bytes[start..<old.bytes.count - 1]
    }
    bytes.append(UInt8(ascii: "]"))
    return (bytes, ends)
  }

  func keep<Value>(_ value: Value, at node: JSONTree.Index, in tree: JSONTree) {
    guard kept.count < Self.countMax, let address: UInt = Self.address(of: value) else { return }
    var bytes: [UInt8] = []
    var elements: [(node: JSONTree.Index, text: Range<Int>)] = []
    tree.write(node, to: &bytes) { elements.append(($0, $1)) }
    let new = Kept(
      value: value, type: ObjectIdentifier(Value.self), address: address, name: tree.name(of: node),
      level: tree[node].level, bytes: bytes, ends: elements.map(\.text.upperBound))
    let old: [UInt8] = former.first { $0.type == new.type && $0.name == new.name }?.bytes ?? []
    let changed: Range<Int> = Self.difference(of: bytes, from: old)
    var first: Int = elements.firstIndex { $0.text.upperBound >= changed.lowerBound } ?? 0
    var end: Int = elements.firstIndex { $0.text.lowerBound > changed.upperBound } ?? elements.count
    if tree[node].order == .keys { (first, end) = (first - first % 2, end + end % 2) }
    let changes: JSONTree.Index = tree.makeNode(in: tree[node].parent, name: tree[node].name)
    tree[changes].kind = tree[node].kind
    for element in elements[first..<end] { tree[element.node].parent = changes }
    tree.relink(changes, elements[first..<end].map(\.node))
    add(new, at: node, changes: changes, in: tree)
  }

  /// The collection that was encoded at a node, after its new elements have been decoded.
  @inline(never)
  func take<Value: Decodable>(at decoder: TreeDecoder) throws -> Value {
    guard let index: Int = places.firstIndex(where: { $0.node == decoder.node }),
      kept[index].type == ObjectIdentifier(Value.self), let value = kept[index].value as? Value
    else { return try Value(from: decoder) }
    if let changes: JSONTree.Index = places[index].changes {
      _ = try Value(from: TreeDecoder(decoding: decoder.decoding, node: changes))
    }
    taken.insert(decoder.node)
    return value
  }

  private func add(
    _ one: Kept, at node: JSONTree.Index, changes: JSONTree.Index?, in tree: JSONTree
  ) {
    tree.text += one.bytes
    tree.reset(node, to: .written, text: tree.text.count - one.bytes.count..<tree.text.count)
    kept.append(one)
    places.append((node, changes))
  }

  /// A collection is one reference to its storage.
  private static func address<Value>(of collection: Value) -> UInt? {
    guard MemoryLayout<Value>.size == MemoryLayout<UInt>.size else { return nil }
    return unsafe withUnsafeBytes(of: collection) { unsafe $0.load(as: UInt.self) }
  }

  /// What is left of `new` without the beginning and the end that it shares with `old`.
  private static func difference(of new: [UInt8], from old: [UInt8]) -> Range<Int> {
    let shared: Int = min(new.count, old.count)
    var (head, tail): (Int, Int) = (0, 0)
    while head < shared, new[head] == old[head] { head &+= 1 }
    while head &+ tail < shared, new[new.count &- 1 &- tail] == old[old.count &- 1 &- tail] {
      tail &+= 1
    }
    return head..<new.count - tail
  }
}
