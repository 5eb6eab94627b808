/// Reads one node of a tree. Throws `DecodingError`s, which initializers may catch to try another
/// form.
package struct TreeDecoder: Decoder, SingleValueDecodingContainer {
  let decoding: JSONDecoding
  let node: JSONTree.Index

  package var codingPath: [any CodingKey] { decoding.tree.path(to: node) }
  package var userInfo: [CodingUserInfoKey: Any] { [:] }
  /// Where the value stands in the bytes that were parsed.
  package var range: Range<Int> { decoding.tree[node].text }
  /// Those of an object's members.
  package var names: [String] { decoding.tree.children(of: node).map(decoding.tree.name) }

  package func decodeNil() -> Bool { decoding.tree[node].kind == .null }
  package func decode(_: Int128.Type) throws -> Int128 { try decoding.decode(at: node) }
  package func decode(_: UInt128.Type) throws -> UInt128 { try decoding.decode(at: node) }

  package func decode<Value: Decodable>(_: Value.Type) throws -> Value {
    try decoding.decode(at: node)
  }

  package func container<Key: CodingKey>(keyedBy: Key.Type) throws -> KeyedDecodingContainer<Key> {
    try decoding.require(.object, "an object", for: [String: Any].self, at: node)
    let ask: ((String) -> Void)? = try decoding.open(node, keys: Key.self)
    return KeyedDecodingContainer(ObjectDecoder<Key>(decoding: decoding, node: node, ask: ask))
  }

  package func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try decoding.require(.array, "a list", for: [Any].self, at: node)
    return ArrayDecoder(decoding: decoding, node: node, element: decoding.tree[node].first)
  }

  package func singleValueContainer() -> any SingleValueDecodingContainer { self }

  /// Reads a number from its digits.
  package func number<Value>(_ expected: String, _ read: (String) -> Value?) throws -> Value {
    try decoding.require(.number, expected, for: Value.self, at: node)
    guard let value: Value = read(decoding.tree.string(range)) else { throw corrupted(expected) }
    return value
  }

  /// Reads a value from a string.
  package func string<Value>(_ expected: String, _ read: (String) -> Value?) throws -> Value {
    guard let value: Value = read(try decode(String.self)) else { throw corrupted(expected) }
    return value
  }

  func integer<Integer: FixedWidthInteger>() throws -> Integer {
    try decoding.require(.number, "a whole number", for: Integer.self, at: node)
    if let value: Integer = decoding.tree.integer(at: node) { return value }
    throw corrupted("a whole number from \(Integer.min) to \(Integer.max)")
  }

  private func corrupted(_ expected: String) -> DecodingError {
    .dataCorrupted(decoding.context(expected: expected, at: node))
  }
}

private struct ObjectDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let decoding: JSONDecoding
  let node: JSONTree.Index
  /// Gets the names that the type asks for.
  let ask: ((String) -> Void)?
  var codingPath: [any CodingKey] { decoding.tree.path(to: node) }

  var allKeys: [Key] {
    let tree: JSONTree = decoding.tree
    var keys: [Key] = []
    var member: JSONTree.Index = tree[node].first
    while member != JSONTree.none {
      let name: String = tree.name(of: member)
      if let key = Key(stringValue: name), tree.member(name, of: node) == member {
        ask?(name)
        keys.append(key)
      }
      member = tree[member].next
    }
    return keys
  }

  private func find(_ name: String) -> JSONTree.Index? {
    ask?(name)
    return decoding.tree.member(name, of: node)
  }

  @inline(__always)
  private func member(_ key: some CodingKey) throws -> TreeDecoder {
    guard let member: JSONTree.Index = find(key.stringValue) else { throw missing(key) }
    decoding.tree[member].isRead = true
    return TreeDecoder(decoding: decoding, node: member)
  }

  @inline(never)
  private func missing(_ key: any CodingKey) -> DecodingError {
    let reason: String = "'\(PathKey.place(codingPath + [key]))' is missing"
    return .keyNotFound(key, .init(codingPath: codingPath, debugDescription: reason))
  }

  func contains(_ key: Key) -> Bool { find(key.stringValue) != nil }
  func decodeNil(forKey key: Key) throws -> Bool { try member(key).decodeNil() }

  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    try member(key).decode(type)
  }

  func decode(_: String.Type, forKey key: Key) throws -> String {
    try decoding.decodeScalar(at: member(key).node)
  }

  func decode(_: Int.Type, forKey key: Key) throws -> Int {
    try decoding.decodeScalar(at: member(key).node)
  }

  func decode(_: Double.Type, forKey key: Key) throws -> Double {
    try decoding.decodeScalar(at: member(key).node)
  }

  func decode(_: Bool.Type, forKey key: Key) throws -> Bool {
    try decoding.decodeScalar(at: member(key).node)
  }

  func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 {
    try member(key).decode(type)
  }

  func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 {
    try member(key).decode(type)
  }

  func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type, forKey key: Key
  ) throws -> KeyedDecodingContainer<Nested> { try member(key).container(keyedBy: type) }

  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
    try member(key).unkeyedContainer()
  }

  func superDecoder() throws -> any Decoder { try parent(PathKey(stringValue: "super")) }
  func superDecoder(forKey key: Key) throws -> any Decoder { try parent(key) }

  /// Foundation takes a missing one for null, and wrappers of optionals rely on that.
  private func parent(_ key: some CodingKey) throws -> TreeDecoder {
    if decoding.rules != nil || find(key.stringValue) != nil { return try member(key) }
    let tree: JSONTree = decoding.tree
    let absent: JSONTree.Index = tree.makeNode(in: node, name: tree.add(key.stringValue))
    tree.reset(absent, to: .null, text: tree.add("null"))
    return TreeDecoder(decoding: decoding, node: absent)
  }
}

private struct ArrayDecoder: UnkeyedDecodingContainer {
  let decoding: JSONDecoding
  let node: JSONTree.Index
  var element: JSONTree.Index
  var currentIndex: Int = 0
  var codingPath: [any CodingKey] { decoding.tree.path(to: node) }
  var count: Int? { Int(decoding.tree[node].count) }
  var isAtEnd: Bool { element == JSONTree.none }

  /// Stays at an element that `read` refuses.
  @inline(__always)
  private mutating func next<Value>(_ read: (TreeDecoder) throws -> Value) throws -> Value {
    guard !isAtEnd else {
      let reason: String = "more than \(currentIndex) elements are needed"
      throw DecodingError.valueNotFound(
        Value.self, .init(codingPath: codingPath, debugDescription: reason))
    }
    let value: Value = try read(TreeDecoder(decoding: decoding, node: element))
    decoding.tree[element].isRead = true
    element = decoding.tree[element].next
    currentIndex += 1
    return value
  }

  mutating func decodeNil() throws -> Bool {
    if !isAtEnd, decoding.tree[element].kind != .null { return false }
    return try next { _ in true }
  }

  mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try next { try $0.decode(type) }
  }

  mutating func decode(_ type: Int128.Type) throws -> Int128 { try next { try $0.decode(type) } }
  mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try next { try $0.decode(type) } }

  mutating func nestedContainer<Key: CodingKey>(
    keyedBy type: Key.Type
  ) throws -> KeyedDecodingContainer<Key> { try next { try $0.container(keyedBy: type) } }

  mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try next { try $0.unkeyedContainer() }
  }

  mutating func superDecoder() throws -> any Decoder { try next { $0 } }
}
