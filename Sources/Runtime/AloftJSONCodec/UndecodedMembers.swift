/// The members of a JSON text that a type neither decodes nor encodes, and where they belong in
/// what the type makes of that text. Used by one thread at a time.
package final class UndecodedMembers {
  typealias Index = JSONTree.Index

  let stored: JSONTree
  /// The decoded value, encoded again.
  let base: JSONEncoding = .init()
  /// Each member in `stored`, and the node of `base` that it belongs to, if there is one.
  private(set) var entries: [(member: Index, holder: Index?)] = []
  private let untaken: Set<Index>
  /// The nodes of `stored` that have something untaken in them.
  private let around: Set<Index>
  /// What the type encodes for the elements of such arrays.
  private var elements: [Index: [UInt8]] = [:]

  private init(_ untaken: [Index], in stored: JSONTree) {
    (self.stored, self.untaken) = (stored, Set(untaken))
    around = stored.ancestors(of: untaken)
    base.keyTypes = [:]
  }

  /// Decodes a value, and finds what its type doesn't know.
  static func decode<Value: Decodable>(
    _ tree: JSONTree
  ) throws -> (value: Value, unknown: UndecodedMembers?) {
    let decoding = JSONDecoding(tree)
    decoding.looks = []
    let first: Value = try decoding.decode(at: JSONTree.root)
    let untaken: [Index] = decoding.untaken()
    if untaken.isEmpty { return (first, nil) }
    let unknown = UndecodedMembers(untaken, in: tree)
    // The elements and the whole must be of one decoding, which may make up values such as IDs.
    decoding.noteElement = { node, element in
      guard unknown.around.contains(tree[node].parent), let element = element as? any Encodable
      else { return }
      unknown.elements[node] = try? JSONEncoding().bytes(of: element)
    }
    let value: Value = try decoding.decode(at: JSONTree.root)
    if let value = value as? any Encodable { _ = try unknown.base.bytes(of: value) }
    unknown.collect(in: JSONTree.root, JSONTree.root)
    return (value, unknown.entries.isEmpty ? nil : unknown)
  }

  /// The path of the first one.
  package var first: [any CodingKey] { stored.path(to: entries[0].member) }

  private func collect(in node: Index, _ partner: Index?) {
    let holder: Index? = partner.flatMap { base.tree[$0].kind == stored[node].kind ? $0 : nil }
    let partners: [Index: Index] = holder.map { self.partners(of: node, in: $0) } ?? [:]
    for child in stored.children(of: node) {
      if around.contains(child) {
        collect(in: child, partners[child])
      } else if untaken.contains(child), partners[child] == nil {
        entries.append((child, holder))
      }
    }
  }

  /// By child of a stored node, what has become of it. Sets have no order, and an initializer may
  /// sort or filter a list, so elements are found by their JSON.
  private func partners(of node: Index, in holder: Index) -> [Index: Index] {
    let (tree, children) = (base.tree, stored.children(of: node))
    var found: [Index: Index] = [:]
    if stored[node].kind == .object {
      for child in children { found[child] = tree.member(stored.name(of: child), of: holder) }
      return found
    }
    let all: [Index] = tree.children(of: holder)
    if children.allSatisfy({ elements[$0] == nil }) {
      let fits: Bool = [children.count, children.count { stored[$0].isRead }].contains(all.count)
      return fits ? Dictionary(uniqueKeysWithValues: zip(children, all)) : [:]
    }
    let width: Int32 = tree[holder].order == .keys ? 2 : 1
    var free = Dictionary(
      grouping: all.reversed().filter { tree[$0].position % width == 0 }, by: tree.bytes)
    for child in children where stored[child].position % width == 0 {
      guard let bytes: [UInt8] = elements[child], let same: Index = free[bytes]?.popLast() else {
        continue
      }
      found[child] = same
      if width == 2 { found[stored[child].next] = tree[same].next }
    }
    // What the type writes without reading it stands behind the rest.
    if children.count == all.count {
      for (child, same) in zip(children, all) where !stored[child].isRead { found[child] = same }
    }
    return found
  }
}

extension JSONTree {
  /// All nodes that have one of these within them.
  func ancestors(of nodes: some Sequence<Index>) -> Set<Index> {
    var all: Set<Index> = []
    for node in nodes {
      var at: Index = self[node].parent
      while at != Self.none, all.insert(at).inserted { at = self[at].parent }
    }
    return all
  }
}
