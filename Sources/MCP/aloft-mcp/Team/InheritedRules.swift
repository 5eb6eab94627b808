/// Says what the entries of a policy take from the wildcards that they replace.
enum InheritedRules {
  /// A sentence for each entry's rules, and one for each server at which it gets credentials.
  static func notes(_ policy: Policy, _ file: ServerFile) -> [String] {
    policy.principals.sorted { $0.key < $1.key }.flatMap { name, written -> [String] in
      // Such a group replaces nothing.
      if Memberships.isEntry(name), !written.isGrant { return [] }
      return grantNotes(name, written, policy) + ruleNotes(name, written, policy)
        + credentialNotes(name, written, policy, file)
        + policy.overlappingEntries(of: name).map {
          "principal '\(name)' takes rules, variables and headers from '\($0)' "
            + "for names that match both"
        }
    }
  }

  /// For a possible member of groups whose entry names nothing to grant.
  private static func grantNotes(_ name: String, _ written: Policy.Rules, _ policy: Policy)
    -> [String]
  {
    guard written.isGrant, !written.selects, !Policy.isForAll(name),
      name.hasPrefix(JWTPrincipals.prefix), !policy.groups.isEmpty
    else { return [] }
    return ["principal '\(name)' adds no server to those of its groups: give it \"servers\""]
  }

  private static func ruleNotes(_ name: String, _ written: Policy.Rules, _ policy: Policy)
    -> [String]
  {
    var open: [Policy.Rule] =
      Memberships.isEntry(name) ? written.takenByGroup : Policy.Rule.allCases
    open.removeAll(where: written.named.contains)
    return policy.replacedEntries(of: name).compactMap { wider in
      let taken: [Policy.Rule] = open.filter {
        policy.principals[wider]?.named.contains($0) == true
      }
      open.removeAll(where: taken.contains)
      guard !taken.isEmpty else { return nil }
      return "principal '\(name)' takes \(UnknownMembers.listed(taken.map(\.rawValue))) "
        + "from '\(wider)': name a rule in its entry to replace it"
    }
  }

  private static func credentialNotes(
    _ name: String, _ written: Policy.Rules, _ policy: Policy, _ file: ServerFile
  ) -> [String] {
    let rules: Policy.Rules = policy.rules(ofEntry: name)
    return file.servers.flatMap { server -> [String] in
      // A group may give the server to a principal whose own entry doesn't.
      guard let entry: ServerEntry = file.entries[server.name],
        rules.allows(server: entry)
          || !policy.groups.isEmpty && name.hasPrefix(JWTPrincipals.prefix)
            && written.servers != []
      else { return [] }
      func names(in credentials: PolicyCredentials) -> [String] {
        server.remote == nil
          ? Array(credentials.variables(at: entry).keys)
          : Array(credentials.headers(at: entry).keys)
      }
      var open: Set<String> = Set(names(in: rules.credentials))
      open.subtract(names(in: written.credentials))
      return policy.replacedEntries(of: name).compactMap { wider in
        let taken: Set<String> = open.intersection(
          names(in: policy.principals[wider]?.credentials ?? PolicyCredentials()))
        open.subtract(taken)
        guard !taken.isEmpty else { return nil }
        return "principal '\(name)' gets \(taken.sorted().joined(separator: ", ")) at "
          + "'\(server.name)' from '\(wider)': null in its "
          + "\"\(server.remote == nil ? "env" : "headers")\" leaves only the server's own value"
      }
    }
  }
}
