/// How the entries of a principal's groups and roles combine with that of its name, and what they
/// take from the wildcards that they replace.
extension Policy {
  struct GroupEntry: Equatable, Sendable {
    let name: String
    /// In the file.
    let position: Int
  }

  /// An entry with the rules that it has taken from others.
  typealias Entry = (name: String, rules: Rules)

  /// The entries that govern a principal, the one for its name first.
  func entries(of principal: String) -> [Entry] {
    let matching: [String] = matchingEntries(of: Memberships.name(of: principal))
    return entries(matching, holding: groupNames(of: principal))
  }

  /// Allows what any of the principal's entries grants and none denies.
  func combinedRules(of principal: String) -> Rules {
    let matching: [String] = matchingEntries(of: Memberships.name(of: principal))
    return combine(matching, holding: groupNames(of: principal))
  }

  /// Those of somebody who has this entry, and otherwise only the wildcards that it replaces.
  func rules(ofEntry name: String) -> Rules {
    guard Memberships.isEntry(name) else { return combinedRules(of: JWTPrincipals.canonical(name)) }
    return combine(replacedEntries(of: name), holding: [name])
  }

  /// The wildcards from which an entry takes rules, the nearest first.
  func replacedEntries(of name: String) -> [String] {
    let isOfGroup: Bool = Memberships.isEntry(name)
    let principal: String = isOfGroup ? JWTPrincipals.prefix + "*" : JWTPrincipals.canonical(name)
    return matchingEntries(of: principal).filter { isOfGroup ? Self.isForAll($0) : $0 != name }
  }

  static func isForAll(_ name: String) -> Bool {
    name == "*" || name == JWTPrincipals.prefix + "*"
  }

  private func groupNames(of principal: String) -> [String] {
    Memberships.keys(of: principal).compactMap { groups[$0] }.sorted { $0.position < $1.position }
      .map(\.name)
  }

  /// Each rule comes from the first of these entries that names it.
  private func inherited(from names: [String]) -> Rules? {
    guard var rules = names.first.flatMap({ principals[$0] }) else { return nil }
    if let wider = inherited(from: Array(names.dropFirst())) {
      rules.take(Rule.allCases, of: wider)
    }
    return rules
  }

  private func entries(_ matching: [String], holding names: [String]) -> [Entry] {
    let common: Rules? = names.isEmpty ? nil : inherited(from: matching.filter(Self.isForAll))
    let held: [Entry] = names.compactMap { name in
      guard var rules = principals[name] else { return nil }
      if rules.isGrant, let common { rules.take(rules.takenByGroup, of: common) }
      return (name, rules)
    }
    let isGranted: Bool = held.contains(where: \.rules.isGrant)
    // A group's restriction must not admit somebody who has no other entry.
    guard let name = matching.first, var own = inherited(from: matching) else {
      return isGranted ? held : []
    }
    // The entry for everybody is for those whom no group grants anything.
    if Self.isForAll(name) { return isGranted ? held : held + [(name, own)] }
    let specific: [String] = matching.filter { !Self.isForAll($0) }
    // A member's own entry adds to its groups' grants only what it or a pattern names.
    if specific.contains(where: { principals[$0]?.selects == true }) {
      own.isGrant = true
    } else if isGranted {
      own.isGrant = false
    }
    let isLockedOut: Bool = inherited(from: specific)?.servers.isEmpty == true
    return [(name, own)] + (isLockedOut ? [] : held)
  }

  private func combine(_ matching: [String], holding held: [String]) -> Rules {
    let all: [Rules] = entries(matching, holding: held).map(\.rules)
    guard var rules = all.first else { return Rules(servers: [], allow: []) }
    if all.count > 1 {
      rules = Rules(deny: all.flatMap(\.deny), isAdmin: all.contains(where: \.isAdmin))
      // Where all only restrict, what they have taken from a wildcard limits them.
      rules.grants = all.filter(\.isGrant)
      if rules.grants.isEmpty { rules.limits = all }
      for other in all.compactMap(\.rate) where other != rules.rate {
        rules.rate = rules.rate.map { RateLimit(stricterOf: $0, other) } ?? other
      }
    }
    let order: [String] =
      matching.filter { !Self.isForAll($0) } + held + matching.filter(Self.isForAll)
    rules.credentials = PolicyCredentials(merging: order.compactMap { principals[$0]?.credentials })
    return rules
  }
}

extension Policy.Rules {
  /// The rules that a group's entry may take. One that names nothing to grant adds nothing.
  var takenByGroup: [Policy.Rule] { selects ? [.deny, .rate] : Policy.Rule.allCases }

  /// Takes those of the rules that it doesn't name.
  fileprivate mutating func take(_ rules: [Policy.Rule], of wider: Policy.Rules) {
    for rule in rules where !named.contains(rule) {
      switch rule {
      case .servers: servers = wider.servers
      case .allow: allow = wider.allow
      case .deny: deny = wider.deny
      case .rate: rate = wider.rate
      }
    }
  }
}
