import AloftMCP

/// Who the clients are, and what they may do.
final class Team: LoopBound, @unchecked Sendable {
  struct Refusal {
    let status: CallRecord.Status
    let outcome: Call.Outcome
  }

  let tokens = BearerTokens()
  private(set) var policy: Policy?
  /// When each principal's bucket is full again.
  private var buckets: [String: Duration] = [:]
  /// Full buckets are dropped at this number, because JWTs can name any number of principals.
  private var bucketsMax: Int = 1_000

  func apply(_ configuration: Configuration) -> BearerTokens.Loss {
    buckets = buckets.filter {
      rules(of: $0.key)?.rate == configuration.policy?.rules(of: $0.key).rate
    }
    policy = configuration.policy
    return tokens.apply(configuration)
  }

  /// Nil without a policy, and for the gateway itself.
  func rules(of principal: String?) -> Policy.Rules? { principal.flatMap { policy?.rules(of: $0) } }

  func admit(_ call: Call, _ tool: String?, _ server: String, now: Duration) -> Refusal? {
    guard call.method == "tools/call", let principal = call.principal,
      let rules = rules(of: principal)
    else { return nil }
    // Servers differ in which of two names they take, and those in Go ignore the case.
    let names: Int = call.params?.asMembers.count { $0.name.lowercased() == "name" } ?? 0
    guard let tool, names == 1, !tool.utf8.contains(0), rules.allows(tool: tool, of: server) else {
      let reason = "the tool '\(tool ?? "")' is not allowed for '\(principal)'"
      return Refusal(status: .denied, outcome: .init(.invalidParams(reason)))
    }
    if buckets.count >= bucketsMax {
      buckets = buckets.filter { $0.value > now }
      bucketsMax = max(bucketsMax, 2 * buckets.count)
    }
    guard let rate = rules.rate, let wait = rate.take(&buckets[principal, default: now], now: now)
    else { return nil }
    let seconds: Int64 = wait.components.seconds + 1
    let reason = "the rate limit of \(rate.text) is reached: try again in \(seconds) s"
    return Refusal(status: .limited, outcome: .lost(reason))
  }

  /// A list without the tools that the principal may not call, which no shared cache may keep.
  func filter(_ result: JSON, of server: String, for principal: String?) -> JSON {
    guard let rules = rules(of: principal) else { return result }
    return result.editing("cacheScope") { _ in "private" }.editing("tools") { tools in
      .array(tools.asElements.filter { rules.allows(tool: $0["name"]?.asString ?? "", of: server) })
    }
  }
}
