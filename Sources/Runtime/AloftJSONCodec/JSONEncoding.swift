/// The encoding of one value. Without rules it has the forms of Foundation's encoder at its
/// defaults, and sorts sets and dictionaries, so that equal values have equal bytes. A list that a
/// type writes itself keeps its order.
///
/// Used by one thread, so its variables aren't checked for exclusive access.
package final class JSONEncoding {
  package let tree: JSONTree = .init(text: [])
  /// The value has an instance of a class, which can change while its references stay the same.
  @safe @exclusivity(unchecked) package private(set) var hasInstances: Bool = false
  /// By object, the type of its keys. Nil if nobody needs them.
  @safe @exclusivity(unchecked) var keyTypes: [JSONTree.Index: ObjectIdentifier]?
  /// Nil if no collections are kept for the next encoding, or while one is being encoded.
  @safe @exclusivity(unchecked) var reuse: CollectionReuse?
  private let rules: (any JSONEncodingRules)?
  /// Testing `rules` itself would copy them.
  private let hasRules: Bool
  @safe @exclusivity(unchecked) private var isTooDeep: Bool = false
  /// The value has added to a collection that the tree has only as text.
  @safe @exclusivity(unchecked) private var isReopened: Bool = false

  package init(rules: (any JSONEncodingRules)? = nil) {
    (self.rules, hasRules) = (rules, rules != nil)
    tree.text.reserveCapacity(96)
  }

  package var root: TreeEncoder { TreeEncoder(encoding: self, node: JSONTree.root) }

  /// Encodes the whole value, and returns its JSON.
  /// - Throws: `EncodingError`, or what the value throws.
  package func bytes(of value: some Encodable) throws -> [UInt8] {
    try encode(value, at: JSONTree.root)
    if isReopened {
      reuse.take()?.discard()
      tree.reset(JSONTree.root, to: .unset)
      try encode(value, at: JSONTree.root)
    }
    if isTooDeep {
      let reason: String = "is nested more than \(JSONTree.depthMax) levels deep: flatten it"
      throw refusal(of: type(of: value), at: JSONTree.root, reason)
    }
    return tree.bytes(of: JSONTree.root)
  }

  func refusal(of value: Any, at node: JSONTree.Index, _ reason: String) -> EncodingError {
    let path: [any CodingKey] = tree.path(to: node)
    let subject: String = path.isEmpty ? "the value" : "'\(PathKey.place(path))'"
    return .invalidValue(value, .init(codingPath: path, debugDescription: "\(subject) \(reason)"))
  }

  func open(_ node: JSONTree.Index, as kind: JSONTree.Kind) {
    if tree[node].kind == .written { isReopened = true }
    if tree[node].kind != kind { tree.reset(node, to: kind) }
    if tree[node].level >= JSONTree.depthMax { isTooDeep = true }
  }

  @inline(__always)
  func put(_ spelling: String, as kind: JSONTree.Kind, at node: JSONTree.Index) {
    tree.reset(node, to: kind, text: tree.add(spelling))
  }

  /// Replaces a member of the same name, unless the value throws.
  @inline(__always)
  func encode<Value: Encodable>(_ value: Value, named name: String, in object: JSONTree.Index)
    throws
  {
    let member: JSONTree.Index = tree.makeNode(in: object, name: tree.add(name))
    try encode(value, at: member, isMember: true)
    link(member, named: name, in: object)
  }

  private func link(_ member: JSONTree.Index, named name: String, in object: JSONTree.Index) {
    guard let former: JSONTree.Index = tree.member(name, of: object) else {
      return tree.link(member)
    }
    tree.relink(object, tree.children(of: object).map { $0 == former ? member : $0 })
  }

  @inline(__always)
  func encode<Value: Encodable>(
    _ value: Value, at node: JSONTree.Index, isMember: Bool = false
  ) throws {
    if hasRules, let rules {
      try rules.encode(value, to: TreeEncoder(encoding: self, node: node))
    } else if Value.self == String.self {
      tree.put(identical(value, as: String.self), at: node)
    } else if Value.self == Int.self {
      tree.put(identical(value, as: Int.self), at: node)
    } else if Value.self == Bool.self {
      tree.put(identical(value, as: Bool.self), at: node)
    } else if Value.self == Double.self, identical(value, as: Double.self).isWritable {
      tree.put(identical(value, as: Double.self), at: node)
    } else {
      try encodeByForm(value, at: node, isMember: isMember)
    }
  }

  private func encodeByForm<Value: Encodable>(
    _ value: Value, at node: JSONTree.Index, isMember: Bool
  ) throws {
    let encoder = TreeEncoder(encoding: self, node: node)
    func encode<Scalar: JSONScalar>(_: Scalar.Type) throws {
      try identical(value, as: Scalar.self).encode(scalar: encoder)
    }
    let form = StoredForm(of: Value.self)
    switch form {
    case .scalar: if let type = Value.self as? any JSONScalar.Type { return try encode(type) }
    case .array, .set, .dictionary:
      return try self.encode(value, form, at: node, isMember: isMember)
    case .instance: hasInstances = true
    case .other: break
    }
    try value.encode(to: encoder)
    if tree[node].kind == .unset { open(node, as: .object) }
  }

  private func encode(
    _ collection: some Encodable, _ form: StoredForm, at node: JSONTree.Index, isMember: Bool
  ) throws {
    let outer: CollectionReuse? = reuse.take()
    defer { reuse = outer }
    // Only a member's node is its own: a wrapper may add to the one that it passes on.
    if isMember, outer?.restore(collection, at: node, in: self) == true { return }
    let (nodeCount, isShared) = (tree.nodes.count, tree[node].count > 0)
    let isPlain: Bool =
      (form == .array || form == .dictionary && keyTypes == nil) && tree[node].kind == .unset
      && tree[node].level < JSONTree.depthMax
    if !isPlain || !tree.putScalars(collection, at: node, form: form) {
      try collection.encode(to: TreeEncoder(encoding: self, node: node))
    }
    if form != .array, tree[node].kind == .array, !isShared {
      tree.sortElements(of: node, as: form.order)
    }
    if isMember, !hasInstances, tree.nodes.count - nodeCount >= CollectionReuse.nodesMin {
      outer?.keep(collection, at: node, in: tree)
    }
  }
}
