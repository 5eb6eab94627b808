import AloftMCP

/// Knows the members of a file of servers that the gateway reads, and so finds all others.
enum UnknownMembers {
  typealias Member = (name: String, value: JSONText)

  private static let ofAnyEntry: Set<String> = ["envFile", "processes", "share", "spares"]
  private static let ofLocalEntry: Set<String> = ["args", "command", "cwd", "env"]
  /// All but `id` and `default` describe the editor's prompt.
  private static let ofInput: Set<String> = ["default", "description", "id", "password", "type"]

  /// Those of an entry, including what only the other kind of server has.
  static func all(inEntry entry: JSONText) -> [Member] {
    func first(_ names: String...) -> String? {
      names.first { name in entry[name].map { $0.kind != .null && $0.string != "" } ?? false }
    }
    let ofRemoteEntry: Set<String> = ["headers", first("httpUrl", "url", "serverUrl") ?? "url"]
    let known: Set<String> = first("command") == nil ? ofRemoteEntry : ofLocalEntry
    return entry.members.filter { name, value in
      if name == "type" || name == "transport" { return value.kind != .string }
      return !known.contains(name) && !ofAnyEntry.contains(name)
        && !EntryRestrictions.isSwitch(name) && ServerEntry.Filter.isDenial(name) == nil
    }
  }

  /// Those beside the entries, each with its path as its name.
  /// - Parameter applied: the paths of those that restrict a server, and so aren't unknown.
  static func all(inFile file: JSONText, applied: Set<String>) -> [Member] {
    // VS Code's settings.json has it all within "mcp".
    let isNested: Bool = file["mcp"]?["servers"] != nil
    let outer: [Member] = file.members.filter {
      $0.name != "$schema" && ($0.name != "mcp" || $0.value.kind != .object)
    }
    let inner: [Member] = unknown(among: file["mcp"]?.members ?? [], hasEntries: isNested)
    return (unknown(among: outer, hasEntries: !isNested) + inner.map { ("mcp.\($0)", $1) })
      .flatMap { parts(of: $0, beside: applied) }
  }

  /// A member itself; or, if something in it is applied, the rest of it.
  private static func parts(of member: Member, beside applied: Set<String>) -> [Member] {
    if applied.contains(member.name) || FileRestrictions.isKnownList(member.name, member.value) {
      return []
    }
    let inner: [Member] = member.value.members.map { ("\(member.name).\($0)", $1) }
    let rest: [Member] = inner.flatMap { parts(of: $0, beside: applied) }
    return rest.map(\.name) == inner.map(\.name) ? [member] : rest
  }

  private static func unknown(among members: [Member], hasEntries: Bool) -> [Member] {
    members.flatMap { name, value -> [Member] in
      if FileRestrictions.isKnownList(name, value) { return [] }
      if hasEntries, name == "mcpServers" || name == "servers" { return [] }
      guard hasEntries, name == "inputs", value.kind == .array else { return [(name, value)] }
      return value.elements.flatMap(\.members)
        .filter { !ofInput.contains($0.name) || $0.value.kind == .object }
        .map { ("inputs.\($0)", $1) }
    }
  }

  /// The paths of the members that an object has more than once, at any depth.
  static func repeated(in json: JSONText) -> [String] {
    let counts: [String: Int] = Dictionary(json.members.map { ($0.name, 1) }, uniquingKeysWith: +)
    return counts.filter { $0.value > 1 }.keys.sorted()
      + json.members.flatMap { name, value in repeated(in: value).map { "\(name).\($0)" } }
      + json.elements.flatMap(repeated)
  }

  /// One sentence about all of them, if there are any. It quotes no value, which may be secret.
  static func warnings(about members: [Member], of owner: String) -> [String] {
    guard !members.isEmpty else { return [] }
    let names: String = members.map { "\"\($0.name)\"" }.joined(separator: ", ")
    return ["\(owner): unknown here: \(names); correct or remove what no other program needs"]
  }
}
