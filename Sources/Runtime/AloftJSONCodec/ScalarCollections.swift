internal import AloftHTTPCodec

// Arrays and dictionaries of the commonest scalars have loops of their own, which give the same
// results as `Codable` at a fraction of its cost for each element.

/// A type that a tree reads and writes without a decoder or an encoder.
protocol TreeScalar {
  /// Returns nil where the general decoder has to decide, as for a value of another kind.
  static func read(at node: JSONTree.Index, in tree: JSONTree) -> Self?
  static var kind: JSONTree.Kind { get }
  /// False for a value that JSON can't express.
  var isWritable: Bool { get }
  func write(to text: inout [UInt8])
}

extension TreeScalar {
  var isWritable: Bool { true }
}

extension Int: TreeScalar {
  static var kind: JSONTree.Kind { .number }

  static func read(at node: JSONTree.Index, in tree: JSONTree) -> Int? {
    guard tree[node].kind == .number else { return nil }
    return unsafe tree.withText(tree[node].text) { unsafe Int(shortJSON: $0) }
  }

  func write(to text: inout [UInt8]) { text.append(json: self) }
}

extension Double: TreeScalar {
  static var kind: JSONTree.Kind { .number }
  var isWritable: Bool { isFinite }

  static func read(at node: JSONTree.Index, in tree: JSONTree) -> Double? {
    guard tree[node].kind == .number else { return nil }
    return unsafe tree.withText(tree[node].text) { unsafe Double(json: $0) }
  }

  func write(to text: inout [UInt8]) { text.append(json: self) }
}

extension Bool: TreeScalar {
  static var kind: JSONTree.Kind { .boolean }

  static func read(at node: JSONTree.Index, in tree: JSONTree) -> Bool? {
    tree[node].kind == .boolean ? tree.text[tree[node].text.lowerBound] == UInt8(ascii: "t") : nil
  }

  func write(to text: inout [UInt8]) { text.append(self ? "true" as StaticString : "false") }
}

extension String: TreeScalar {
  static var kind: JSONTree.Kind { .string }

  static func read(at node: JSONTree.Index, in tree: JSONTree) -> String? {
    tree[node].kind == .string ? tree.string(at: node) : nil
  }

  func write(to text: inout [UInt8]) {
    var string: String = self
    string.withUTF8 { unsafe JSONTree.write(utf8: $0, to: &text) }
  }
}

extension JSONTree {
  /// Gives a node a value that is writable.
  @inline(__always)
  func put<Scalar: TreeScalar>(_ value: Scalar, at node: Index) {
    let start: Int = text.count
    value.write(to: &text)
    reset(node, to: Scalar.kind, text: start..<text.count)
  }

  /// Decodes an array or a dictionary, by its own initializer unless it holds only scalars.
  @inline(never)
  func collection<Value: Decodable>(from decoder: TreeDecoder) throws -> Value {
    @inline(__always) func array<Scalar: TreeScalar>(_: Scalar.Type) throws -> Value {
      guard let all: [Scalar] = elements(of: decoder.node) else { return try Value(from: decoder) }
      return identical(all)
    }
    @inline(__always) func dictionary<Scalar: TreeScalar>(_: Scalar.Type) throws -> Value {
      guard let all: [String: Scalar] = members(of: decoder.node) else {
        return try Value(from: decoder)
      }
      return identical(all)
    }
    if Value.self == [String].self { return try array(String.self) }
    if Value.self == [Int].self { return try array(Int.self) }
    if Value.self == [Double].self { return try array(Double.self) }
    if Value.self == [Bool].self { return try array(Bool.self) }
    if Value.self == [String: String].self { return try dictionary(String.self) }
    if Value.self == [String: Int].self { return try dictionary(Int.self) }
    if Value.self == [String: Double].self { return try dictionary(Double.self) }
    if Value.self == [String: Bool].self { return try dictionary(Bool.self) }
    return try Value(from: decoder)
  }

  private func elements<Scalar: TreeScalar>(of array: Index) -> [Scalar]? {
    guard self[array].kind == .array else { return nil }
    var all: [Scalar] = []
    all.reserveCapacity(Int(self[array].count))
    let isRead: Bool = readChildren(of: array) { child in
      Scalar.read(at: child, in: self).map { all.append($0) } != nil
    }
    return isRead ? all : nil
  }

  private func members<Scalar: TreeScalar>(of object: Index) -> [String: Scalar]? {
    guard self[object].kind == .object else { return nil }
    var all: [String: Scalar] = .init(minimumCapacity: Int(self[object].count))
    let isRead: Bool = readChildren(of: object) { child in
      guard let value = Scalar.read(at: child, in: self) else { return false }
      return all.updateValue(value, forKey: name(of: child)) == nil
    }
    return isRead ? all : nil
  }

  /// Marks the children for which `read` returns true, and stops at the first other one.
  @inline(__always)
  private func readChildren(of parent: Index, _ read: (Index) -> Bool) -> Bool {
    var child: Index = self[parent].first
    while child != Self.none {
      guard read(child) else { return false }
      (self[child].isRead, self[child].isRefused) = (true, false)
      child = self[child].next
    }
    return true
  }

  /// Gives an unset node the elements or members of a collection. Returns false, and changes
  /// nothing, if `Value` is another type, or if the general encoder has to reject one of them.
  @inline(__always)
  func putScalars<Value>(_ collection: Value, at node: Index, form: StoredForm) -> Bool {
    @inline(__always) func write<Scalar: TreeScalar>(_: Scalar.Type) -> Bool {
      form == .array
        ? Value.self == [Scalar].self && put(elements: identical(collection) as [Scalar], at: node)
        : Value.self == [String: Scalar].self
          && put(members: identical(collection) as [String: Scalar], at: node)
    }
    return write(String.self) || write(Int.self) || write(Double.self) || write(Bool.self)
  }

  private func put(elements: [some TreeScalar], at array: Index) -> Bool {
    guard elements.allSatisfy(\.isWritable) else { return false }
    reset(array, to: .array)
    reserveNodes(elements.count)
    for element in elements {
      let child: Index = makeNode(in: array)
      put(element, at: child)
      link(child)
    }
    return true
  }

  private func put(members: [String: some TreeScalar], at object: Index) -> Bool {
    guard members.values.allSatisfy(\.isWritable) else { return false }
    reset(object, to: .object)
    reserveNodes(members.count)
    for (name, value) in members {
      let child: Index = makeNode(in: object, name: add(name))
      put(value, at: child)
      link(child)
    }
    return true
  }
}
