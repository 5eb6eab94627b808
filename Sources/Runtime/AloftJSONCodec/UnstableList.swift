/// A list whose order differs between equal values, because its type writes the elements of a set
/// or a dictionary itself. An encoder can't tell that from an order that the type has chosen.
///
/// The search is slow. It only explains why JSON that must keep its bytes doesn't.
package struct UnstableList: CustomStringConvertible {
  /// Each copy of a set has an order of its own. So many copies hardly ever all agree.
  private static let copyCount: Int = 32

  private let path: [any CodingKey]

  /// Decodes `json` several times, and compares what the copies encode. Nil if all lists keep their
  /// order, or the type can't be decoded.
  package init?(in json: [UInt8], of type: any Encodable.Type) {
    guard let type = type as? any (Decodable & Encodable).Type,
      let path: [any CodingKey] = try? Self.search(json, as: type)
    else { return nil }
    self.path = path
  }

  /// Names the property, and says how to mend it.
  package var description: String {
    let subject: String = path.isEmpty ? "the value" : "'\(PathKey.place(path))'"
    return "\(subject) is encoded in another order each time, because its type or property "
      + "wrapper iterates over a set or a dictionary, or passes its encoder to one. In its "
      + "encode(to:), pass the collection to a container, which sorts it: "
      + "var container = encoder.singleValueContainer(); try container.encode(wrappedValue)"
  }

  private static func search<Value: Codable>(
    _ json: [UInt8], as type: Value.Type
  ) throws -> [any CodingKey]? {
    // A set's order depends on the address of its storage, so all copies must exist at once.
    let copies: [Value] = try (0..<copyCount).map { _ in try JSONTree(json).value(type) }
    let first = JSONEncoding()
    let bytes: [UInt8] = try first.bytes(of: copies[0])
    for copy in copies.dropFirst() {
      let other = JSONEncoding()
      if try other.bytes(of: copy) == bytes { continue }
      let list = first.tree.reorderedList(in: JSONTree.root, other.tree, JSONTree.root)
      if let list { return first.tree.path(to: list) }
    }
    return nil
  }
}

extension JSONTree {
  /// The first list within `node` whose elements have another order within `twin`.
  fileprivate func reorderedList(in node: Index, _ other: JSONTree, _ twin: Index) -> Index? {
    let (own, others): ([Index], [Index]) = (children(of: node), other.children(of: twin))
    if self[node].kind == .array {
      let (ours, theirs) = (own.map(contents), others.map(other.contents))
      if ours != theirs, ours.sorted() == theirs.sorted() { return node }
    }
    for (child, partner) in zip(own, others) {
      if let list: Index = reorderedList(in: child, other, partner) { return list }
    }
    return nil
  }

  /// A text that is the same for values which differ only in the order of their lists.
  private func contents(of node: Index) -> String {
    switch self[node].kind {
    case .array: "[\(children(of: node).map(contents).sorted().joined(separator: ","))]"
    case .object: "{\(children(of: node).map { name(of: $0) + contents(of: $0) }.joined())}"
    default: String(decoding: bytes(of: node), as: UTF8.self)
    }
  }
}
