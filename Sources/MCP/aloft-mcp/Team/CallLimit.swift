/// Counts the requests in flight. A session's go on when their connection has ended, so the limit
/// of connections doesn't bound them.
struct CallLimit {
  private let countMax: Int
  private let principalMax: Int
  private var count: Int = 0
  /// By the principals' names, because a user may get tokens with other groups and claims.
  private var counts: [String: Int] = [:]

  init(countMax: Int, principalMax: Int) {
    self.countMax = countMax
    self.principalMax = principalMax
  }

  /// Counts a request until ``end(of:)``, or returns why it is refused.
  mutating func begin(of principal: String?) -> String? {
    let name: String? = principal.map(Memberships.name)
    if let name, counts[name, default: 0] >= principalMax {
      return "'\(name)' has \(principalMax) calls in flight, the limit of --client-calls: "
        + "try again when one has ended"
    }
    guard count < countMax else {
      return "\(countMax) calls are in flight, the limit of --calls: try again later"
    }
    count += 1
    if let name { counts[name, default: 0] += 1 }
    return nil
  }

  mutating func end(of principal: String?) {
    count -= 1
    guard let name = principal.map(Memberships.name), let own = counts[name] else { return }
    counts[name] = own > 1 ? own - 1 : nil
  }
}
