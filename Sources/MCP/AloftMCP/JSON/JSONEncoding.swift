extension JSON {
  /// The JSON of any value: what its `encode(to:)` says, with dates in ISO 8601, `Data` in base64,
  /// a `URL` as a string and a `Decimal` as a number.
  public init(_ value: some Encodable) throws {
    self = try plain(value) ?? ToolEncoding().json(of: value)
  }
}

/// Keeps the order of members, and holds each value without parts as a ``JSON``.
private final class ToolEncoding: JSONEncodingRules {
  private var held: [JSON] = []

  func json(of value: some Encodable) throws -> JSON {
    let encoding = JSONEncoding(rules: self)
    try value.encode(to: encoding.root)
    return json(at: JSONTree.root, in: encoding.tree)
  }

  func encode(_ value: some Encodable, to encoder: TreeEncoder) throws {
    guard let json: JSON = plain(value) else { return try value.encode(to: encoder) }
    // A subclass may add members.
    if case .object = json { return try json.encode(to: encoder) }
    encoder.hold(held.count)
    held.append(json)
  }

  private func json(at node: JSONTree.Index, in tree: JSONTree) -> JSON {
    switch tree[node].kind {
    case .held: held[tree[node].text.lowerBound]
    case .array: .array(tree.children(of: node).map { json(at: $0, in: tree) })
    case .object, .unset:
      .object(tree.children(of: node).map { (tree.name(of: $0), json(at: $0, in: tree)) })
    case .null, .boolean, .number, .string, .written: .null
    }
  }
}

/// The values that JSON has a word for; all others describe themselves by these.
@specialized(where Value == String)
@specialized(where Value == Int)
@specialized(where Value == Double)
@specialized(where Value == Bool)
private func plain<Value: Encodable>(_ value: Value) -> JSON? {
  switch value {
  case let value as JSON: value
  case let value as String: .string(value)
  case let value as Int: .integer(value)
  case let value as Bool: .boolean(value)
  case let value as Double: .number(value)
  // By its shortest digits: 0.1, not 0.10000000149011612.
  case let value as Float: .number(Double("\(value)") ?? .nan)
  case let value as any BinaryInteger:
    Int(exactly: value).map(JSON.integer) ?? (try? JSONText(parsing: "\(value)")).map(JSON.text)
  default: FoundationBridge.coding(of: Value.self)?.write(value)
  }
}

extension JSON: Encodable {
  /// For encoders other than this module's, which takes the value as it is.
  public func encode(to encoder: any Encoder) throws {
    switch self {
    case .null: try Optional<Bool>.none.encode(to: encoder)
    case .boolean(let value): try value.encode(to: encoder)
    case .integer(let value): try value.encode(to: encoder)
    case .number(let value): try value.encode(to: encoder)
    case .string(let value): try value.encode(to: encoder)
    case .array(let elements): try elements.encode(to: encoder)
    case .object(let members):
      var container = encoder.container(keyedBy: PathKey.self)
      for member in members {
        try container.encode(member.value, forKey: PathKey(stringValue: member.name))
      }
    case .text(let value): try value.json.encode(to: encoder)
    }
  }
}

extension JSONText {
  /// The value with all its parts read.
  public var json: JSON {
    switch kind {
    case .object: .object(members.map { (name: $0.name, value: $0.value.json) })
    case .array: .array(elements.map(\.json))
    case .string: .string(string ?? "")
    case .number: integer.map(JSON.integer) ?? .number(number ?? 0)
    case .boolean: .boolean(boolean ?? false)
    case .null: .null
    }
  }
}
