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
  /// Nil if the entry is invalid.
  private let definition: ServerDefinition?
  private(set) var filters: [ServerEntry.Filter] = []
  /// Why the server is withheld; nil if it can be served.
  private(set) var fault: String?
  /// The paths of the members that leave the server out.
  private(set) var exclusions: [String] = []

  init(of server: ServerEntry, definedAs definition: ServerDefinition?, in file: JSONText) {
    self.server = server
    self.definition = definition
    visitMembers(of: file, at: [])
  }

  /// Whether it is one of the lists by which Gemini CLI and Claude Code turn entries off.
  private static func isServerList(_ key: String, _ value: JSONText) -> Bool {
    serverLists.contains(key) && value.kind == .array
      && value.elements.allSatisfy { $0.kind == .string }
  }

  /// Whether it is a client's list that is always applied, even if it names nothing that is here.
  static func isKnownList(_ path: String, _ value: JSONText) -> Bool {
    let names: [String] = ["allowedMcpServers", "deniedMcpServers", "permissions.deny"]
    return isServerList(path, value)
      || value.kind == .array && (names.contains(path) || ServerEntry.Filter.isDenial(path) == true)
  }

  private mutating func visitMembers(of object: JSONText, at path: [String]) {
    for (key, value) in object.members where !Self.unrelated.contains(key) {
      // An editor's own settings have such names as "files.exclude".
      let isEditors: Bool = path.isEmpty && key.contains(".") && !MemberName(key).has("mcp")
      let words: [String] = key.split(separator: ".").map(String.init)
      let listsTools: Bool =
        value.kind == .array && words.contains { ServerEntry.Filter.isDenial($0) != nil }
      if !isEditors || listsTools, !MemberName(key).isApproval { visit(value, at: path + [key]) }
    }
  }

  private mutating func visit(_ value: JSONText, at path: [String]) {
    let key: String = path.joined(separator: ".")
    let last: String = path[path.count - 1]
    let (whole, own): (MemberName, MemberName) = (.init(key), .init(last))
    let isOuter: Bool = path.count == 1 || path == ["mcp", last]
    if value.kind == .array, isForClientsOwnTool(key) { return }
    let isBare: Bool = own.isBare || ["blocked", "disabled", "disallowed"].contains(own.text)
    let isAboutTools: Bool = whole.has("tool", "permission", "polic") || isOuter && isBare
    let isAboutServers: Bool = own.has("server") || isOuter && Self.serverLists.contains(last)
    let texts: [String] = Self.texts(in: value)
    let selectsOthers: Bool =
      (own.namesTags || own.has("prompts", "resources")) && (own.denies || own.grants)
    let isReadOnly: Bool =
      ["readonly", "readonlymode"].contains(own.text) && (isOuter || isAboutTools)
      && value.kind != .null && !EntryRestrictions.isVoid(value) && !isForClientsOwnTool(key)
    if isReadOnly || selectsOthers && !texts.isEmpty {
      fault = "the file's \"\(key)\" seems to restrict it, and is unknown: remove the member"
    } else if own.grants, isAboutServers, value.kind == .array {
      if !texts.contains(where: server.isNamed) { leaveOut(by: key) }
    } else if own.denies, isAboutServers {
      refuseReferences(among: texts, of: key)
      let commands: [[String]] = value.elements.compactMap { $0["serverCommand"].map(Self.texts) }
      let hasCommand: Bool = commands.contains { !$0.isEmpty && $0 == definition?.words }
      if hasCommand || texts.contains(where: { server.isNamed(by: $0) || isAddressed(by: $0) }) {
        leaveOut(by: key)
      }
    } else if !isAboutTools || value.kind == .object && own.has("filter") && value["mode"] == nil {
      visitMembers(of: value, at: path)
    } else if Self.isAllowList(value, own, whole) {
      filters.append(.init(besideEntries: key, texts.map(allowance), isDenial: false))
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
    let isList: Bool =
      value.kind == .array || value.kind == .string && ServerEntry.Filter.isDenial(own.text) != nil
    return isList && own.grants && (!own.has("allow") || whole.has("filter", "list"))
  }

  /// Whether a member is about what the client's shell, editor or browser may be given.
  private func isForClientsOwnTool(_ key: String) -> Bool {
    let words: [String] = key.split(separator: ".").map(String.init)
    let own = MemberName(words.last ?? "")
    if own.has("tool", "server", "mcp") || words.contains(where: server.names.contains) {
      return false
    }
    return MemberName(key).has("bash", "shell", "terminal")
      || own.has("command", "director", "domain", "path")
  }

  /// Whether a pattern matches the server's URL, or its start up to a delimiter.
  private func isAddressed(by pattern: String) -> Bool {
    guard let url: String = definition?.remote?.url.text.lowercased() else { return false }
    let start: String = pattern.dropLast(pattern.hasSuffix("/") ? 1 : 0).lowercased()
    return pattern.contains(where: "./".contains)
      && ["", "/*", "?*", ":*"].contains { Policy.matches(start + $0, url + "/") }
  }

  /// An allowed tool without a client's prefix. A doubtful reading would allow too much.
  private func allowance(_ text: String) -> String {
    for name in server.names {
      if text == "mcp__\(name)" || text == "@\(name)" { return "*" }
      let prefixes: [String] = ["mcp_\(name)_", "@\(name)/", "\(name)/", "\(name):"]
      if let found = prefixes.first(where: text.hasPrefix) {
        return String(text.dropFirst(found.count))
      }
    }
    let rest = String(text.trimmingPrefix("mcp__"))
    return rest == "*" || rest.contains(MergedCall.separator) ? rest : text
  }

  private mutating func refuseReferences(among denials: [String], of key: String) {
    guard denials.contains(where: ServerEntry.Filter.hasReference) else { return }
    fault = "the file's \"\(key)\" has a ${...}, which isn't replaced there: write the name"
  }

  private mutating func leaveOut(by key: String) {
    exclusions.append(key)
    fault = "the file's \"\(key)\" leaves it out: give its entry \"disabled\": true"
  }

  private mutating func deny(_ texts: [String], by key: String) {
    var patterns: [String] = []
    for text in texts {
      // A rule about some arguments, in brackets, denies the whole tool.
      let rule = String(text.trimmingPrefix("Mcp(").prefix { $0 != "(" && $0 != ")" })
      let rest = String(rule.trimmingPrefix("mcp_").drop { $0 == "_" || $0 == "@" })
      if server.isNamed(by: rest) { leaveOut(by: key) }
      refuseReferences(among: [MergedCall.split(rest)?.server ?? ""], of: key)
      patterns += [rule, rest]
      for name in server.names where rest.hasPrefix(name + "_") {
        patterns.append(String(rest.dropFirst(name.count + 1)))
      }
    }
    patterns.removeAll { ToolPattern($0, isDenial: true).toolParts(at: server).isEmpty }
    refuseReferences(among: patterns, of: key)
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
