import AloftMCP

/// What each principal may do, as the file of `--policy` says.
package struct Policy: Equatable, Sendable {
  /// Those that an entry takes as a whole from a wildcard's, unless it names them.
  enum Rule: String, CaseIterable { case servers, allow, deny, rate }

  struct Rules: Equatable, Sendable {
    /// Patterns of names, in which `*` stands for any text.
    var servers: [String] = ["*"]
    var allow: [String] = ["*"]
    var deny: [String] = []
    var credentials = PolicyCredentials()
    var rate: RateLimit?
    /// It may see the details of the status page.
    var isAdmin: Bool = false
    /// Rules of former policies, which must allow a server or a tool as well.
    var limits: [Rules] = []
    /// False for an entry that has `deny` or `rate`, and neither `servers` nor `allow`.
    var isGrant: Bool = true
    /// The rules that an entry names.
    var named: Set<Rule> = []
    /// The entries of a member of groups, one of which must allow a server or a tool as well.
    var grants: [Rules] = []

    /// Whether it names servers or tools that it grants.
    var selects: Bool { named.contains(.servers) || named.contains(.allow) }

    func allows(server: ServerEntry) -> Bool {
      servers.contains(where: server.isNamed) && limits.allSatisfy { $0.allows(server: server) }
        && (grants.isEmpty || grants.contains { $0.allows(server: server) })
    }

    func allows(tool: String, of server: ServerEntry) -> Bool {
      let isGranted: Bool = grants.contains {
        $0.allows(server: server) && $0.allows(tool: tool, of: server)
      }
      guard grants.isEmpty || isGranted else { return false }
      return allow.contains {
        $0 == "*" || ToolPattern($0, isDenial: false).matches(tool, of: server)
      }
        && !deny.contains { ToolPattern($0, isDenial: true).matches(tool, of: server) }
        && limits.allSatisfy { $0.allows(tool: tool, of: server) }
    }

    /// Leaves only what both allow. Any change of a variable may grant something, so none is made.
    mutating func restrict(by former: Rules) {
      guard self != former else { return }
      if !limits.contains(former) { limits.append(former) }
      credentials = former.credentials
      isAdmin = isAdmin && former.isAdmin
      if let other = former.rate, other != rate {
        rate = rate.map { RateLimit(stricterOf: $0, other) } ?? other
      }
    }

    /// Whether their text shows that they allow no more than the others.
    func isWithin(_ other: Rules) -> Bool {
      guard other.isAdmin || !isAdmin else { return false }
      if servers.isEmpty { return true }
      return (other.servers.contains("*") || servers.allSatisfy(other.servers.contains))
        && (other.allow.contains("*") || allow.allSatisfy(other.allow.contains))
        && other.deny.allSatisfy(deny.contains)
        && (other.rate == nil || other.rate == rate)
        && other.credentials == credentials
    }
  }

  /// The entries, by their names in the file.
  private(set) var principals: [String: Rules] = [:]
  /// Those names by their canonical spellings.
  private var spellings: [String: String] = [:]
  /// The canonical names that have a wildcard, the most specific first.
  private var patterns: [String] = []
  /// The rules of those who have an entry without a wildcard, and no groups or claims.
  private var resolved: [String: Rules] = [:]
  /// The entries for groups and roles, by the keys that principals carry.
  private(set) var groups: [String: GroupEntry] = [:]
  /// The former policies that hold until all files are valid again, the oldest last.
  private var limits: [Policy] = []

  /// The names of the entries for groups and roles, also those of former policies that still hold.
  var groupEntries: Set<String> { Set(([self] + limits).flatMap { $0.groups.values.map(\.name) }) }

  /// Without an entry a principal may do nothing.
  func rules(of principal: String) -> Rules {
    var rules: Rules = resolved[principal] ?? combinedRules(of: principal)
    for former in limits { rules.restrict(by: former.rules(of: principal)) }
    return rules
  }

  /// Leaves only what the former policy allows as well.
  mutating func restrict(by former: Policy) {
    var latest: Policy = former
    latest.limits = []
    let isKnown: Bool = latest == self || former.limits.contains(latest)
    limits = isKnown ? former.limits : [latest] + former.limits
  }

  /// Its own entry, or else the most specific pattern.
  func entryName(of principal: String) -> String? { matchingEntries(of: principal).first }

  /// Its own entry, and then the patterns that match it, of which each replaces the next. Only `*`
  /// spans the token file and JWTs, so that nobody gets the rights of a listed name by choosing it
  /// at the issuer.
  func matchingEntries(of principal: String) -> [String] {
    let isOfJWT: Bool = principal.hasPrefix(JWTPrincipals.prefix)
    let wider: [String] = patterns.filter {
      $0.hasPrefix(JWTPrincipals.prefix) == isOfJWT && $0 != principal && $0 != "*"
        && Self.matches($0, principal)
    }
    let own: String? = principals[principal] == nil ? spellings[principal] : principal
    let all: [String?] = [principal == "*" ? nil : own] + (wider + ["*"]).map { spellings[$0] }
    return all.compactMap { $0 }
  }

  /// The patterns that an entry's pattern replaces for some of its names only.
  func overlappingEntries(of name: String) -> [String] {
    let own: String = JWTPrincipals.canonical(name)
    guard !Memberships.isEntry(name), own != "*" else { return [] }
    func overlaps(_ other: String) -> Bool {
      let starts: [Substring] = [own, other].map { $0.prefix { $0 != "*" } }
      let ends: [[Character]] = [own, other].map { Array($0.reversed().prefix { $0 != "*" }) }
      return zip(starts[0], starts[1]).allSatisfy(==) && zip(ends[0], ends[1]).allSatisfy(==)
        && own.hasPrefix(JWTPrincipals.prefix) == other.hasPrefix(JWTPrincipals.prefix)
    }
    return patterns.drop { $0 != own }.dropFirst()
      .filter { !Memberships.isEntry($0) && overlaps($0) && !Self.matches($0, own) }
      .compactMap { spellings[$0] }
  }

  /// Whether somebody has headers for a server.
  func hasHeaders(for server: ServerEntry) -> Bool {
    principals.values.contains { !$0.credentials.headers(at: server).isEmpty }
  }

  /// Refuses what it doesn't know, because a misspelt rule would allow too much.
  init(_ file: JSONText, from path: String) throws(Complaint) {
    guard let all = file["principals"], all.kind == .object, file.members.count == 1 else {
      let other: String? = file.members.map(\.name).first { $0 != "principals" }
      let advice: String = other.map { ": remove \"\($0)\"" } ?? ""
      throw Complaint("\(path) must have an object \"principals\", and nothing else\(advice)")
    }
    let folder: String = path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
    for (name, entry) in all.members {
      do throws(Complaint) {
        guard principals[name] == nil else { throw Complaint("it is there twice") }
        principals[name] = try Self.rules(entry, in: folder)
      } catch { throw Complaint("\(path), principal '\(name)': \(error)") }
      if Memberships.isEntry(name) {
        groups[Memberships.key(name)] = GroupEntry(name: name, position: groups.count)
      }
      let canonical: String = JWTPrincipals.canonical(name)
      if spellings[canonical] == nil || canonical == name { spellings[canonical] = name }
      if canonical.contains("*"), !patterns.contains(canonical) { patterns.append(canonical) }
    }
    // The sort is stable, so the file's order decides between equals.
    patterns.sort { Self.specificity($0) > Self.specificity($1) }
    for name in spellings.keys where !name.contains("*") {
      resolved[name] = combinedRules(of: name)
    }
  }

  private static func specificity(_ pattern: String) -> Int {
    pattern.utf8.count { $0 != UInt8(ascii: "*") }
  }

  private static func rules(_ entry: JSONText, in folder: String) throws(Complaint) -> Rules {
    guard entry.kind == .object, Set(entry.members.map(\.name)).count == entry.members.count else {
      throw Complaint("it must be an object that has each rule once")
    }
    var rules = Rules()
    rules.named = Set(entry.members.compactMap { Rule(rawValue: $0.name) })
    rules.isGrant = rules.selects || rules.named.isEmpty
    rules.credentials = try PolicyCredentials(entry, in: folder)
    for (name, value) in entry.members {
      switch name {
      case "servers": rules.servers = try patterns(value, name)
      case "allow": rules.allow = try patterns(value, name)
      case "deny": rules.deny = try patterns(value, name)
      case "env", "headers": break
      case "rate" where value.kind == .null: rules.rate = nil
      case "rate":
        guard let rate = value.string.flatMap(RateLimit.init) else {
          throw Complaint(#""rate" must be calls per time, such as "60/min", not \#(value.text)"#)
        }
        rules.rate = rate
      case "admin":
        guard let flag = value.boolean else { throw Complaint("\"admin\" must be true or false") }
        rules.isAdmin = flag
      default:
        throw Complaint(
          "\"\(name)\" is no rule: there are servers, allow, deny, env, headers, rate, admin")
      }
    }
    return rules
  }

  private static func patterns(_ value: JSONText, _ name: String) throws(Complaint) -> [String] {
    guard value.kind == .array, value.elements.allSatisfy({ $0.kind == .string }) else {
      throw Complaint("\"\(name)\" must be an array of strings")
    }
    return value.elements.compactMap(\.string)
  }

  package static func matches(_ pattern: String, _ name: String) -> Bool {
    let parts = Array(pattern.utf8).split(separator: 0x2A, omittingEmptySubsequences: false)
    var rest: ArraySlice<UInt8> = Array(name.utf8)[...]
    guard parts.count > 1, let first = parts.first, let last = parts.last else {
      return rest.elementsEqual(pattern.utf8)
    }
    guard rest.starts(with: first) else { return false }
    rest.removeFirst(first.count)
    for part in parts.dropFirst().dropLast() where !part.isEmpty {
      guard let place = rest.firstRange(of: part) else { return false }
      rest = rest[place.upperBound...]
    }
    return rest.suffix(last.count) == last
  }
}
