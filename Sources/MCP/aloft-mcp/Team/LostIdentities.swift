/// Finds the entries of a policy whose principals reach a server without the sign-in that it wants.
enum LostIdentities {
  /// A sentence for each entry that permits a server with `oauth`, and has no headers for it.
  static func signInWarnings(_ policy: Policy, _ file: ServerFile) -> [String] {
    let entries: [ServerEntry] = file.servers.filter { $0.remote?.needsCredentials == true }
      .compactMap { file.entries[$0.name] }
    return policy.principals.flatMap { name, written -> [String] in
      if !written.isGrant, policy.groupEntries.contains(name) { return [] }
      let rules: Policy.Rules = policy.rules(ofEntry: name)
      return entries.filter {
        rules.allows(server: $0) && rules.credentials.headers(at: $0).isEmpty
      }.map {
        "principal '\(name)' uses '\($0.name)' without credentials, though it asks for a sign-in: "
          + "add a key to its \"headers\", or leave the server out of its \"servers\""
      }
    }.sorted()
  }
}
