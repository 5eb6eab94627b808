import AloftMCP

/// Finds the members of an entry that restrict a server in a way that the gateway can't apply. Such
/// a server is withheld: serving it would lose the restriction.
enum EntryRestrictions {
  /// Their members are names that a user has chosen, or belong to a sign-in.
  private static let opaque: Set<String> = ["args", "auth", "env", "headers", "oauth"]
  /// Their rules and lists are about how a client runs the server.
  private static let operations: [String] = [
    ".backoff.", ".cache.", ".healthcheck.", ".log.", ".logging.", ".reconnect.", ".restart.",
    ".retries.", ".retry.", ".watch.",
  ]
  /// Ends of the names of texts for people.
  private static let remarks: [String] = ["comment", "description", "message", "note", "reason"]
  /// Members that switch a whole entry, with the value that leaves it on.
  private static let switches: [String: Bool] = [
    "active": true, "disable": false, "disabled": false, "enable": true, "enabled": true,
    "isactive": true, "isdisabled": false, "isenabled": true,
  ]

  static func isSwitch(_ key: String) -> Bool { switches[MemberName(key).text] != nil }

  /// Why an entry is withheld; nil if it can be served.
  static func fault(of entry: JSONText) -> String? {
    for (key, value) in entry.members where value.kind != .null {
      let name: String = MemberName(key).text
      if let on = switches[name], flag(value) != on {
        return "\"\(key)\" may turn it off, and isn't \"disabled\": true or \"enabled\": false"
      }
      let isInactive: Bool = value.kind == .object && value["enabled"]?.boolean != true
      if name == "sandboxenabled" || name == "sandbox" && !isInactive, !isVoid(value) {
        return "\"\(key)\" can't be applied: start the server in a container, and remove the member"
      }
    }
    let unknown = UnknownMembers.all(inEntry: entry).filter { $0.name != "sandbox" }
    return restriction(among: unknown, below: "").map {
      "\"\($0)\" seems to restrict it, and is unknown: "
        + "write \"includeTools\" or \"excludeTools\", or remove the member"
    }
  }

  /// The path of the first member, at any depth, that may restrict.
  private static func restriction(among members: [UnknownMembers.Member], below path: String)
    -> String?
  {
    for (key, value) in members where value.kind != .null && !opaque.contains(key) {
      let name = MemberName(key)
      if name.isApproval { continue }
      if mayRestrict(name, value, below: MemberName(path)) { return path + key }
      let inner: [UnknownMembers.Member] = value.members + value.elements.flatMap(\.members)
      if let found = restriction(among: inner, below: "\(path)\(key).") { return found }
    }
    return nil
  }

  private static func mayRestrict(_ name: MemberName, _ value: JSONText, below path: MemberName)
    -> Bool
  {
    if value.kind == .string, remarks.contains(where: name.text.hasSuffix), !isOff(value) {
      return false
    }
    let isAboutOffer: Bool = path.namesFeature || name.namesFeature || name.namesTags
    if !isAboutOffer, operations.contains(where: ("." + path.text).hasSuffix) { return false }
    if let on = switches[name.text] {
      // Elsewhere it switches something else, as in "retry": {"enabled": false}.
      let isOfServer: Bool = ["config.", "options.", "settings."].contains(path.text)
      return flag(value) != on && (isOfServer || path.namesFeature)
    }
    if name.has("readonly", "permission", "accesscontrol")
      || ["access", "acl", "policies", "policy", "rules", "toolconfiguration"].contains(name.text)
    {
      return !isVoid(value)
    }
    // A flag such as "ignoreCase" selects nothing.
    let selects: Bool =
      name.isBare || name.namesFeature || name.namesTags || name.has("write", "destructive")
      || value.kind == .array || value.kind == .object
      || value.kind == .string && flag(value) == nil
    if name.denies { return selects && !isVoid(value) }
    if name.grants { return selects && flag(value) != true }
    if name.has("tool"), value.elements.contains(where: { $0.string ?? "*" != "*" }) { return true }
    let isFeature: Bool = ["prompts", "resources", "tools"].contains(name.text) || path.has("tool")
    return isOff(value) && (isFeature || value.kind == .string && !name.has("name", "title"))
      && !name.has("listchanged", "hint")
  }

  /// Whether a value forbids what its member names.
  static func isOff(_ value: JSONText) -> Bool {
    let words: [String] = ["block", "blocked", "denied", "deny", "readonly"]
    return value.boolean == false || words.contains(MemberName(value.string ?? "").text)
  }

  /// A boolean, also as a text or a digit.
  private static func flag(_ value: JSONText) -> Bool? {
    ["true": true, "1": true, "false": false, "0": false][(value.string ?? value.text).lowercased()]
  }

  /// Whether a value asks for nothing.
  static func isVoid(_ value: JSONText) -> Bool {
    switch value.kind {
    case .array: value.elements.isEmpty
    case .object: value.members.isEmpty
    default: flag(value) == false
    }
  }
}
