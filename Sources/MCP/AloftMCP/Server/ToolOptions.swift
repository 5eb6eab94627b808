/// An icon that clients may show for a tool, a resource or a prompt.
public struct ToolIcon: Sendable {
  let json: JSON

  /// An icon at an `https:` or `data:` address.
  /// - Parameters:
  ///   - source: the address.
  ///   - type: its MIME type.
  ///   - sizes: as "48x48", or "any" for one that scales.
  public init(_ source: String, type: String? = nil, sizes: [String] = []) {
    json = .members(
      ("src", source.json), ("mimeType", type?.json),
      ("sizes", sizes.isEmpty ? .none : .array(sizes.map(JSON.string))))
  }
}

/// How a tool is listed, who may call it, and how strictly its arguments are read.
public struct ToolOptions: Sendable {
  /// A name for people.
  public var title: String?
  /// What clients may show beside the title.
  public var icons: [ToolIcon]
  /// An object that is listed as `_meta`, as `["ui": ["resourceUri": "ui://orders"]]`.
  public var meta: JSON?
  /// The JSON Schema of the result, as `.schema(of: Invoice.self)`. Clients check results against
  /// it. A value that is no object is sent, and described, as the member `result` of one.
  public var outputSchema: JSON?
  /// Scopes that a caller's token must all have: see ``ToolServer/Caller``.
  public var scopes: Set<String>
  /// Drops arguments that the tool doesn't have, and `""` for one that can't be an empty string, as
  /// some hosts send them. Otherwise the call is refused, so that a model learns of a wrong name.
  public var ignoresUnknownArguments: Bool
  /// Whether the tool exists for a caller. Must not block.
  public var isVisible: (@Sendable (ToolServer.Caller) -> Bool)?
  /// Runs before a call becomes a task, to ask by ``ToolCall/request(_:)``. The tool finds the
  /// responses in ``ToolCall/answers()``.
  public var beforeTask: (@Sendable (ToolCall) async throws -> Void)?

  /// Options with these values.
  public init(
    title: String? = nil, icons: [ToolIcon] = [], meta: JSON? = nil, outputSchema: JSON? = nil,
    scopes: Set<String> = [], ignoresUnknownArguments: Bool = false,
    isVisible: (@Sendable (ToolServer.Caller) -> Bool)? = nil
  ) {
    self.title = title
    self.icons = icons
    self.meta = meta
    self.outputSchema = outputSchema
    self.scopes = scopes
    self.ignoresUnknownArguments = ignoresUnknownArguments
    self.isVisible = isVisible
  }

  var listing: ListingOptions {
    ListingOptions(title: title, icons: icons, meta: meta, scopes: scopes, isVisible: isVisible)
  }

  /// Clients before 2026 take the schema of an object alone.
  var wrapsResult: Bool { outputSchema.map { $0["type"]?.text != #""object""# } ?? false }

  /// What makes a result of a tool's value.
  func resultEncoder<Value: Encodable & Sendable>() -> @Sendable (Value) throws -> ToolResult {
    guard wrapsResult else { return { try ToolResult.of($0) } }
    return { value in
      var result: ToolResult = try ToolResult.of(value)
      result.structured = ["result": try JSON(value)]
      return result
    }
  }

  var listedOutputSchema: JSON? {
    guard wrapsResult, case .object(let members)? = outputSchema?.adding([]) else {
      return outputSchema
    }
    // References begin at the root.
    return .members(
      ("type", "object"),
      ("properties", ["result": .object(members.filter { $0.name != "$defs" })]),
      ("required", ["result"]), ("$defs", outputSchema?["$defs"]))
  }
}

/// How a resource or a prompt is listed, and who may use it.
public struct ListingOptions: Sendable {
  /// Returns values for an argument or a variable of which the user has typed the beginning. Those
  /// that the user has chosen already are the call's ``ToolCall/arguments``.
  public typealias Completion =
    @Sendable (_ name: String, _ typed: String, ToolCall) async throws -> [String]

  /// A name for people.
  public var title: String?
  /// What clients may show beside the title.
  public var icons: [ToolIcon]
  /// An object that is listed as `_meta`.
  public var meta: JSON?
  /// Scopes that a caller's token must all have: see ``ToolServer/Caller``.
  public var scopes: Set<String>
  /// Whether it exists for a caller. Must not block.
  public var isVisible: (@Sendable (ToolServer.Caller) -> Bool)?
  /// Completes a template's variables, and those arguments of a prompt that are no enumerations.
  public var complete: Completion?

  /// Options with these values.
  public init(
    title: String? = nil, icons: [ToolIcon] = [], meta: JSON? = nil, scopes: Set<String> = [],
    isVisible: (@Sendable (ToolServer.Caller) -> Bool)? = nil, complete: Completion? = nil
  ) {
    self.title = title
    self.icons = icons
    self.meta = meta
    self.scopes = scopes
    self.isVisible = isVisible
    self.complete = complete
  }

  var members: [(name: String, value: JSON)] {
    var all: [(name: String, value: JSON)] = []
    if let title { all.append(("title", title.json)) }
    if !icons.isEmpty { all.append(("icons", .array(icons.map(\.json)))) }
    if let meta { all.append(("_meta", meta)) }
    return all
  }

  var isRestricted: Bool { !scopes.isEmpty || isVisible != nil }

  /// Admits only the callers that the other options admit, too.
  mutating func restrict(by other: ListingOptions) {
    scopes.formUnion(other.scopes)
    guard let theirs = other.isVisible else { return }
    isVisible = { [own = isVisible] in own?($0) != false && theirs($0) }
  }
}
