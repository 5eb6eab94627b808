internal import AloftAtomics
public import AloftMCPCore
internal import FoundationEssentials
internal import Synchronization

/// A client in the server's own process, for tests. It exchanges real messages (revision
/// 2025-11-25), so argument checks, scopes and middleware all take part.
///
/// ```swift
/// let client = InMemoryClient(of: server)
/// let result = try await client.call("find_orders", ["customer": "Ada"])
/// #expect(result.text == "a lamp")
/// ```
public final class InMemoryClient: Sendable {
  /// Plays the user: gets a question, and returns the form's values, or nil to decline.
  public typealias User = @Sendable (_ question: String) async -> JSON?

  /// What the server has sent.
  private final class Inbox: Sendable {
    struct State {
      var lastID: Int = 0
      var waiting: [Int: AsyncStream<JSONText>.Continuation] = [:]
      var notifications: [JSONText] = []
      weak var connection: ToolConnection?
    }

    let state: Mutex<State> = Mutex(State())

    func take(_ message: JSONText, _ user: User?) {
      guard let id = message["id"] else { return state.withLock { $0.notifications += [message] } }
      guard message["method"] != nil else {
        state.withLock { $0.waiting[id.integer ?? 0] }?.yield(message)
        return
      }
      Task {
        var result: JSON = ["action": "decline"]
        if let values = await user?(message["params"]?["message"]?.string ?? ""),
          values.text != "null"
        {
          result = ["action": "accept", "content": values]
        }
        let response: JSON = ["jsonrpc": "2.0", "id": .text(id), "result": result]
        state.withLock { $0.connection }?.receive(response.bytes)
      }
    }
  }

  private let inbox: Inbox = Inbox()
  private let connection: ToolConnection
  private let timeout: Duration

  /// Connects to a server.
  /// - Parameters:
  ///   - server: what answers.
  ///   - caller: principal and scopes; nil restricts nothing, as over stdio.
  ///   - timeout: for each request.
  ///   - user: answers questions; without one the client can't be asked.
  public init(
    of server: ToolServer, as caller: ToolServer.Caller? = nil, timeout: Duration = .seconds(60),
    user: User? = nil
  ) {
    self.timeout = min(timeout, .seconds(Int32.max))
    connection = ToolConnection(to: server, as: caller, isTrusted: true) { [inbox] bytes in
      if let message = try? JSONScanner.check(bytes) { inbox.take(message, user) }
    }
    inbox.state.withLock { $0.connection = connection }
    let handshake: JSON = [
      "protocolVersion": "2025-11-25", "capabilities": user == nil ? [:] : ["elicitation": [:]],
      "clientInfo": ["name": "InMemoryClient", "version": "1"],
    ]
    connection.receive(Request.json(id: 0, "initialize", handshake).bytes)
    connection.receive(Request.json(id: .none, "notifications/initialized", .none).bytes)
  }

  /// All notifications so far, whole and in order: progress, log messages, changes.
  public var notifications: [JSONText] { inbox.state.withLock { $0.notifications } }

  /// Sends any request, as "tools/list", and returns its result.
  /// - Throws: `ProtocolError` if that is the response, or with code -32001 after the timeout;
  ///   `CancellationError`. The last two cancel the request.
  public func request(_ method: String, _ params: JSON = [:]) async throws -> JSONText {
    let (responses, waiter) = AsyncStream.makeStream(of: JSONText.self)
    let id: Int = inbox.state.withLock { state in
      state.lastID += 1
      state.waiting[state.lastID] = waiter
      return state.lastID
    }
    let timer: Task<Void, Never> = Task { [timeout] in
      try? await Alarms.sleep(for: timeout)
      waiter.finish()
    }
    defer {
      timer.cancel()
      inbox.state.withLock { $0.waiting[id] = nil }
    }
    let message: [UInt8] = Request.json(id: .integer(id), method, params).bytes
    // The response to a message that can't be read would have no id.
    _ = try IncomingMessage(message)
    connection.receive(message)
    for await response in responses {
      if let result = response["result"] { return result }
      let error: JSONText? = response["error"]
      throw ProtocolError(
        code: error?["code"]?.integer ?? 0, message: error?["message"]?.string ?? "",
        data: error?["data"].map(JSON.text))
    }
    connection.receive(
      Request.json(id: .none, "notifications/cancelled", ["requestId": .integer(id)]).bytes)
    try Task.checkCancellation()
    throw ProtocolError(code: -32001, message: "'\(method)' got no response within \(timeout)")
  }

  /// Calls a tool. One that fails gives a result with `isError`.
  public func call(_ tool: String, _ arguments: JSON = [:]) async throws -> ToolResult {
    let result: JSONText = try await request(
      "tools/call",
      ["name": tool.json, "arguments": arguments, "_meta": ["progressToken": tool.json]])
    var read: ToolResult = ToolResult(
      result["content"]?.elements.map(Self.content) ?? [],
      structured: result["structuredContent"].map(JSON.text),
      isError: result["isError"]?.boolean == true)
    read.meta = result["_meta"].map(JSON.text)
    return read
  }

  /// Reads a resource.
  public func read(_ uri: String) async throws -> ResourceContents {
    let result: JSONText = try await request("resources/read", ["uri": uri.json])
    return Self.resource(result["contents"]?.elements.first)
  }

  /// Gets a prompt's messages.
  public func prompt(
    _ name: String, _ arguments: [String: String] = [:]
  ) async throws -> [PromptMessage] {
    let result: JSONText = try await request(
      "prompts/get", ["name": name.json, "arguments": try JSON(arguments)])
    return (result["messages"]?.elements ?? []).map {
      PromptMessage($0["role"]?.string == "user" ? .user : .assistant, Self.content($0["content"]))
    }
  }

  private static func content(_ part: JSONText?) -> Content {
    func text(_ name: String) -> String { part?[name]?.string ?? "" }
    switch text("type") {
    case "image": return .image(bytes(text("data")), type: text("mimeType"))
    case "audio": return .audio(bytes(text("data")), type: text("mimeType"))
    case "resource": return .resource(resource(part?["resource"]))
    case "resource_link": return .link(uri: text("uri"), name: text("name"))
    default: return .text(text("text"))
    }
  }

  private static func resource(_ json: JSONText?) -> ResourceContents {
    let (uri, type): (String, String?) = (json?["uri"]?.string ?? "", json?["mimeType"]?.string)
    var contents: ResourceContents =
      json?["blob"]?.string.map { ResourceContents(uri: uri, bytes: bytes($0), type: type) }
      ?? ResourceContents(uri: uri, text: json?["text"]?.string ?? "", type: type)
    contents.meta = json?["_meta"].map(JSON.text)
    return contents
  }

  private static func bytes(_ base64: String) -> [UInt8] {
    Array(Data(base64Encoded: base64) ?? Data())
  }
}
