internal import AloftJSON
internal import AloftJSONCodec

/// The JSON of an older state or request, or of a part of one, for a migration to change.
///
/// ```swift
/// state.rename("note", to: "comment")
/// state["coupon"] = nil
/// try state["lines"]?.updateEach { line in line["currency"] = try StoredJSON("EUR") }
/// ```
/// An enum's case is an object with one member of its name, such as `{"refund":{"cents":30}}`.
public struct StoredJSON: Sendable, CustomStringConvertible {
  private typealias Part = (name: String, value: StoredJSON)

  private(set) var bytes: [UInt8]
  /// The default of `migrate(state:from:)` has got it, so the entity's type has none of its own.
  var hasMetNoMigration: Bool = false

  /// The JSON of a value.
  /// - Throws: `EncodingError`.
  public init(_ value: some Encodable) throws { bytes = try JSONCoding.bytes(value) }

  init(checking bytes: [UInt8]) throws {
    self.bytes = try JSONTree(bytes, allowsNaN: true).bytes(of: JSONTree.root)
  }

  init(checked bytes: [UInt8]) { self.bytes = bytes }

  /// Its text.
  public var description: String { String(decoding: bytes, as: UTF8.self) }

  /// Decodes it, and passes over the members that the type doesn't know.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.storedValue(type, bytes)
  }

  /// An object's member. Setting nil removes it. Other values than objects have none, and get none.
  public subscript(name: String) -> StoredJSON? {
    get { isObject ? parts.first { $0.name == name }?.value : nil }
    set {
      guard isObject else { return }
      var all: [Part] = parts
      let index: Int = all.firstIndex { $0.name == name } ?? all.count
      all.removeAll { $0.name == name }
      if let newValue { all.insert((name, newValue), at: index) }
      parts = all
    }
  }

  /// Gives an object's member another name, if it has that member.
  public mutating func rename(_ name: String, to newName: String) {
    guard let value: StoredJSON = self[name] else { return }
    self[name] = nil
    self[newName] = value
  }

  /// Changes each element of a list, or each member of an object.
  public mutating func updateEach(_ body: (inout StoredJSON) throws -> Void) rethrows {
    var all: [Part] = parts
    for index in all.indices { try body(&all[index].value) }
    if !all.isEmpty { parts = all }
  }

  private var isObject: Bool { bytes.first == UInt8(ascii: "{") }

  private var parts: [Part] {
    get {
      guard
        let tree = try? JSONTree(parsing: bytes, in: bytes.indices, depthMax: .max, allowsNaN: true)
      else { preconditionFailure("JSON that was checked isn't JSON") }
      return tree.children(of: JSONTree.root).map {
        (tree.name(of: $0), StoredJSON(checked: Array(bytes[tree[$0].text])))
      }
    }
    set {
      var inner: [UInt8] = []
      for part in newValue {
        if !inner.isEmpty { inner.append(UInt8(ascii: ",")) }
        if isObject { JSONTree.write(name: part.name, to: &inner) }
        inner += part.value.bytes
      }
      bytes.replaceSubrange(1..<bytes.count - 1, with: inner)
    }
  }
}
