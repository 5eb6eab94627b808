import AloftSystem

/// Options that were not given on the command line: from the environment, then from a file.
///
/// Any notation with only one possible meaning is accepted; the rest is refused with its line
/// number and its name. Errors never show a whole line, because the file may be another one by
/// mistake, and contain secrets.
struct Settings {
  private var file: [String: String] = [:]
  private var path: String?
  private var variables: [String: String] = [:]
  /// Ignored parts, for the log.
  private(set) var notices: [String] = []
  /// Options that are present without a value.
  private(set) var empty: Set<String> = []

  private static let prefix = "ALOFT_NODE_"

  /// - Parameter path: a file with lines of `name = value`; empty lines and those that begin with #
  ///   are ignored.
  init(file path: String?, environment: [String: String] = Self.environment()) throws {
    try readVariables(environment)
    if let path = path ?? environment[Self.prefix + "CONFIG"], !path.isEmpty { try read(path) }
  }

  subscript(name: String) -> String? { variables[name] ?? file[name] }

  /// The file's path, if an option has its value from there.
  func source(of name: String) -> String? {
    variables[name] == nil && file[name] != nil ? path : nil
  }

  // MARK: The environment

  static func environment() -> [String: String] {
    var all: [String: String] = [:]
    var entry = unsafe environ
    while let text = unsafe entry.pointee {
      let parts = unsafe String(cString: text).split(separator: "=", maxSplits: 1)
      if let name = parts.first { all[String(name)] = parts.count > 1 ? String(parts[1]) : "" }
      unsafe entry += 1
    }
    return all
  }

  /// The variables that can say what one option is: its own, and the one that names the file.
  static func environment(of option: String) -> [String: String] {
    environment().filter { variable, _ in
      variable == prefix + "CONFIG"
        || variable.hasPrefix(prefix) && OptionNames.option(variable) == option
    }
  }

  private mutating func readVariables(_ environment: [String: String]) throws {
    for (variable, value) in environment.sorted(by: { $0.key < $1.key })
    where variable.hasPrefix(Self.prefix) && variable != Self.prefix + "CONFIG" {
      let written = String(variable.dropFirst(Self.prefix.count))
      guard let name = OptionNames.option(written) else {
        if Self.isOfService(written) { continue }
        if let near = OptionNames.near(written) {
          throw UserError(
            "\(variable) is no option: did you mean \(Self.variable(near))? Otherwise unset it")
        }
        notices.append("\(variable) is no option, and has no effect")
        continue
      }
      let value = String(PlainText.Line.trimmed(value))
      if value.isEmpty {
        notices.append("\(variable) is empty, and counts as not set")
        empty.insert(name)
      } else {
        try Self.refuseTypographic(value[...], name, variable)
        variables[name] = try Self.checked(Written.unquoted(value) ?? value, variable)
      }
    }
  }

  /// Kubernetes passes variables for each service to every container: one may be called aloft-node.
  private static func isOfService(_ name: String) -> Bool {
    name == "PORT" || name.hasPrefix("PORT_") || name.contains("SERVICE_")
  }

  static func variable(_ name: String) -> String {
    prefix + String(name.uppercased().map { $0 == "-" ? "_" : $0 })
  }

  // MARK: The file

  private mutating func read(_ path: String) throws {
    self.path = path
    let lines: [PlainText.Line]
    do { lines = try OperatorFile.text(path).lines } catch { throw UserError(error.description) }
    for line in lines where !line.isEmpty && !line.isComment {
      let (place, text) = ("\(path), line \(line.number)", line.text)
      guard let equals = text.firstIndex(of: "=") else {
        throw UserError("\(place): expected `name = value`. The options are \(OptionNames.list)")
      }
      let written = String(PlainText.Line.trimmed(text[..<equals]))
      let name = try Self.option(written, place)
      let rest: Substring = text[text.index(after: equals)...]
      try Self.refuseTypographic(rest, name, "\(place), \(name)")
      let value = try Self.value(rest, "\(place), \(name)")
      if value.isEmpty {
        notices.append("\(place): \(name) is empty, and counts as not set")
        empty.insert(name)
        continue
      }
      if let before = file.updateValue(try Self.checked(value, "\(place), \(name)"), forKey: name),
        before != value
      {
        notices.append("\(place): \(name) was given before; the last value counts")
      }
    }
  }

  private static func option(_ written: String, _ place: String) throws -> String {
    if let name = OptionNames.option(written) { return name }
    // Only names that resemble an option are shown: others may be secrets of another file.
    if let near = OptionNames.near(written) {
      throw UserError("\(place): `\(written)` is no option: did you mean `\(near)`?")
    }
    throw UserError(
      "\(place): the text before `=` is no option. The options are \(OptionNames.list)")
  }

  /// A list of seeds is read without any quotation marks.
  private static func refuseTypographic(_ value: Substring, _ name: String, _ place: String) throws
  {
    guard Written.isTypographic(value), name != "seeds" else { return }
    throw UserError("\(place): the value \(Written.typographicAdvice)")
  }

  /// The text behind the `=`, without quotation marks around it, and without a comment behind it.
  private static func value(_ text: Substring, _ place: String) throws -> String {
    let text = PlainText.Line.trimmed(text)
    if let first = text.first, Written.isQuote(first) {
      guard let end = text.dropFirst().lastIndex(of: first) else {
        throw UserError("\(place): the quotation mark is not closed")
      }
      let rest = PlainText.Line.trimmed(text[text.index(after: end)...])
      let inner = text[text.index(after: text.startIndex)..<end]
      // A comment behind it may contain quotation marks, too.
      if let comment = inner.firstRange(of: "\(text[end]) #") {
        return String(inner[..<comment.lowerBound])
      }
      guard rest.isEmpty || rest.first == "#" else {
        throw UserError("\(place): there is text after the closing quotation mark")
      }
      return String(inner.replacing("\\\"", with: "\"").replacing("\\\\", with: "\\"))
    }
    var previous: Character = " "
    for index in text.indices {
      if text[index] == "#", previous.isWhitespace {
        return String(PlainText.Line.trimmed(text[..<index]))
      }
      previous = text[index]
    }
    guard !text.contains(" ;"), !text.contains(" //") else {
      throw UserError(
        "\(place): a comment begins with #, and a value with ; or // needs quotes")
    }
    return String(text)
  }

  /// Refuses the names of variables that weren't replaced by their values.
  static func checked(_ value: String, _ place: String) throws -> String {
    let isVariable = value.first == "$" && value.dropFirst().first?.isLetter == true
    guard isVariable || value.contains("${") || value.contains("$(") else { return value }
    let fault: String = "contains a variable that was not replaced by its value"
    guard place.lowercased().hasSuffix("store") else {
      throw UserError("\(place): `\(value)` \(fault)")
    }
    // A connection string may have a password, with any characters.
    let hasName: Bool = value.split(separator: "$", omittingEmptySubsequences: false).dropFirst()
      .contains { part in
        let rest: Substring = part.dropFirst().drop { $0.isLetter || $0.isNumber || $0 == "_" }
        return ["()", "{}", "{:"].contains("\(part.prefix(1))\(rest.prefix(1))")
      }
    guard isVariable || hasName else { return value }
    throw UserError(
      "\(place): it \(fault). If that is a part of the password, write $ as %24 in a URL, or use "
        + "store-password-file")
  }
}
