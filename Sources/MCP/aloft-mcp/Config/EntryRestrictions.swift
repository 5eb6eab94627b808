import AloftMCP

/// Finds the members of an entry that may restrict a server in a way that the gateway can't apply.
/// Such a server is withheld: serving it would lose the restriction.
enum EntryRestrictions {
  /// Members that switch a whole entry, with the value that leaves it on.
  private static let switches: [String: Bool] = [
    "active": true, "disable": false, "disabled": false, "enable": true, "enabled": true,
    "isactive": true, "isdisabled": false, "isenabled": true,
  ]

  static func isSwitch(_ key: String) -> Bool { switches[MemberName.plain(key)] != nil }

  /// Why an entry is withheld; nil if it can be served.
  static func fault(of entry: JSONText) -> String? {
    for (key, value) in entry.members where value.kind != .null {
      if let on = switches[MemberName.plain(key)], flag(value) != on {
        return "\"\(key)\" may turn it off, and isn't \"disabled\": true or \"enabled\": false"
      }
    }
    let unknown: [String] = UnknownMembers.all(inEntry: entry)
    if unknown.isEmpty { return nil }
    let advice: String =
      unknown.contains { $0 == "sandbox" || $0 == "sandboxEnabled" }
      ? "start the server in a container, and remove the member"
      : "correct or remove the member; \"includeTools\" and \"excludeTools\" select tools"
    return "the gateway can't apply \(UnknownMembers.listed(unknown)), which may restrict it: "
      + advice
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
