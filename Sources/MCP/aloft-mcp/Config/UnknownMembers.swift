import AloftMCP

/// Finds the members of a file of servers that the gateway neither applies nor knows as harmless.
enum UnknownMembers {
  typealias Member = (name: String, value: JSONText)

  private static let ofAnyEntry: Set<String> = [
    "envFile", "processes", "share", "spares", "stateless",
  ]
  private static let ofLocalEntry: Set<String> = ["args", "command", "cwd", "env"]
  private static let ofRemoteEntry: Set<String> = ["auth", "headers", "headersHelper", "oauth"]
  private static let addresses: [String] = ["httpUrl", "url", "serverUrl"]
  /// Objects beside the entries whose members count one by one.
  private static let sections: Set<String> = ["mcp", "permissions", "tools"]

  static func all(inEntry entry: JSONText) -> [String] {
    entry.members.filter { name, value in
      if name == "type" || name == "transport" { return ![.string, .null].contains(value.kind) }
      // Only a remote server has a sign-in, so elsewhere they may say who is admitted.
      if name == "auth" || name == "oauth" { return unused(inEntry: entry).contains(name) }
      return !ofAnyEntry.contains(name) && !isOfOneKind(name) && !EntryRestrictions.isSwitch(name)
        && ServerEntry.Filter.isDenial(name) == nil
        && !HarmlessMembers.contains(inEntry: name, value)
    }.map(\.name)
  }

  /// Those that only the other kind of server has, and further URLs. Clients ignore them, too.
  static func unused(inEntry entry: JSONText) -> [String] {
    func isSet(_ name: String) -> Bool {
      entry[name].map { $0.kind != .null && $0.string != "" } ?? false
    }
    let used: Set<String> =
      isSet("command") ? ofLocalEntry : ofRemoteEntry.union(addresses.filter(isSet).prefix(1))
    return entry.members.map(\.name).filter { isOfOneKind($0) && isSet($0) && !used.contains($0) }
  }

  private static func isOfOneKind(_ name: String) -> Bool {
    ofLocalEntry.contains(name) || ofRemoteEntry.contains(name) || addresses.contains(name)
  }

  /// The members beside the entries that aren't harmless, each with its path as its name.
  static func beside(entriesOf file: JSONText) -> [Member] {
    // VS Code's settings.json has it all within "mcp".
    let home: String = file["mcp"]?["servers"] == nil ? "" : "mcp."
    let members: [Member] = file.members.flatMap { name, value -> [Member] in
      guard sections.contains(name), value.kind == .object else { return [(name, value)] }
      return value.members.map { ("\(name).\($0)", $1) }
    }
    return members.flatMap { path, value -> [Member] in
      if path == home + "mcpServers" || path == home + "servers" { return [] }
      guard path == home + "inputs", value.kind == .array else { return [(path, value)] }
      return value.elements.flatMap(\.members).map { ("inputs.\($0)", $1) }
    }.filter { !HarmlessMembers.contains(besideEntries: $0.name, $0.value) }
  }

  /// The paths of the members that an object has more than once, at any depth.
  static func repeated(in json: JSONText) -> [String] {
    let counts: [String: Int] = Dictionary(json.members.map { ($0.name, 1) }, uniquingKeysWith: +)
    return counts.filter { $0.value > 1 }.keys.sorted()
      + json.members.flatMap { name, value in repeated(in: value).map { "\(name).\($0)" } }
      + json.elements.flatMap(repeated)
  }

  /// The names in quotes. A sentence never quotes a value, which may be secret.
  static func listed(_ names: [String]) -> String {
    names.map { "\"\($0)\"" }.joined(separator: ", ")
  }
}
