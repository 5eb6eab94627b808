/// The forms of elicitation, whose schemas are a small part of JSON Schema.
enum Form {
  private static let types: Set<String> = ["string", "number", "integer", "boolean"]
  private static let formats: Set<String> = ["email", "uri", "date", "date-time"]

  /// The schema of a form with the members of an object.
  /// - Throws: ``ArgumentError`` for a member that no form can have.
  static func schema(_ object: JSON) throws -> JSON {
    let members = try JSONScanner.check(object.bytes).members
    return .object(
      try members.filter { $0.name != "additionalProperties" }.map { name, value in
        guard name == "properties" else { return (name, .text(value)) }
        return (name, .object(try value.members.map { ($0.name, try field($0.name, $0.value)) }))
      })
  }

  private static func field(_ name: String, _ schema: JSONText) throws(ArgumentError) -> JSON {
    let type: String = schema["type"]?.string ?? ""
    let hasChoices: Bool = schema["items"]?["enum"] != nil || schema["items"]?["anyOf"] != nil
    guard types.contains(type) || type == "array" && hasChoices else {
      throw ArgumentError(
        "a form can't have '\(name)': its fields are strings, numbers, truth values, enumerations "
          + "and lists of enumerations")
    }
    return .object(
      schema.members.filter { $0.name != "format" || formats.contains($0.value.string ?? "") }
        .map { ($0.name, .text($0.value)) })
  }
}
