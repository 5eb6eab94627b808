/// Encodes values in other forms than those in which they are stored.
package protocol JSONEncodingRules {
  /// Gets every value but nil.
  func encode(_ value: some Encodable, to encoder: TreeEncoder) throws
}

/// Fills one node of a tree. Its containers may be used in any order.
package struct TreeEncoder: Encoder, SingleValueEncodingContainer {
  let encoding: JSONEncoding
  let node: JSONTree.Index

  package var codingPath: [any CodingKey] { encoding.tree.path(to: node) }
  package var userInfo: [CodingUserInfoKey: Any] { [:] }

  /// Keeps the members that are there, as those of a superclass.
  package func container<Key: CodingKey>(keyedBy: Key.Type) -> KeyedEncodingContainer<Key> {
    encoding.open(node, as: .object)
    encoding.keyTypes?[node] = ObjectIdentifier(Key.self)
    return KeyedEncodingContainer(Members(encoding: encoding, node: node))
  }

  package func unkeyedContainer() -> any UnkeyedEncodingContainer {
    encoding.open(node, as: .array)
    return Elements(encoding: encoding, node: node)
  }

  package func singleValueContainer() -> any SingleValueEncodingContainer { self }
  package func encodeNil() { encoding.put("null", as: .null, at: node) }
  package func encode(_ value: some Encodable) throws { try encoding.encode(value, at: node) }
  package func encode(_ value: Int128) throws { try encoding.encode(value, at: node) }
  package func encode(_ value: UInt128) throws { try encoding.encode(value, at: node) }

  /// Leaves the value to the rules, which know it by this number.
  package func hold(_ number: Int) { encoding.tree.reset(node, to: .held, text: number..<number) }

  /// Encodes a number digit for digit.
  /// - Throws: `EncodingError` if JSON has no such number.
  package func encode(number spelling: String) throws {
    guard spelling.utf8.last.map({ $0 &- UInt8(ascii: "0") < 10 }) == true else {
      throw encoding.refusal(of: spelling, at: node, "is \(spelling), which JSON can't express")
    }
    encoding.put(spelling, as: .number, at: node)
  }
}

private struct Members<Key: CodingKey>: KeyedEncodingContainerProtocol {
  let encoding: JSONEncoding
  let node: JSONTree.Index
  var codingPath: [any CodingKey] { encoding.tree.path(to: node) }

  func encodeNil(forKey key: Key) { nested(key).encodeNil() }
  func encode(_ value: String, forKey key: Key) throws { try put(value, key) }
  func encode(_ value: Int, forKey key: Key) throws { try put(value, key) }
  func encode(_ value: Double, forKey key: Key) throws { try put(value, key) }
  func encode(_ value: Bool, forKey key: Key) throws { try put(value, key) }
  func encode(_ value: Int128, forKey key: Key) throws { try put(value, key) }
  func encode(_ value: UInt128, forKey key: Key) throws { try put(value, key) }
  func encode(_ value: some Encodable, forKey key: Key) throws { try put(value, key) }

  @inline(__always)
  private func put(_ value: some Encodable, _ key: Key) throws {
    try encoding.encode(value, named: key.stringValue, in: node)
  }

  private func nested(_ key: some CodingKey) -> TreeEncoder {
    let (tree, name) = (encoding.tree, key.stringValue)
    if let known = tree.member(name, of: node) { return .init(encoding: encoding, node: known) }
    let member: JSONTree.Index = tree.makeNode(in: node, name: tree.add(name))
    tree.link(member)
    return TreeEncoder(encoding: encoding, node: member)
  }

  func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type, forKey key: Key
  ) -> KeyedEncodingContainer<Nested> { nested(key).container(keyedBy: type) }

  func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
    nested(key).unkeyedContainer()
  }

  func superEncoder() -> any Encoder { nested(PathKey(stringValue: "super")) }
  func superEncoder(forKey key: Key) -> any Encoder { nested(key) }
}

private struct Elements: UnkeyedEncodingContainer {
  let encoding: JSONEncoding
  let node: JSONTree.Index
  var codingPath: [any CodingKey] { encoding.tree.path(to: node) }
  var count: Int { Int(encoding.tree[node].count) }

  func encodeNil() { nested().encodeNil() }
  func encode(_ value: Int128) throws { try put(value) }
  func encode(_ value: UInt128) throws { try put(value) }
  func encode(_ value: some Encodable) throws { try put(value) }

  private func put(_ value: some Encodable) throws {
    let element: JSONTree.Index = encoding.tree.makeNode(in: node)
    try encoding.encode(value, at: element)
    encoding.tree.link(element)
  }

  private func nested() -> TreeEncoder {
    let element: JSONTree.Index = encoding.tree.makeNode(in: node)
    encoding.tree.link(element)
    return TreeEncoder(encoding: encoding, node: element)
  }

  func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
    nested().container(keyedBy: type)
  }

  func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { nested().unkeyedContainer() }
  func superEncoder() -> any Encoder { nested() }
}
