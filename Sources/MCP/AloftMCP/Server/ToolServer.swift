internal import Synchronization

/// A server of the Model Context Protocol: tools, resources and prompts for agents.
///
/// ```swift
/// struct Sum: ToolArguments {
///   @ToolArgument("The numbers to add") var numbers: [Double]
/// }
///
/// let server = ToolServer("calculator", version: "1.0")
/// server.addTool("add", "Adds numbers.") { (sum: Sum, _) in sum.numbers.reduce(0, +) }
/// await server.serveStandardStreams()
/// ```
///
/// It speaks the revisions 2024-11-05 to 2025-11-25, with a handshake, and 2026-07-28, without one;
/// each client chooses. Tools, resources and prompts can be added and removed at any time, from any
/// thread, and clients that listen are told.
public final class ToolServer: Sendable {
  struct Lists {
    private(set) var tools = OfferList<Tool>()
    private(set) var toolCache = ToolCache()
    var resources = OfferList<Resource>()
    /// The URIs of those that not all callers may use, by their ``ResourceAddress/path``.
    var restricted: [String: Set<String>] = [:]
    var templates = OfferList<ResourceTemplate>()
    var prompts = OfferList<Prompt>()
    var moreResources: (@Sendable (String?, ToolCall) async throws -> ResourcePage)?

    mutating func put(_ tool: Tool) {
      tools.put(tool)
      toolCache.put(tool)
    }

    mutating func removeTool(_ name: String) {
      if let tool: Tool = tools[name] { toolCache.remove(tool) }
      tools.remove(name)
    }
  }

  /// The lists whose changes clients can ask for.
  package enum List: String, CaseIterable {
    case tools, resources, prompts

    var method: String { "notifications/\(rawValue)/list_changed" }

    /// What clients with a handshake are told: the same bytes for all, however many there are.
    package var signal: ToolMessage {
      switch self {
      case .tools: Self.toolsSignal
      case .resources: Self.resourcesSignal
      case .prompts: Self.promptsSignal
      }
    }

    private static let toolsSignal = signal(of: .tools)
    private static let resourcesSignal = signal(of: .resources)
    private static let promptsSignal = signal(of: .prompts)

    private static func signal(of list: List) -> ToolMessage {
      let message: JSON = ["jsonrpc": "2.0", "method": list.method.json]
      return ToolMessage(.signal, message.bytes, for: nil)
    }
  }

  let name: String
  let version: String
  let instructions: String?
  package var stateKey: [UInt8]? {
    get { key.withLock { $0 } }
    set { key.withLock { $0 = newValue } }
  }
  private let key: Mutex<[UInt8]?>
  /// What says in the answers to modern clients which server it is.
  let meta: JSON
  let lists = ReadMostly(Lists())
  let hooks: Hooks = Hooks()
  let watchdog = LoopWatchdog()
  let audience = Audience()
  /// Whether any tool ever had some, for a quick look at each request.
  let hasMirroredArguments = Atomic(false)
  /// Grows after that or the keeper has changed, which endpoints are made of.
  let endpointVersion: Atomic<Int> = Atomic(0)
  /// Of clients over HTTP.
  let sessions = SessionTable()
  let tasks = TaskTable()
  /// Calls under way by their principal.
  let callCounts = Shards<[String: Int]>([:])
  /// Keeps tasks and sessions on a cluster, if there is one.
  let keeper = ReadMostly((any TaskKeeper & CallKeeper)?.none)

  /// The public initializer is in the module AloftMCP.
  package init(
    named name: String, version: String, instructions: String? = nil, stateKey: [UInt8]? = nil
  ) {
    self.name = name
    self.version = version
    self.instructions = instructions
    key = Mutex(stateKey)
    let info: JSON = ["name": name.json, "version": version.json]
    meta = JSON.object([(name: Request.prefix + "serverInfo", value: info)]).written
  }

  /// Adds a tool, or puts it in the place of one of the same name.
  ///
  /// - Parameters:
  ///   - name: 1 to 128 letters, digits and `_`, `-`, `.`.
  ///   - about: what the tool does and when to use it: the model chooses by this text.
  ///   - hints: what the tool may do, for clients that ask their user before a call.
  ///   - run: the tool. It is given arguments that fit their schema. What it returns is sent as
  ///     text (a `String`) or as structured content; an error that it throws fails the call. The
  ///     model gets the message of a `LocalizedError`, and of other errors the type's name. It runs
  ///     in a task, which is cancelled when the client cancels the call.
  public func addTool<Arguments: ToolArguments, Result: Encodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> Result
  ) {
    add(name, about, hints, nil, run) { try ToolResult.of($0) }
  }

  /// Adds a tool that makes its result by itself: with pictures, resources or several parts.
  public func addTool<Arguments: ToolArguments>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> ToolResult
  ) {
    add(name, about, hints, nil, run) { $0 }
  }

  /// Adds a tool whose calls may last: for clients that know tasks (an extension of revision
  /// 2026-07-28) a call goes on without them, and they ask for its result when they like.
  ///
  /// What the tool reports by ``ToolCall/report(_:of:_:)`` is the task's message, and its questions
  /// wait for a client that asks. Tasks end with the process, unless it has joined a cluster.
  public func addTool<Arguments: ToolArguments, Result: Encodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(), task: TaskOptions,
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> Result
  ) {
    add(name, about, hints, task, run) { try ToolResult.of($0) }
  }

  /// Adds a tool whose calls may last, and that makes its result by itself.
  public func addTool<Arguments: ToolArguments>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(), task: TaskOptions,
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> ToolResult
  ) {
    add(name, about, hints, task, run) { $0 }
  }

  private func add<Arguments: ToolArguments, Value>(
    _ name: String, _ about: String, _ hints: ToolHints, _ task: TaskOptions?,
    _ run: @escaping @Sendable (Arguments, ToolCall) async throws -> Value,
    result: @escaping @Sendable (Value) throws -> ToolResult
  ) {
    let reader = ArgumentsReader(declared: Arguments.self)
    add(name, about, hints, task, ToolOptions(), reader, run, result: result)
  }

  package static let toolNames = "a tool's name has 1 to 128 letters, digits, '_', '-' and '.'"

  package static func isToolName(_ name: String) -> Bool {
    (1...128).contains(name.utf8.count) && name.utf8.allSatisfy(Tool.isNamed)
  }

  /// Removes a tool. Calls under way go on.
  public func removeTool(_ name: String) {
    change(.tools) { $0.removeTool(name) }
  }

  /// The tool that a request calls.
  func tool(for request: Request) -> Tool? {
    guard let name: JSONText = request.name else { return nil }
    if let tool: Tool = lists.read({ $0.toolCache[name] }) { return tool }
    return name.string.flatMap { name in lists.read { $0.tools[name] } }
  }

  /// Whether there is a tool of this name.
  public func hasTool(_ name: String) -> Bool {
    lists.read { $0.tools[name] != nil }
  }

  /// Adds a resource at a fixed address.
  ///
  /// - Parameters:
  ///   - uri: its address, as `file:///etc/hosts` or `orders://today`.
  ///   - type: its MIME type, where it is known.
  ///   - read: reads it; called each time that a client asks.
  public func addResource(
    _ uri: String, name: String, _ about: String? = nil, type: String? = nil,
    read: @escaping @Sendable () async throws -> ResourceContents
  ) {
    addResource(uri, name: name, about, type: type) { _ in try await read() }
  }

  /// Removes a resource.
  public func removeResource(_ uri: String) {
    let path: String = ResourceAddress(uri).path
    change(.resources) { lists in
      lists.resources.remove(uri)
      lists.restricted[path]?.remove(uri)
      if lists.restricted[path]?.isEmpty == true { lists.restricted[path] = nil }
    }
  }

  /// Whether there is a resource at this address, or a template of this text.
  public func hasResource(_ uri: String) -> Bool {
    lists.read { lists in
      lists.resources[uri] != nil || lists.templates[uri] != nil
    }
  }

  /// Adds resources whose addresses follow a template, as `orders://{customer}/{year}` (RFC 6570).
  /// `read` gets the address and the values of its variables, without percent encoding. An address
  /// names no resource if a value has the path segment `..` or a NUL.
  public func addResources(
    _ template: String, name: String, _ about: String? = nil, type: String? = nil,
    read: @escaping @Sendable (String, [String: String]) async throws -> ResourceContents
  ) {
    addResources(template, name: name, about, type: type) { uri, values, _ in
      try await read(uri, values)
    }
  }

  /// Removes the resources of a template.
  public func removeResources(_ template: String) {
    change(.resources) { $0.templates.remove(template) }
  }

  /// Adds a prompt, which users choose in their client. `make` returns the messages that begin the
  /// conversation.
  public func addPrompt<Arguments: ToolArguments>(
    _ name: String, _ about: String,
    make: @escaping @Sendable (Arguments) async throws -> [PromptMessage]
  ) {
    addPrompt(name, about) { (arguments: Arguments, _) in try await make(arguments) }
  }

  /// Adds a prompt that has options, needs the call, or whose arguments are any `Decodable` type.
  public func addPrompt<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, options: ListingOptions = ListingOptions(),
    make: @escaping @Sendable (Arguments, ToolCall) async throws -> [PromptMessage]
  ) {
    let prompt = Prompt(name, about, options, ArgumentsReader<Arguments>(), make)
    change(.prompts) { $0.prompts.put(prompt) }
  }

  /// Adds a prompt whose arguments are no type's. `make` gets them as they were sent.
  package func addPrompt(
    _ name: String, _ about: String, arguments: ArgumentList,
    make: @escaping @Sendable (JSONText, ToolCall) async throws -> [PromptMessage]
  ) {
    let reader = ArgumentsReader(arguments.schema) { given throws(ArgumentError) in
      try arguments.check(given)
    }
    let prompt = Prompt(name, about, ListingOptions(), reader, make)
    change(.prompts) { $0.prompts.put(prompt) }
  }

  /// Whether there is a prompt of this name.
  public func hasPrompt(_ name: String) -> Bool {
    lists.read { $0.prompts[name] != nil }
  }

  /// Removes a prompt.
  public func removePrompt(_ name: String) {
    change(.prompts) { $0.prompts.remove(name) }
  }

  func change(_ list: List, _ body: (inout Lists) -> Void) {
    lists.change(body)
    audience.tell(.list(list))
  }
}

/// What a tool may do. Clients use it to decide whether to ask their user first.
public struct ToolHints: Sendable {
  /// It changes nothing.
  public var readOnly: Bool?
  /// It may delete or overwrite.
  public var destructive: Bool?
  /// A second call with the same arguments changes nothing more.
  public var idempotent: Bool?
  /// It deals with the world outside, as a search on the web does.
  public var openWorld: Bool?

  /// Hints; what is nil is not said.
  public init(
    readOnly: Bool? = nil, destructive: Bool? = nil, idempotent: Bool? = nil,
    openWorld: Bool? = nil
  ) {
    self.readOnly = readOnly
    self.destructive = destructive
    self.idempotent = idempotent
    self.openWorld = openWorld
  }

  var json: JSON? {
    let all = JSON.members(
      ("readOnlyHint", readOnly.map(JSON.boolean)),
      ("destructiveHint", destructive.map(JSON.boolean)),
      ("idempotentHint", idempotent.map(JSON.boolean)),
      ("openWorldHint", openWorld.map(JSON.boolean)))
    if case .object(let members) = all, members.isEmpty { return nil }
    return all
  }
}
