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
}
