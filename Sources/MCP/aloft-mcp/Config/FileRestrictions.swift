import AloftMCP

/// What the members beside the entries take away from one server.
struct FileRestrictions {
  /// The lists of Claude Code and Gemini CLI. Their rules may be about a client's own tools, too.
  private enum List {
    case allowedServers, deniedServers, allowedTools, deniedTools

    /// Nil for any other member, and for a list in a form that can't be read.
    init?(_ member: UnknownMembers.Member) {
      let name = String(member.name.trimmingPrefix("mcp."))
      switch member.name {
      case "allowedMcpServers", "allowMCPServers", "mcp.allowed": self = .allowedServers
      case "deniedMcpServers", "disabledMcpServers", "disabledMcpjsonServers", "excludeMCPServers",
        "mcp.excluded":
        self = .deniedServers
      // The gateway can't ask a user, so a tool that needs approval is off.
      case "permissions.deny", "permissions.ask", "tools.exclude": self = .deniedTools
      default:
        // Beside the entries these two are approvals, or the names of a client's own tools.
        guard let isDenial = ServerEntry.Filter.isDenial(name),
          !["allowedtools", "tools"].contains(MemberName.plain(name))
        else { return nil }
        self = isDenial ? .deniedTools : .allowedTools
      }
      let selectors: [String] = ["serverCommand", "serverName", "serverUrl"]
      let takesObjects: Bool = self == .allowedServers || self == .deniedServers
      let isReadable: Bool = member.value.elements.allSatisfy { element in
        element.kind == .string
          || takesObjects && element.kind == .object
            && element.members.allSatisfy { selectors.contains($0.name) }
      }
      guard [.string, .array, .null].contains(member.value.kind), isReadable else { return nil }
    }
  }

  private let server: ServerEntry
  /// Nil if the entry is invalid.
  private let definition: ServerDefinition?
  private(set) var filters: [ServerEntry.Filter] = []
  /// Why the server is withheld; nil if it can be served.
  private(set) var fault: String?

  /// - Parameter members: those beside the entries that aren't harmless.
  init(
    of server: ServerEntry, definedAs definition: ServerDefinition?,
    by members: [UnknownMembers.Member]
  ) {
    self.server = server
    self.definition = definition
    var unknown: [String] = []
    for member in members {
      if let list = List(member) { apply(member, as: list) } else { unknown.append(member.name) }
    }
    guard !unknown.isEmpty else { return }
    fault =
      "the gateway can't apply the file's \(UnknownMembers.listed(unknown)), which may restrict "
      + "it: correct or remove the member, or give the gateway a file with the servers alone"
  }

  private mutating func apply(_ member: UnknownMembers.Member, as list: List) {
    guard member.value.kind != .null else { return }
    let (key, texts): (String, [String]) = (member.name, Self.texts(in: member.value))
    switch list {
    case .allowedServers: if !texts.contains(where: server.isNamed) { leaveOut(by: key) }
    case .deniedServers:
      refuseReferences(among: texts, of: key)
      let commands: [[String]] = member.value.elements.compactMap {
        $0["serverCommand"].map(Self.texts)
      }
      let hasCommand: Bool = commands.contains { !$0.isEmpty && $0 == definition?.words }
      if hasCommand || texts.contains(where: { server.isNamed(by: $0) || isAddressed(by: $0) }) {
        leaveOut(by: key)
      }
    case .allowedTools:
      filters.append(.init(besideEntries: key, texts.map(allowance), isDenial: false))
    case .deniedTools: deny(texts, by: key)
    }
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

  /// The strings at any depth.
  private static func texts(in value: JSONText) -> [String] {
    value.string.map { [$0] } ?? (value.elements + value.members.map(\.value)).flatMap(texts)
  }
}
