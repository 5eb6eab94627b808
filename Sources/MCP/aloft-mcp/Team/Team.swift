import AloftMCP

/// Who the clients are, and what they may do.
final class Team: LoopBound, @unchecked Sendable {
  struct Refusal {
    let status: CallRecord.Status
    let outcome: Call.Outcome
  }

  let tokens = BearerTokens()
  private(set) var policy: Policy?
  private(set) var entries: [String: ServerEntry] = [:]
  /// When each principal's bucket is full again.
  private var buckets: [String: Duration] = [:]
  /// Full buckets are dropped at this number, because JWTs can name any number of principals.
  private var bucketsMax: Int = 1_000

  func apply(_ configuration: Configuration) -> BearerTokens.Loss {
    buckets = buckets.filter {
      rules(of: $0.key)?.rate == configuration.policy?.rules(of: $0.key).rate
    }
    policy = configuration.policy
    entries = configuration.servers.entries
    return tokens.apply(configuration)
  }

  /// Nil without a policy, and for the gateway itself.
  func rules(of principal: String?) -> Policy.Rules? { principal.flatMap { policy?.rules(of: $0) } }

  /// Whether some tool may be forbidden to somebody.
  var restrictsTools: Bool { policy != nil || entries.values.contains { !$0.filters.isEmpty } }

  func entry(of server: String) -> ServerEntry { entries[server] ?? ServerEntry(name: server) }

  /// Whether the policy gives somebody headers for a server.
  func hasHeaders(for server: String) -> Bool {
    policy?.hasHeaders(for: entry(of: server)) ?? false
  }

  func allows(server: String, for principal: String?) -> Bool {
    rules(of: principal)?.allows(server: entry(of: server)) ?? true
  }

  func admit(_ call: Call, _ tool: String?, _ server: String, now: Duration) -> Refusal? {
    guard call.method == "tools/call" else { return nil }
    let rules: Policy.Rules? = rules(of: call.principal)
    let entry: ServerEntry = entry(of: server)
    guard rules != nil || !entry.filters.isEmpty else { return nil }
    // Servers differ in which of two names they take, and those in Go ignore the case.
    let names: Int = call.params?.asMembers.count { $0.name.lowercased() == "name" } ?? 0
    guard let tool, names == 1, !tool.utf8.contains(0), entry.offers(tool: tool),
      rules?.allows(tool: tool, of: entry) != false
    else {
      let whom: String = call.principal.map { " for '\(Memberships.name(of: $0))'" } ?? ""
      let reason = "the tool '\(tool ?? "")' is not allowed\(whom)"
      return Refusal(status: .denied, outcome: .init(.invalidParams(reason)))
    }
    guard let rules, let principal = call.principal else { return nil }
    if buckets.count >= bucketsMax {
      buckets = buckets.filter { $0.value > now }
      bucketsMax = max(bucketsMax, 2 * buckets.count)
    }
    guard let rate = rules.rate,
      let wait = rate.take(&buckets[CarriedClaims.member(principal), default: now], now: now)
    else { return nil }
    let seconds: Int64 = wait.components.seconds + 1
    let reason = "the rate limit of \(rate.text) is reached: try again in \(seconds) s"
    return Refusal(status: .limited, outcome: .lost(reason))
  }

  /// A list without the tools that the principal may not call, which no shared cache may keep.
  func filter(_ result: JSON, of server: String, for principal: String?) -> JSON {
    let rules: Policy.Rules? = rules(of: principal)
    let entry: ServerEntry = entry(of: server)
    guard rules != nil || !entry.filters.isEmpty else { return result }
    func isAllowed(_ tool: String) -> Bool {
      entry.offers(tool: tool) && rules?.allows(tool: tool, of: entry) != false
    }
    return result.editing("cacheScope") { _ in "private" }.editing("tools") { tools in
      .array(tools.asElements.filter { isAllowed($0["name"]?.asString ?? "") })
    }
  }
}
