import AloftMCP

/// Reads and rewrites messages. What isn't touched stays the text that it arrived as.
extension JSON {
  typealias Member = (name: String, value: JSON)

  var asMembers: [Member] {
    switch self {
    case .object(let members): members
    case .text(let text): text.members.map { ($0.name, .text($0.value)) }
    default: []
    }
  }

  var asElements: [JSON] {
    switch self {
    case .array(let elements): elements
    case .text(let text): text.elements.map(JSON.text)
    default: []
    }
  }

  var asString: String? {
    switch self {
    case .string(let value): value
    case .text(let text): text.string
    default: nil
    }
  }

  var asInteger: Int? {
    switch self {
    case .integer(let value): value
    case .text(let text): text.integer
    default: nil
    }
  }

  var isObject: Bool {
    switch self {
    case .object: true
    case .text(let text): text.kind == .object
    default: false
    }
  }

  var isTrue: Bool { text == "true" }

  /// An object with a member replaced in its place, added, or, for nil, removed.
  func with(_ name: String, _ value: JSON?) -> JSON {
    var members: [Member] = asMembers
    let place: Int = members.firstIndex { $0.name == name } ?? members.count
    members.removeAll { $0.name == name }
    if let value { members.insert((name, value), at: place) }
    return .object(members)
  }

  /// Changes a member, if it is there.
  func editing(_ name: String, _ change: (JSON) -> JSON) -> JSON {
    self[name].map { with(name, change($0)) } ?? self
  }

  /// Changes a member, if it is a string.
  func editingString(_ name: String, _ change: (String) -> String) -> JSON {
    self[name]?.asString.map { with(name, .string(change($0))) } ?? self
  }

  func withMeta(_ name: String, _ value: JSON?) -> JSON {
    let meta: JSON = (self["_meta"] ?? [:]).with(name, value)
    return with("_meta", meta.asMembers.isEmpty ? .none : meta)
  }

  static func notification(_ method: String, _ params: JSON? = nil) -> JSON {
    Request.json(id: nil, method, params)
  }
}
