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
    guard lists.withLock({ $0.tools.items.contains { $0.task != nil } }) else {
      return capabilities
    }
    return capabilities.adding([(name: "extensions", value: [Request.tasks: [:]])])
  }

  /// The answer to a request for a list; nil: it is none.
  func list(_ request: Request) throws(ProtocolError) -> JSON? {
    // One that is no text is no cursor.
    let cursor = request.params?["cursor"].flatMap { $0.kind == .null ? nil : $0.string ?? "" }
    let (name, page): (String, (items: [JSON], next: String?)?) = lists.withLock { lists in
      switch request.method {
      case "tools/list": ("tools", lists.tools.page(from: cursor))
      case "resources/list": ("resources", lists.resources.page(from: cursor))
      case "resources/templates/list": ("resourceTemplates", lists.templates.page(from: cursor))
      case "prompts/list": ("prompts", lists.prompts.page(from: cursor))
      default: ("", nil)
      }
    }
    if name.isEmpty { return nil }
    guard let page else {
      throw .invalidParams("'cursor' must be one that an earlier answer gave")
    }
    return .members(
      (name, .array(page.items)), ("nextCursor", page.next?.json),
      ("ttlMs", request.isModern ? 0 : nil), ("cacheScope", request.isModern ? "private" : nil))
  }
}

extension ToolClient {
  func read(_ request: Request) throws(ProtocolError) {
    let uri = try request.string("uri")
    let (resource, templates) = server.lists.withLock { lists in
      (lists.resources[uri], lists.resources[uri] == nil ? lists.templates : nil)
    }
    let read: @Sendable () async throws -> ResourceContents
    if let resource {
      read = resource.read
    } else {
      let fitting = templates?.items.lazy.compactMap { template in
        template.pattern.match(uri).map { (template, $0) }
      }
      guard let (template, values) = fitting?.first(where: { _ in true }) else {
        // The code changed with the modern revision.
        throw .init(
          code: request.isModern ? -32602 : -32002, message: "there is no resource '\(uri)'",
          data: ["uri": uri.json])
      }
      read = { try await template.read(uri, values) }
    }
    try run(request) {
      do {
        let contents = try await read()
        return .success(
          .init(
            result: .members(
              ("contents", [contents.json]), ("ttlMs", request.isModern ? 0 : nil),
              ("cacheScope", request.isModern ? "private" : nil))))
      } catch {
        return .failure(.init(code: -32603, message: "'\(uri)' can't be read: \(error)"))
      }
    }
  }

  func prompt(_ request: Request) throws(ProtocolError) {
    let name = try request.string("name")
    guard let prompt = server.lists.withLock({ $0.prompts[name] }) else {
      throw .invalidParams("there is no prompt '\(name)'")
    }
    let call = ToolCall(client: self, request: request)
    try run(request) {
      do {
        let messages = try await prompt.make(request.arguments, call)
        return .success(
          .init(
            result: [
              "description": prompt.about.json, "messages": .array(messages.map(\.json)),
            ]))
      } catch let error as ArgumentError {
        return .failure(.invalidParams("\(error)"))
      } catch let error as ProtocolError {
        return .failure(error)
      } catch {
        if let question = call.question { return .success(question) }
        return .failure(.init(code: -32603, message: "prompt '\(name)' failed: \(error)"))
      }
    }
  }

  /// Values of an argument that begin as the user has typed: those of enumerations.
  func complete(_ request: Request) throws(ProtocolError) {
    guard let argument = request.params?["argument"], let name = argument["name"]?.string,
      let typed = argument["value"]?.string, let reference = request.params?["ref"]
    else { throw .invalidParams("'ref' and 'argument' with 'name' and 'value' are expected") }
    var values: [String] = []
    if reference["type"]?.string == "ref/prompt" {
      let wanted = reference["name"]?.string ?? ""
      guard let prompt = server.lists.withLock({ $0.prompts[wanted] }) else {
        throw .invalidParams("there is no prompt '\(wanted)'")
      }
      let found = prompt.arguments.first { $0.name == name }?.argument.schema
      values = found?.choices.filter { $0.hasPrefix(typed) } ?? []
    }
    let shown = values.prefix(100).map(JSON.string)
    answer(
      request,
      [
        "completion": [
          "values": .array(shown), "total": .integer(values.count),
          "hasMore": .boolean(values.count > shown.count),
        ]
      ])
  }
}

extension JSON {
  /// The values of an enumeration's schema.
  fileprivate var choices: [String] {
    guard case .object(let members) = self,
      case .array(let all)? = members.first(where: { $0.name == "enum" })?.value
    else { return [] }
    return all.compactMap { if case .string(let value) = $0 { value } else { nil } }
  }
}
