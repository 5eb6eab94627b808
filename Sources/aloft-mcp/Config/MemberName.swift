/// What the name of an unknown member suggests. Clients' formats agree in little but such words.
struct MemberName {
  private static let granting: [String] = [
    "allow", "enable", "expose", "include", "only", "permit", "whitelist",
  ]
  private static let denying: [String] = [
    "banned", "blacklist", "block", "denied", "deny", "disable", "disallow", "exclude", "filter",
    "forbid", "hidden", "hide", "ignore", "never", "restrict",
  ]

  /// Without its case and separators.
  let text: String

  init(_ key: String) { text = key.lowercased().filter { $0 != "_" && $0 != "-" } }

  var grants: Bool { !denies && Self.granting.contains(where: text.contains) }
  var denies: Bool { Self.denying.contains(where: text.replacing("blockchain", with: "").contains) }
  /// It is one of those words and no more, as `deny` or `allowlist` are.
  var isBare: Bool {
    (Self.granting + Self.denying).contains { text == $0 || text == $0 + "list" }
  }
  /// It is about what a server offers.
  var namesFeature: Bool { has("tool", "prompt", "resource") }
  var namesTags: Bool { text.hasSuffix("tags") || text.hasSuffix("tag") }
  /// It spares a user the client's questions, and so restricts nothing.
  var isApproval: Bool { !denies && ["always", "auto", "trusted"].contains(where: text.hasPrefix) }

  func has(_ words: String...) -> Bool { words.contains(where: text.contains) }
}
