/// Finds the entries of a policy that replace a wildcard's entry, and lack one of its headers or
/// variables. Their principals reach that server as the account of the server's own entry.
enum LostIdentities {
  /// A sentence for each such entry and server.
  static func warnings(_ policy: Policy, _ file: ServerFile) -> [String] {
    policy.principals.flatMap { name, rules -> [String] in
      guard let wider: String = policy.replacedEntry(of: name),
        let replaced: Policy.Rules = policy.principals[wider]
      else { return [] }
      return file.servers.compactMap { server in
        guard let entry: ServerEntry = file.entries[server.name], rules.allows(server: entry) else {
          return nil
        }
        let isRemote: Bool = server.remote != nil
        func names(in rules: Policy.Rules) -> Set<String> {
          isRemote
            ? Set(entry.merged(rules.headers).keys) : Set(entry.merged(rules.environments).keys)
        }
        let lost: [String] = names(in: replaced).subtracting(names(in: rules)).sorted()
        guard !lost.isEmpty else { return nil }
        return "principal '\(name)' replaces '\(wider)', and so uses '\(server.name)' without "
          + "\(lost.joined(separator: ", ")): add that to its \"\(isRemote ? "headers" : "env")\""
      }
    }.sorted()
  }

  /// A sentence for each entry that permits a server with `oauth`, and has no headers for it.
  static func signInWarnings(_ policy: Policy, _ file: ServerFile) -> [String] {
    let entries: [ServerEntry] = file.servers.filter { $0.remote?.needsCredentials == true }
      .compactMap { file.entries[$0.name] }
    return policy.principals.flatMap { name, rules -> [String] in
      if !rules.isGrant, policy.groupEntries.contains(name) { return [] }
      return entries.filter { rules.allows(server: $0) && $0.merged(rules.headers).isEmpty }.map {
        "principal '\(name)' uses '\($0.name)' without credentials, though it asks for a sign-in: "
          + "add a key to its \"headers\", or leave the server out of its \"servers\""
      }
    }.sorted()
  }
}
