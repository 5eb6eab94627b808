import ArgumentParser

/// What `--explain` prints: for each tool whether a principal may call it, and by which rule.
struct PolicyExplanation: Sendable {
  private let files: Configuration
  private let principal: String
  private let entries: [Policy.Entry]

  init(_ name: String, memberships: [String], _ files: Configuration) throws {
    let isOfJWT: Bool = files.sources.jwt != nil && name.hasPrefix(JWTPrincipals.prefix)
    let isOpen: Bool = files.sources.jwt == nil && files.sources.tokens == nil
    guard isOfJWT || isOpen || files.tokens.values.contains(name) else {
      throw ValidationError(
        "--explain: no token is for '\(name)': give a name of --token-file, or jwt:NAME with --jwks"
      )
    }
    guard memberships.isEmpty || isOfJWT, memberships.allSatisfy(Memberships.isEntry) else {
      throw ValidationError("--member-of must be group:NAME or role:NAME, and is for a jwt:NAME")
    }
    self.files = files
    principal = Memberships.principal(
      isOfJWT ? JWTPrincipals.canonical(name) : name, holding: memberships,
      among: files.policy?.groupEntries ?? [])
    entries = files.policy?.entries(of: principal) ?? []
  }

  /// On the loop, when the servers have been probed. The verdicts are those that calls get.
  func lines(_ gateway: Gateway) -> [String] {
    let rules: Policy.Rules? = gateway.team.rules(of: principal)
    let names: String = entries.map { "'\($0.name)'" }.joined(separator: ", ")
    var lines: [String] = [
      "entries: \(names.isEmpty ? "none" : names)", "rate: \(rules?.rate?.text ?? "unlimited")",
      "admin: \(rules?.isAdmin == true ? "yes" : "no")",
    ]
    for server in gateway.sortedServers {
      let entry: ServerEntry = gateway.team.entry(of: server.name)
      if server.profile == nil { lines.append("unknown \(server.name): \(server.problem ?? "")") }
      for tool in server.catalog.tools.keys.sorted() {
        let isAllowed: Bool =
          gateway.team.allows(server: server.name, for: principal) && entry.offers(tool: tool)
          && rules?.allows(tool: tool, of: entry) != false
        let name: String =
          gateway.options.isMerged ? entry.name + MergedCall.separator + tool : tool
        lines.append("\(isAllowed ? "allowed" : "denied ") \(name): \(reason(tool, entry))")
      }
    }
    return lines + gateway.refused.map { "unknown \($0.name): not served: \($0.reason)" }
  }

  private func reason(_ tool: String, _ server: ServerEntry) -> String {
    func match(in patterns: [String], isDenial: Bool) -> String? {
      patterns.first { ToolPattern($0, isDenial: isDenial).matches(tool, of: server) }
    }
    if let filter = server.filter(excluding: tool) {
      return "\"\(filter.key)\" of the server '\(server.title ?? server.name)'"
    }
    guard files.policy != nil else { return "there is no --policy" }
    guard !entries.isEmpty else { return "the policy has no entry for this principal" }
    for (name, rules) in entries {
      if let text = match(in: rules.deny, isDenial: true) {
        return "'\(text)' in \"deny\" of '\(source(of: .deny, in: name))'"
      }
    }
    let hasGrant: Bool = entries.contains(where: \.rules.isGrant)
    var misses: [String] = []
    for (name, rules) in entries where hasGrant ? rules.isGrant : !Memberships.isEntry(name) {
      let hasServer: Bool = rules.allows(server: server)
      if hasServer, let text = match(in: rules.allow, isDenial: false) {
        if text == "*" { return "'\(name)' allows all tools" }
        return "'\(text)' in \"allow\" of '\(source(of: .allow, in: name))'"
      }
      let rule: Policy.Rule = hasServer ? .allow : .servers
      misses.append("\"\(rule)\" of '\(source(of: rule, in: name))'")
    }
    return "not in \(misses.joined(separator: " or "))"
  }

  /// The entry itself, or the wildcard from which it has taken a rule.
  private func source(of rule: Policy.Rule, in name: String) -> String {
    guard let policy = files.policy else { return name }
    let wider: [String] =
      Memberships.isEntry(name)
      ? policy.replacedEntries(of: name)
      : policy.matchingEntries(of: Memberships.name(of: principal))
    return ([name] + wider).first { policy.principals[$0]?.named.contains(rule) == true } ?? name
  }
}
