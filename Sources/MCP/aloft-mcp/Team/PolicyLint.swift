/// Finds the rules that can match nothing, in a policy and in the entries of servers.
struct PolicyLint {
  private let files: Configuration
  private let servers: [ServerEntry]
  /// The tools that servers have listed, by server.
  private let tools: [String: [String]]
  /// The servers that are about to list theirs.
  private let starting: Set<String>
  /// Many principals have the same patterns.
  private var verdicts: [ToolPattern: String?] = [:]
  /// A sentence for each such rule that fails a check.
  private(set) var errors: [String] = []
  /// Those of them that are about the policy.
  private(set) var policyErrors: [String] = []
  /// A sentence for each rule that is harmless, or may be meant as it is.
  private(set) var warnings: [String] = []
  /// Some rule names a tool that no list has confirmed or refuted.
  private(set) var hasUncheckedTools: Bool = false

  init(_ files: Configuration, tools: [String: [String]] = [:], starting: Set<String> = []) {
    self.files = files
    self.tools = tools
    self.starting = starting
    servers = files.servers.entries.values.sorted { $0.name < $1.name }
    for server in servers { checkFilters(of: server) }
    guard let policy = files.policy else { return }
    let entryErrorCount: Int = errors.count
    let listed = Set(files.tokens.values)
    let used = Set(listed.compactMap(policy.entryName))
    for (name, rules) in policy.principals.sorted(by: { $0.key < $1.key }) {
      if name != "*", !used.contains(name), let reason = fault(principal: name, policy, listed) {
        let sentence: String = "principal '\(name)' matches nobody: \(reason)"
        let isHarmless: Bool =
          files.sources.tokens != nil && !name.hasPrefix(JWTPrincipals.prefix)
          && !Memberships.isEntry(name)
          && fallbacks(of: name, policy, used).allSatisfy {
            $0.isWithin(policy.rules(ofEntry: name))
          }
        if isHarmless { warnings.append(sentence) } else { errors.append(sentence) }
      }
      check(rules, of: "principal '\(name)'")
    }
    policyErrors = Array(errors.dropFirst(entryErrorCount))
  }

  /// The wildcard entries that may govern whom an entry was meant for, if its name is a mistake
  /// rather than that of a revoked token.
  private func fallbacks(of name: String, _ policy: Policy, _ used: Set<String>) -> [Policy.Rules] {
    var names: Set<String> = used
    if files.sources.jwt != nil, policy.principals[JWTPrincipals.prefix + name] == nil {
      names.formUnion(policy.principals.keys.filter { $0.hasPrefix(JWTPrincipals.prefix) })
      if !names.contains(JWTPrincipals.prefix + "*") { names.insert("*") }
    }
    let groups: Set<String> = files.sources.jwt == nil ? [] : policy.groupEntries
    return names.filter { $0.contains("*") }.union(groups)
      .filter { policy.principals[$0] != nil }.map(policy.rules(ofEntry:))
  }

  private func fault(principal name: String, _ policy: Policy, _ listed: Set<String>) -> String? {
    let hasJWTs: Bool = files.sources.jwt != nil
    if Memberships.isEntry(name), !listed.contains(where: { Policy.matches(name, $0) }) {
      guard hasJWTs else { return "only JWTs have groups and roles, and there is no --jwks" }
      let own: Substring = name.drop { $0 != ":" }.dropFirst()
      let isPlain: Bool = own.first?.isWhitespace == false && own.last?.isWhitespace == false
      return isPlain ? nil : "write a name after the colon, without spaces around it"
    }
    guard name.hasPrefix(JWTPrincipals.prefix) else {
      if listed.contains(where: { Policy.matches(name, $0) }) { return nil }
      let forms: String = "for a JWT write 'jwt:\(name)', 'group:NAME' or 'role:NAME'"
      let advice: String = hasJWTs ? forms : "correct or remove the entry"
      return "no token file has such a name; \(advice)"
    }
    guard hasJWTs else { return "it is the name of a JWT, and there is no --jwks" }
    if name == JWTPrincipals.prefix { return "write 'jwt:*' for all JWTs" }
    if name.last == " " || name.hasPrefix("jwt: ") { return "remove the space around the name" }
    guard let other = policy.entryName(of: JWTPrincipals.canonical(name)), other != name else {
      return nil
    }
    return "'\(other)' is another spelling of it, and applies instead; keep one of them"
  }

  private mutating func check(_ rules: Policy.Rules, of owner: String) {
    for pattern in rules.servers where !servers.contains(where: { $0.isNamed(by: pattern) }) {
      warn(owner, "servers", pattern, serverList)
    }
    for key in rules.credentials.variables.flatMap(\.keys).sorted() where key != "*" {
      if let named = servers.first(where: { $0.names.contains(key) }) {
        if files.servers.servers.contains(where: { $0.name == named.name && $0.remote != nil }) {
          warn(owner, "env", key, "a remote server has no variables; give it \"headers\"")
        }
        continue
      }
      warn(owner, "env", key, "write a whole name or *; \(serverList)")
    }
    for key in rules.credentials.headers.flatMap(\.keys).sorted() where key != "*" {
      guard let named = servers.first(where: { $0.names.contains(key) }) else {
        warn(owner, "headers", key, "write a whole name or *; \(serverList)")
        continue
      }
      if files.servers.servers.contains(where: { $0.name == named.name && $0.remote == nil }) {
        warn(owner, "headers", key, "a local server gets no headers; give it \"env\"")
      }
    }
    if files.sources.jwt == nil, let claim = rules.credentials.claims.first {
      warn(owner, "headers", "${claim:\(claim)}", "only JWTs have claims, and there is no --jwks")
    }
    for (key, texts) in [("allow", rules.allow), ("deny", rules.deny)] {
      for text in texts {
        let pattern = ToolPattern(text, isDenial: key == "deny")
        let reason: String? = verdicts[pattern] ?? fault(pattern, among: servers)
        verdicts.updateValue(reason, forKey: pattern)
        report(pattern, owner, key, fault: reason, among: servers)
      }
    }
  }

  private mutating func checkFilters(of server: ServerEntry) {
    let owner: String = "server '\(server.title ?? server.name)'"
    for filter in server.filters where !filter.isOfFile {
      if filter.isMalformed {
        let effect: String = filter.isUnreadable ? "all tools are off" : "all else is ignored"
        errors.append("\(owner): \"\(filter.key)\" must be an array of strings: \(effect)")
      } else if filter.patterns.isEmpty, !filter.isDenial {
        warnings.append(
          "\(owner): an empty \"\(filter.key)\" turns off all tools: fill or remove it")
      }
      for text in filter.patterns {
        if filter.isDenial, ServerEntry.Filter.hasReference(text) {
          errors.append(
            "\(owner): '\(text)' in \"\(filter.key)\" isn't replaced, so all tools are off: "
              + "write the tool's name")
          continue
        }
        if filter.isDenial, !text.isEmpty, !ToolPattern.isPlausible(text) {
          errors.append(
            "\(owner): '\(text)' in \"\(filter.key)\" is no tool's name, so all tools are off: "
              + "write one name, without spaces around it; the only wildcard is *")
          continue
        }
        let pattern = ToolPattern(text, isDenial: filter.isDenial)
        report(pattern, owner, filter.key, fault: fault(pattern, among: [server]), among: [server])
      }
    }
  }

  private mutating func report(
    _ pattern: ToolPattern, _ owner: String, _ key: String, fault: String?, among all: [ServerEntry]
  ) {
    let advice: String? = all.compactMap { self.advice(on: pattern, at: $0) }.first
    if let fault {
      warn(owner, key, pattern.text, advice ?? fault)
    } else if let advice {
      warnings.append("\(owner): '\(pattern.text)' in \"\(key)\" may be a mistake: \(advice)")
    }
  }

  /// For `db*` beside a server `db`, unless that is known to have a tool of such a name.
  private func advice(on pattern: ToolPattern, at server: ServerEntry) -> String? {
    let text: String = pattern.text
    guard pattern.isDenial, !text.contains(MergedCall.separator), !starting.contains(server.name),
      let name = server.names.first(where: { text.hasPrefix($0 + "*") }),
      tools[server.name]?.contains(where: { pattern.matches($0, of: server) }) != true
    else { return nil }
    return "it is compared with tools' own names, as '*__\(text)' is; "
      + "for the server write '\(name)__\(text.dropFirst(name.count))'"
  }

  private mutating func fault(_ pattern: ToolPattern, among all: [ServerEntry]) -> String? {
    if pattern.text == "*" { return nil }
    for server in all {
      let listed: [String] = tools[server.name] ?? []
      if listed.contains(where: { pattern.matches($0, of: server) }) { return nil }
    }
    let named: [ServerEntry] = all.filter { !pattern.toolParts(at: $0).isEmpty }
    guard !named.isEmpty else {
      return "\(serverList); if that is a tool's own name, write '*__\(pattern.text)'"
    }
    let parts: [String] = named.flatMap(pattern.toolParts)
    if parts.contains("*") { return nil }
    guard parts.contains(where: ToolPattern.isPlausible) else {
      return "write one tool's name, without spaces around it; the only wildcard is *"
    }
    let known: [String] = named.map(\.name).filter { tools[$0] != nil }
    guard !known.isEmpty, !named.contains(where: { starting.contains($0.name) }) else {
      hasUncheckedTools = true
      return nil
    }
    return "no such tool is listed by \(known.joined(separator: ", ")); write TOOL or SERVER__TOOL"
  }

  private var serverList: String {
    "the servers are \(servers.isEmpty ? "none" : servers.map(\.name).joined(separator: ", "))"
  }

  private mutating func warn(_ owner: String, _ key: String, _ text: String, _ reason: String) {
    errors.append("\(owner): '\(text)' in \"\(key)\" matches nothing: \(reason)")
  }
}
