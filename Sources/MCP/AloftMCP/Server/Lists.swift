internal import Synchronization

extension ToolServer {
  /// Items in one answer to a request for a list.
  static let pageSize = 500

  var info: JSON { ["name": name.json, "version": version.json] }

  var capabilities: JSON {
    [
      "tools": ["listChanged": true], "resources": ["listChanged": true, "subscribe": true],
      "prompts": ["listChanged": true], "completions": [:], "logging": [:],
    ]
  }

  /// With the extensions that clients without a handshake may know.
  var modernCapabilities: JSON {
    guard lists.read({ $0.tools.items.contains { $0.task != nil } }) else {
      return capabilities
    }
    return capabilities.adding([(name: "extensions", value: [Request.tasks: [:]])])
  }

  /// The answer to a request for a list; nil: it is none.
  func list(_ request: Request, for caller: Caller?) throws(ProtocolError) -> JSON? {
    // One that is no text is no cursor.
    let cursor = request.params?["cursor"].flatMap { $0.kind == .null ? nil : $0.string ?? "" }
    // Not under the lock: the program decides what a caller sees.
    let lists: Lists = lists.read { $0 }
    let (name, page): (String, (items: [JSON], next: String?)?) =
      switch request.method {
      case "tools/list": ("tools", lists.tools.page(from: cursor, for: caller))
      case "resources/list": ("resources", lists.resources.page(from: cursor, for: caller))
      case "resources/templates/list":
        ("resourceTemplates", lists.templates.page(from: cursor, for: caller))
      case "prompts/list": ("prompts", lists.prompts.page(from: cursor, for: caller))
      default: ("", nil)
      }
    if name.isEmpty { return nil }
    guard let page else {
      throw .invalidParams("'cursor' must be one that an earlier answer gave")
    }
    return request.page(name, page.items, page.next)
  }
}

extension Request {
  /// A result with a list, which nobody is to cache.
  func page(_ name: String, _ items: [JSON], _ next: String? = nil) -> JSON {
    .members(
      (name, .array(items)), ("nextCursor", next?.json),
      ("ttlMs", isModern ? 0 : nil), ("cacheScope", isModern ? "private" : nil))
  }
}

extension ToolClient {
  /// Answers with what the program's code returns.
  /// - Parameter failure: stands before the text of an error.
  func serve(
    _ request: Request, _ failure: String,
    _ body: @escaping @Sendable (ToolCall) async throws -> JSON
  ) throws(ProtocolError) {
    let call = ToolCall(client: self, request: request)
    try run(request) { [hooks = server.hooks] in
      do { return .success(.init(result: try await body(call))) } catch {
        hooks.report(error, of: call)
        switch error {
        case is ArgumentError: return .failure(.invalidParams("\(error)"))
        case is ResourceNotFound: return .failure(.noResource(call.name, request))
        case let error as ProtocolError: return .failure(error)
        default:
          if let question = call.question { return .success(question) }
          return .failure(.init(code: -32603, message: "\(failure): \(call.failureText(error))"))
        }
      }
    }
  }

  func read(_ request: Request) throws(ProtocolError) {
    let uri = try request.string("uri")
    guard let resource = server.resource(at: uri) else { throw .noResource(uri, request) }
    try checkAccess(to: resource.options, of: request, unknown: .noResource(uri, request))
    try serve(request, "'\(uri)' can't be read") { call in
      request.page("contents", [try await resource.read(call).json])
    }
  }

  func prompt(_ request: Request) throws(ProtocolError) {
    let name = try request.string("name")
    guard let prompt = server.lists.read({ $0.prompts[name] }) else { throw .noPrompt(name) }
    try checkAccess(to: prompt.options, of: request, unknown: .noPrompt(name))
    try serve(request, "prompt '\(name)' failed") { call in
      let messages = try await prompt.make(request.arguments, call)
      return ["description": prompt.about.json, "messages": .array(messages.map(\.json))]
    }
  }

  /// Values of an argument that begin as the user has typed: those of enumerations, or the
  /// program's own.
  func complete(_ request: Request) throws(ProtocolError) {
    guard let argument = request.params?["argument"], let name = argument["name"]?.string,
      let typed = argument["value"]?.string, let reference = request.params?["ref"]
    else { throw .invalidParams("'ref' and 'argument' with 'name' and 'value' are expected") }
    let options: ListingOptions?
    if reference["type"]?.string == "ref/prompt" {
      let wanted = reference["name"]?.string ?? ""
      guard let prompt = server.lists.read({ $0.prompts[wanted] }),
        prompt.options.admits(caller(of: request))
      else { throw .noPrompt(wanted) }
      if let choices = prompt.schema["properties"]?[name]?["enum"]?.elements {
        let values: [String] = choices.map { $0.string ?? $0.text }.filter { $0.hasPrefix(typed) }
        return answer(request, Self.completion(values))
      }
      options = prompt.options
    } else {
      options = server.lists.read { $0.templates[reference["uri"]?.string ?? ""] }?.options
    }
    guard let options, options.admits(caller(of: request)), let complete = options.complete
    else {
      return answer(request, Self.completion([]))
    }
    try serve(request, "'\(name)' can't be completed") { call in
      Self.completion(try await complete(name, typed, call))
    }
  }

  private static func completion(_ values: [String]) -> JSON {
    let shown = values.prefix(100).map(JSON.string)
    return [
      "completion": [
        "values": .array(shown), "total": .integer(values.count),
        "hasMore": .boolean(values.count > shown.count),
      ]
    ]
  }
}
