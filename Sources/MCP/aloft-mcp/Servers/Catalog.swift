import AloftMCP

/// What a server's lists have said about its tools and resources.
struct Catalog {
  struct Tool {
    let isRepeatable: Bool
    let mirrored: [MirroredArgument]
  }

  /// Further tools work all the same.
  private static let entriesMax: Int = 10_000

  private(set) var tools: [String: Tool] = [:]
  var resources = ResourceIndex()
  /// False for a remote server, where a lost call may still be running.
  var repeatsTools: Bool = true

  /// Takes the result of any list.
  mutating func learn(_ result: JSON) {
    for tool in result["tools"]?.asElements ?? [] {
      guard let name = tool["name"]?.asString, tools.count < Self.entriesMax || tools[name] != nil
      else { continue }
      let hints: JSON? = tool["annotations"]
      // Checked again, because it is read by recursion.
      let schema: JSONText? = tool["inputSchema"].flatMap { try? JSONScanner.check($0.bytes) }
      tools[name] = Tool(
        isRepeatable: ["readOnlyHint", "idempotentHint"].contains { hints?[$0]?.isTrue == true },
        mirrored: schema.map { MirroredArgument.all(in: $0) } ?? [])
    }
    for resource in result["resources"]?.asElements ?? [] {
      if let uri = resource["uri"]?.asString { resources.add(uri: uri, .listed) }
    }
    for entry in result["resourceTemplates"]?.asElements ?? [] {
      if let text = entry["uriTemplate"]?.asString { resources.add(template: text, .template) }
    }
  }

  /// Whether a request does no harm when the server gets it twice.
  func retry(_ method: String, tool: String?) -> LinkCore.Retry {
    switch method {
    case "tools/call" where !repeatsTools: .never
    case "tools/call": tool.flatMap { tools[$0] }?.isRepeatable == true ? .once : .never
    case "subscriptions/listen": .always
    case "ping", "server/discover", "resources/read", "prompts/get", "completion/complete",
      "logging/setLevel", "resources/subscribe", "resources/unsubscribe", "tasks/get":
      .once
    default: method.hasSuffix("/list") ? .once : .never
    }
  }
}
