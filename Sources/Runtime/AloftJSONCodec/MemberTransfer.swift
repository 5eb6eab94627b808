/// A member that a type doesn't know, and that has no certain place in a changed value.
package struct MisplacedMember: Error {
  let path: [any CodingKey]

  /// - Parameter remedy: how a program says that the member may go.
  package func refusal(of value: Any, _ remedy: String) -> EncodingError {
    let reason: String =
      "the stored member \(PathKey.place(path).debugDescription) is unknown to \(type(of: value)), "
      + "and has no certain place after this change, so nothing is saved. Run the release that "
      + "knows it, or \(remedy)"
    return .invalidValue(type(of: value), .init(codingPath: path, debugDescription: reason))
  }
}

extension UndecodedMembers {
  /// The JSON of a later value with these members in their places, and those that it then has.
  /// - Throws: ``MisplacedMember``; what encoding throws.
  package func saving<Value: Codable>(
    _ value: Value
  ) throws -> (bytes: [UInt8], unknown: UndecodedMembers?) {
    let new = JSONEncoding()
    new.keyTypes = [:]
    if try new.bytes(of: value) == base.tree.bytes(of: JSONTree.root) {
      return (stored.bytes(of: JSONTree.root), self)
    }
    var transfer = MemberTransfer(self, to: new)
    try transfer.run()
    let bytes: [UInt8] = new.tree.bytes(of: JSONTree.root)
    return try JSONEncoding.readBack(Value.self) {
      (bytes, try JSONTree(bytes).valueAndRest(Value.self).unknown)
    }
  }
}

/// Carries unknown members from a value to a later one, of which only the JSON is known.
///
/// An object is the same one if it has the same name or key, unless its former contents have turned
/// up elsewhere. The elements of a list are the same only if nothing but appending has changed it.
/// An object that is gone takes its members with it, unless the change may have moved it.
private struct MemberTransfer {
  typealias Index = JSONTree.Index

  private let unknown: UndecodedMembers
  private let old: JSONTree
  private let new: JSONTree
  /// By node of `old`, its unknown members.
  private var held: [Index: [Index]] = [:]
  /// Those nodes, and all around them.
  private var relevant: Set<Index> = []
  /// By the type of their keys and their JSON, how many more objects `new` has than `old`.
  private var growth: [ObjectIdentifier?: [[UInt8]: Int]] = [:]
  /// The types of which `new` has an object that `old` lacks.
  private var changedTypes: Set<ObjectIdentifier?> = []
  /// `new` has more objects of some type.
  private var hasGrown: Bool = false
  private var additions: [(member: Index, holder: Index)] = []

  init(_ unknown: UndecodedMembers, to encoding: JSONEncoding) {
    (self.unknown, old, new) = (unknown, unknown.base.tree, encoding.tree)
    for case (let member, let holder?) in unknown.entries { held[holder, default: []] += [member] }
    relevant = old.ancestors(of: held.keys).union(held.keys)
    count(JSONTree.root, of: unknown.base, as: -1)
    count(JSONTree.root, of: encoding, as: 1)
    changedTypes = Set(growth.filter { $0.value.values.contains { $0 > 0 } }.keys)
    hasGrown = growth.values.contains { $0.values.reduce(0, +) > 0 }
  }

  mutating func run() throws(MisplacedMember) {
    if let lost = unknown.entries.first(where: { $0.holder == nil }) { throw refusal(lost.member) }
    try carry(JSONTree.root, to: JSONTree.root)
    for (member, holder) in additions {
      let node: Index = new.makeNode(in: holder, name: new.add(unknown.stored.name(of: member)))
      let start: Int = new.text.count
      unknown.stored.write(member, to: &new.text)
      new.reset(node, to: .written, text: start..<new.text.count)
      new.link(node)
    }
  }

  private mutating func count(_ node: Index, of encoding: JSONEncoding, as step: Int) {
    let tree: JSONTree = encoding.tree
    if tree[node].kind == .object {
      growth[encoding.keyTypes?[node], default: [:]][tree.bytes(of: node), default: 0] += step
    }
    for child in tree.children(of: node) { count(child, of: encoding, as: step) }
  }

  private mutating func carry(_ node: Index, to successor: Index?) throws(MisplacedMember) {
    guard let successor, new[successor].kind == old[node].kind else { return try drop(node) }
    let bytes: [UInt8] = old.bytes(of: node)
    let isChanged: Bool = bytes != new.bytes(of: successor)
    if isChanged, node != JSONTree.root, isElsewhere(node, bytes) { throw refusal(within: node) }
    let successors: [Index: Index] = try successors(of: node, in: successor)
    for child in old.children(of: node) where relevant.contains(child) {
      try carry(child, to: successors[child])
    }
    for member in held[node] ?? [] {
      if old[node].kind == .array {
        if isChanged || old[node].order != .positions { throw refusal(member) }
        // Only elements behind those that the type has read can be put back.
        if unknown.stored[member].position < old[node].count { throw refusal(member) }
      } else if new.member(unknown.stored.name(of: member), of: successor) != nil {
        continue
      }
      additions.append((member, successor))
    }
  }

  private func drop(_ node: Index) throws(MisplacedMember) {
    if let member: Index = held[node]?.first {
      let mayHaveMoved: Bool =
        hasGrown || old[node].kind == .array || isElsewhere(node, old.bytes(of: node))
        || changedTypes.contains(unknown.base.keyTypes?[node])
      if mayHaveMoved { throw refusal(member) }
    }
    for child in old.children(of: node) where relevant.contains(child) { try drop(child) }
  }

  /// For an object that its place no longer has.
  private func isElsewhere(_ node: Index, _ bytes: [UInt8]) -> Bool {
    growth[unknown.base.keyTypes?[node]]?[bytes] ?? -1 >= 0
  }

  private func successors(
    of node: Index, in successor: Index
  ) throws(MisplacedMember) -> [Index: Index] {
    let children: [Index] = old.children(of: node)
    var found: [Index: Index] = [:]
    if old[node].kind == .object {
      for child in children { found[child] = new.member(old.name(of: child), of: successor) }
      return found
    }
    let later: [Index] = new.children(of: successor)
    if later.isEmpty { return [:] }
    if old[node].order == .positions {
      let (before, after) = (children.map(old.bytes), later.map(new.bytes))
      // An equal element may as well have been put in front.
      let carrying: Set<[UInt8]> = Set(children.filter(relevant.contains).map(old.bytes))
      guard after.starts(with: before), carrying.isDisjoint(with: after.dropFirst(before.count))
      else { throw refusal(within: node) }
      return Dictionary(uniqueKeysWithValues: zip(children, later))
    }
    let width: Int32 = old[node].order == .keys ? 2 : 1
    let byBytes = Dictionary(
      grouping: later.filter { new[$0].position % width == 0 }, by: new.bytes)
    for child in children where old[child].position % width == 0 {
      guard let same: [Index] = byBytes[old.bytes(of: child)] else { continue }
      guard same.count == 1 else { throw refusal(within: node) }
      found[child] = same[0]
      if width == 2 { found[old[child].next] = new[same[0]].next }
    }
    return found
  }

  private func refusal(_ member: Index) -> MisplacedMember {
    MisplacedMember(path: unknown.stored.path(to: member))
  }

  private func refusal(within node: Index) -> MisplacedMember {
    if let member: Index = held[node]?.first { return refusal(member) }
    return refusal(within: old.children(of: node).filter(relevant.contains)[0])
  }
}
