package import AloftMCP
import AloftSystem

/// Replaces `${...}` in the values of a file, as VS Code, Cursor and Claude Code do.
package struct Variables {
  var environment: [String: String]
  /// The project's folder, from which relative paths lead.
  let workspace: String
  /// The defaults of VS Code's `inputs`.
  var inputs: [String: String]
  var replaces: Bool

  package init(
    environment: [String: String], workspace: String, inputs: [String: String] = [:],
    replaces: Bool = true
  ) {
    self.environment = environment
    self.workspace = workspace
    self.inputs = inputs
    self.replaces = replaces
  }

  /// For a policy. All processes inherit the gateway's environment, so that is no place for one
  /// principal's secret.
  static let literal = Variables(environment: [:], workspace: "", replaces: false)

  /// The folder of a file, or the one that holds its `.vscode` or `.cursor`.
  static func workspace(of path: String) -> String {
    let folder: String = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    guard let real = unsafe realpath(folder, nil) else { return folder }
    defer { unsafe free(real) }
    var parts: [Substring] = unsafe String(cString: real).split(separator: "/")
    if parts.last == ".vscode" || parts.last == ".cursor" { parts.removeLast() }
    return "/" + parts.joined(separator: "/")
  }

  /// A string with its variables replaced, or a number or a boolean as it is written.
  package func text(_ value: JSONText, _ what: String) throws(Complaint) -> String {
    if value.kind == .number || value.kind == .boolean { return value.text }
    guard var rest = value.string?[...], !rest.utf8.contains(0) else {
      throw Complaint("\(what) must be a string without NUL")
    }
    var result: String = ""
    while replaces, let open = rest.firstRange(of: "${"),
      let close = rest[open.upperBound...].firstIndex(of: "}")
    {
      let found: String? = try self.value(of: String(rest[open.upperBound..<close]))
      result += found.map { rest[..<open.lowerBound] + $0 } ?? rest[...close]
      rest = rest[close...].dropFirst()
    }
    return result + rest
  }

  /// An absolute path. One of Windows stays as it is, to be reported so.
  func path(_ text: String) -> String {
    if text == "~" || text.hasPrefix("~/"), let home = environment["HOME"] {
      return home + text.dropFirst()
    }
    return text.hasPrefix("/") || text.dropFirst().hasPrefix(":") ? text : "\(workspace)/\(text)"
  }

  /// The variables of an `env` object.
  func table(_ object: JSONText?) throws(Complaint) -> [String: String] {
    guard let object, object.kind != .null else { return [:] }
    guard object.kind == .object else { throw Complaint("\"env\" must be an object") }
    var all: [String: String] = [:]
    for (name, value) in object.members where value.kind != .null {
      guard !name.isEmpty, !name.utf8.contains(where: { $0 == 0 || $0 == 0x3D }) else {
        throw Complaint("a name in \"env\" is empty, or has = or NUL in it")
      }
      all[name] = try text(value, "the variable \(name)")
    }
    return all
  }

  /// Nil for what is no variable, such as `${1}` in a script.
  private func value(of reference: String) throws(Complaint) -> String? {
    switch reference {
    case "workspaceFolder", "workspaceRoot": return workspace
    case "workspaceFolderBasename": return String(workspace.split(separator: "/").last ?? "")
    case "pathSeparator", "/": return "/"
    case "userHome": return try value(of: "HOME")
    default: break
    }
    if reference.hasPrefix("input:") {
      let id = String(reference.dropFirst("input:".count))
      let name = "ALOFT_INPUT_" + String(id.uppercased().map { Self.isOfNames($0) ? $0 : "_" })
      if let value = environment[name] ?? inputs[id] { return value }
      throw Complaint("the input '\(id)' has no value: set the environment variable \(name)")
    }
    if ["command:", "config:", "workspaceFolder:"].contains(where: reference.hasPrefix) {
      throw Complaint("only the editor knows ${\(reference)}: write its value instead")
    }
    let plain: Substring = reference.trimmingPrefix("env:")
    let name = String(plain.prefix(while: Self.isOfNames))
    let rest: Substring = plain.dropFirst(name.count)
    guard name.first?.isNumber == false, rest.isEmpty || rest.hasPrefix(":-") else { return nil }
    if let value = environment[name], rest.isEmpty || !value.isEmpty { return value }
    guard rest.isEmpty else { return String(rest.dropFirst(2)) }
    throw Complaint("the variable \(name) is not set: set it, or write ${\(name):-DEFAULT}")
  }

  static func isOfNames(_ letter: Character) -> Bool {
    letter.isASCII && (letter.isLetter || letter.isNumber || letter == "_")
  }
}
