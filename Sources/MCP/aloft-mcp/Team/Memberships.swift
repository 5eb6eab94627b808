/// The groups and roles of a JWT's principal.
///
/// A principal carries the names of the policy's entries that its token matches, each after a tab,
/// which no name has otherwise. So they reach every gateway that serves its session, and a token
/// with other memberships can't continue that session.
enum Memberships {
  static let groupPrefix: String = "group:"
  static let rolePrefix: String = "role:"
  private static let separator: Character = "\t"

  static func isEntry(_ name: String) -> Bool {
    name.hasPrefix(groupPrefix) || name.hasPrefix(rolePrefix)
  }

  /// - Parameters:
  ///   - name: such as `jwt:ada`.
  ///   - held: what its token says, such as `group:staff`.
  ///   - entries: the names of a policy's entries for groups and roles.
  static func principal(_ name: String, holding held: [String], among entries: Set<String>)
    -> String
  {
    let all = Set(held.map(key))
    let matched: Set<String> = entries.filter { entry in
      entry.contains("*") ? held.contains { Policy.matches(entry, $0) } : all.contains(key(entry))
    }
    return ([name] + matched.map(key).sorted()).joined(separator: String(separator))
  }

  /// An entry's name as a principal carries it.
  static func key(_ entry: String) -> String { JWTPrincipals.escaped(entry.utf8) }

  /// A principal without its memberships, as people know it.
  static func name(of principal: String) -> String {
    principal.utf8.firstIndex(of: 0x09).map { String(principal[..<$0]) } ?? principal
  }

  static func keys(of principal: String) -> [String] {
    guard principal.utf8.contains(0x09) else { return [] }
    return principal.split(separator: separator).dropFirst().map(String.init)
  }
}
