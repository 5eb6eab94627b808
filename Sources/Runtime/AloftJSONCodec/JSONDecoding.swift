/// Decodes values from other forms than those in which they are stored.
package protocol JSONDecodingRules {
  /// Gets every value.
  func decode<Value: Decodable>(_: Value.Type, from decoder: TreeDecoder) throws -> Value
  /// The error for a value of another kind. `expected` follows "must be".
  func mismatch(_ type: Any.Type, expected: String, at decoder: TreeDecoder) -> DecodingError
  /// A type looks at an object. The result gets the names that it asks for.
  func open(_ object: TreeDecoder, keys: any CodingKey.Type) throws -> ((String) -> Void)?
}

/// The decoding of one value. Without rules it reads the forms of Foundation's encoder at its
/// defaults, and notes what the type has taken.
///
/// Used by one thread, so its variables aren't checked for exclusive access.
package final class JSONDecoding {
  let tree: JSONTree
  let rules: (any JSONDecodingRules)?
  /// Has the collections that the tree has only as text.
  @safe @exclusivity(unchecked) var reuse: CollectionReuse?
  /// Gets the decoded elements of arrays.
  @safe @exclusivity(unchecked) var noteElement: ((JSONTree.Index, Any) -> Void)?
  /// Whether it has no rules.
  private let isPlain: Bool
  /// Each look at an object. Nil if nobody needs them.
  @safe @exclusivity(unchecked) var looks: [(object: JSONTree.Index, keys: any CodingKey.Type)]?

  package init(_ tree: JSONTree, rules: (any JSONDecodingRules)? = nil) {
    (self.tree, self.rules, isPlain) = (tree, rules, rules == nil)
  }

  package var root: TreeDecoder { TreeDecoder(decoding: self, node: JSONTree.root) }

  func open(_ object: JSONTree.Index, keys: any CodingKey.Type) throws -> ((String) -> Void)? {
    looks?.append((object, keys))
    if isPlain { return nil }
    return try rules?.open(TreeDecoder(decoding: self, node: object), keys: keys)
  }

  func decode<Value: Decodable>(at node: JSONTree.Index) throws -> Value {
    let decoder = TreeDecoder(decoding: self, node: node)
    if !isPlain, let rules { return try rules.decode(Value.self, from: decoder) }
    let lookCount: Int = looks?.count ?? 0
    do {
      let value: Value = try build(decoder)
      tree[node].isRefused = false
      if let noteElement, node != JSONTree.root, tree[tree[node].parent].kind == .array {
        noteElement(node, value)
      }
      return value
    } catch {
      // An initializer may go on without this value, or try another form.
      tree[node].isRefused = true
      if let count: Int = looks?.count {
        looks?.removeLast(count - lookCount)
        forgetReads(within: node)
      }
      throw error
    }
  }

  /// The same for a member whose type is known, which saves the runtime's generic calls.
  @inline(__always)
  func decodeScalar<Value: TreeScalar & Decodable>(at node: JSONTree.Index) throws -> Value {
    guard isPlain, let value = Value.read(at: node, in: tree) else { return try decode(at: node) }
    tree[node].isRefused = false
    return value
  }

  private func forgetReads(within node: JSONTree.Index) {
    for child in tree.children(of: node) where tree[child].isRead || tree[child].isRefused {
      (tree[child].isRead, tree[child].isRefused) = (false, false)
      forgetReads(within: child)
    }
  }

  @inline(__always)
  private func build<Value: Decodable>(_ decoder: TreeDecoder) throws -> Value {
    let node: JSONTree.Index = decoder.node
    if Value.self == String.self {
      try require(.string, "a string", for: String.self, at: node)
      return identical(tree.string(at: node))
    }
    if Value.self == Int.self {
      return identical(try Int.read(at: node, in: tree) ?? decoder.integer())
    }
    if Value.self == Double.self {
      return identical(try Double.read(at: node, in: tree) ?? Double(scalar: decoder))
    }
    if Value.self == Bool.self {
      try require(.boolean, "true or false", for: Bool.self, at: node)
      return identical(Bool.read(at: node, in: tree) == true)
    }
    if tree[node].kind == .written, let reuse { return try reuse.take(at: decoder) }
    func read<Scalar: JSONScalar>(_: Scalar.Type) throws -> Value {
      identical(try Scalar(scalar: decoder))
    }
    let form = StoredForm(of: Value.self)
    if form == .scalar, let type = Value.self as? any JSONScalar.Type { return try read(type) }
    guard form == .array || form == .dictionary, noteElement == nil else {
      return try Value(from: decoder)
    }
    return try tree.collection(from: decoder)
  }

  @inline(__always)
  func require(
    _ kind: JSONTree.Kind, _ expected: String, for type: @autoclosure () -> Any.Type,
    at node: JSONTree.Index
  ) throws {
    if tree[node].kind != kind { throw mismatch(type(), expected, at: node) }
  }

  private func mismatch(
    _ type: Any.Type, _ expected: String, at node: JSONTree.Index
  ) -> DecodingError {
    if let rules {
      return rules.mismatch(type, expected: expected, at: TreeDecoder(decoding: self, node: node))
    }
    let context: DecodingError.Context = context(expected: expected, at: node)
    return tree[node].kind == .null ? .valueNotFound(type, context) : .typeMismatch(type, context)
  }

  /// It doesn't quote the value, which may be a secret.
  func context(expected: String, at node: JSONTree.Index) -> DecodingError.Context {
    let path: [any CodingKey] = tree.path(to: node)
    let subject: String = path.isEmpty ? "the value" : "'\(PathKey.place(path))'"
    return .init(codingPath: path, debugDescription: "\(subject) must be \(expected)")
  }

  /// The outermost members and elements that the type hasn't taken. A type whose keys are a fixed
  /// set knows them all, also those that it hasn't needed.
  func untaken() -> [JSONTree.Index] {
    if (1..<JSONTree.Index(tree.nodes.count)).allSatisfy({ tree[$0].isRead && !tree[$0].isRefused })
    {
      return []
    }
    let looks = Dictionary(grouping: looks ?? [], by: \.object)
    var (found, left): ([JSONTree.Index], [JSONTree.Index]) = ([], [JSONTree.root])
    while let parent: JSONTree.Index = left.popLast() {
      let fixed: [any CodingKey.Type] = (looks[parent] ?? []).map(\.keys).filter {
        $0.init(stringValue: "\0") == nil
      }
      for child in tree.children(of: parent) {
        if tree[child].isRefused {
          found.append(child)
        } else if tree[child].isRead {
          left.append(child)
        } else if !fixed.contains(where: { $0.init(stringValue: tree.name(of: child)) != nil }) {
          found.append(child)
        }
      }
    }
    return found.sorted()
  }
}
