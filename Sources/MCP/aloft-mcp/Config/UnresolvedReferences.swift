/// Finds each `${...}` that would reach a server as text.
enum UnresolvedReferences {
  /// A sentence for each value of a server that has one.
  /// - Parameter entry: its text in the file. What has come from elsewhere is never quoted.
  static func warnings(about server: ServerDefinition, of owner: String, entry: String) -> [String]
  {
    var values: [(place: String, text: String)] = server.words.enumerated().map {
      ($0 == 0 ? "\"command\"" : "element \($0) of \"args\"", $1)
    }
    values.append(("\"cwd\"", server.directory ?? ""))
    values.append(("\"url\"", server.remote?.url.text ?? ""))
    values += server.environment.map { ("the variable \($0)", $1) }
    values += (server.remote?.headers ?? [:]).map { ("the header \($0)", $1) }
    let advice: String =
      "an entry has ${NAME} and ${input:ID}, and only a policy's headers have claims and files"
    return values.flatMap { place, text in
      references(in: text).map {
        "\(owner): \(entry.contains($0) ? $0 : "${...}") in \(place) stays as it is: \(advice)"
      }
    }.sorted()
  }

  /// Likewise for the variables of a policy.
  static func warnings(about policy: Policy) -> [String] {
    policy.principals.flatMap { principal, rules in
      rules.credentials.variables.flatMap(\.values).joined().flatMap { name, text in
        references(in: text ?? "").map {
          "principal '\(principal)': \($0) in the variable \(name) stays as it is: "
            + "a policy's \"env\" is literal, so write the value"
        }
      }
    }.sorted()
  }

  /// All but those of claims and files may be parts of passwords, and are abbreviated.
  private static func references(in text: String) -> [String] {
    text.ranges(of: "${").map { start in
      let rest: Substring = text[start.lowerBound...]
      guard rest.hasPrefix("${claim:") || rest.hasPrefix("${file:") else { return "${...}" }
      return rest.firstIndex(of: "}").map { String(rest[...$0]) } ?? "${...}"
    }
  }
}
