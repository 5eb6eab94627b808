import AloftMCP

/// What the members beside the entries take away from one server.
///
/// They share the file with all other settings of a client, including the rules for its own tools.
/// So lists of tools are applied, and a server is withheld only for what may concern it otherwise.
struct FileRestrictions {
  /// Claude Code's settings for other folders and its approvals, VS Code's rules for entries with
  /// `sandboxEnabled`, and lists of entries.
  private static let unrelated: Set<String> = [
    "enabledMcpjsonServers", "env", "hooks", "inputs", "mcpServers", "projects", "sandbox",
    "servers",
  ]
  private static let serverLists: Set<String> = [
    "allowMCPServers", "allowed", "disabledMcpServers", "disabledMcpjsonServers",
    "excludeMCPServers", "excluded",
  ]

  private let server: ServerEntry
  private(set) var filters: [ServerEntry.Filter] = []
  /// Why the server is withheld; nil if it can be served.
  private(set) var fault: String?

  init(of server: ServerEntry, in file: JSONText) {
    self.server = server
    visitMembers(of: file, at: [])
  }

  /// Whether it is one of the lists by which Gemini CLI and Claude Code turn entries off.
  static func isServerList(_ key: String, _ value: JSONText) -> Bool {
    serverLists.contains(key) && value.kind == .array
      && value.elements.allSatisfy { $0.kind == .string }
  }

  private mutating func visitMembers(of object: JSONText, at path: [String]) {
    for (key, value) in object.members where !Self.unrelated.contains(key) {
      // An editor's own settings have such names as "files.exclude".
      let isEditors: Bool = path.isEmpty && key.contains(".") && !MemberName(key).has("mcp")
      if !isEditors, !MemberName(key).isApproval { visit(value, at: path + [key]) }
    }
  }

  private mutating func visit(_ value: JSONText, at path: [String]) {
    let key: String = path.joined(separator: ".")
    let last: String = path[path.count - 1]
    let (whole, own): (MemberName, MemberName) = (.init(key), .init(last))
    let isOuter: Bool = path.count == 1 || path == ["mcp", last]
    let isAboutTools: Bool = whole.has("tool", "permission", "polic") || isOuter && own.isBare
    let isAboutServers: Bool = own.has("server") || isOuter && Self.serverLists.contains(last)
    let texts: [String] = Self.texts(in: value)
    if own.namesTags || own.has("prompts", "resources"), own.denies || own.grants, !texts.isEmpty {
      fault = "the file's \"\(key)\" seems to restrict it, and is unknown: remove the member"
    } else if own.grants, isAboutServers, value.kind == .array {
      if !texts.contains(where: server.isNamed) { leaveOut(by: key) }
    } else if own.denies, isAboutServers {
      if texts.contains(where: server.isNamed) { leaveOut(by: key) }
    } else if !isAboutTools || value.kind == .object && own.has("filter") && value["mode"] == nil {
      visitMembers(of: value, at: path)
    } else if Self.isAllowList(value, own, whole) {
      filters.append(.init(besideEntries: key, texts, isDenial: false))
    } else if own.denies {
      deny(texts, by: key)
    } else if EntryRestrictions.isOff(value) || value["enabled"]?.boolean == false {
      deny([last], by: key)
    } else {
      visitMembers(of: value, at: path)
    }
  }

  /// Beside the entries, `allow` alone only spares a user the client's questions.
  private static func isAllowList(_ value: JSONText, _ own: MemberName, _ whole: MemberName) -> Bool
  {
    if own.has("filter"), let mode = value["mode"]?.string { return MemberName(mode).grants }
    return value.kind == .array && own.grants && (!own.has("allow") || whole.has("filter", "list"))
  }

  private mutating func leaveOut(by key: String) {
    fault = "the file's \"\(key)\" leaves it out: give its entry \"disabled\": true"
  }

  private mutating func deny(_ texts: [String], by key: String) {
    var patterns: [String] = []
    for text in texts {
      // A rule about some arguments, in brackets, denies the whole tool.
      let rule = String(text.trimmingPrefix("Mcp(").prefix { $0 != "(" && $0 != ")" })
      let rest = String(rule.trimmingPrefix("mcp_").drop { $0 == "_" || $0 == "@" })
      if server.isNamed(by: rest) { leaveOut(by: key) }
      patterns += [rule, rest]
      for name in server.names where rest.hasPrefix(name + "_") {
        patterns.append(String(rest.dropFirst(name.count + 1)))
      }
    }
    patterns.removeAll { ToolPattern($0, isDenial: true).toolParts(at: server).isEmpty }
    if !patterns.isEmpty { filters.append(.init(besideEntries: key, patterns, isDenial: true)) }
  }

  /// The strings at any depth, and the names of members that are `true`.
  private static func texts(in value: JSONText) -> [String] {
    if let text: String = value.string { return [text] }
    return value.elements.flatMap(texts)
      + value.members.filter { $0.name != "mode" }.flatMap {
        $0.value.boolean == true ? [$0.name] : texts(in: $0.value)
      }
  }
}
