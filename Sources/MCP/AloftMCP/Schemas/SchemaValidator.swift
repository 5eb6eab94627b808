/// Checks values against a JSON Schema (2020-12). `format` is an annotation, as the standard says.
struct SchemaValidator: @unchecked Sendable {
  // @unchecked: immutable after `init`; a `Regex` without transforms may be used by many threads.
  let root: JSONText
  private(set) var patterns: [String: Regex<AnyRegexOutput>] = [:]
  private var references: Set<String> = []

  private static let unsupported: Set<String> = [
    "$dynamicRef", "$recursiveRef", "unevaluatedItems", "unevaluatedProperties", "dependencies",
    "additionalItems",
  ]

  /// - Throws: if the schema demands something that wouldn't be checked.
  init(_ schema: JSON) throws(ArgumentError) {
    do { root = try JSONScanner.check(schema.bytes) } catch { throw ArgumentError("\(error)") }
    try prepare(root)
  }

  private mutating func prepare(_ schema: JSONText) throws(ArgumentError) {
    guard schema.kind == .object || schema.kind == .boolean else {
      throw ArgumentError("a schema must be an object or a boolean, not \(schema.text.prefix(60))")
    }
    for (keyword, value) in schema.members {
      switch keyword {
      case "$ref":
        guard let target = root.resolving(value) else {
          throw ArgumentError("$ref \(value.text) must point into the schema, as \"#/$defs/name\"")
        }
        if references.insert(value.text).inserted { try prepare(target) }
      case "pattern": try compile(value.string ?? "")
      case "properties", "patternProperties", "dependentSchemas":
        for (name, part) in value.members {
          if keyword == "patternProperties" { try compile(name) }
          try prepare(part)
        }
      case "allOf", "anyOf", "oneOf", "prefixItems":
        for part in value.elements { try prepare(part) }
      case "items", "contains", "additionalProperties", "propertyNames", "not", "if", "then",
        "else":
        try prepare(value)
      case _ where Self.unsupported.contains(keyword):
        throw ArgumentError("'\(keyword)' is not supported: leave it out, and check in the tool")
      default: break
      }
    }
  }

  private mutating func compile(_ pattern: String) throws(ArgumentError) {
    do {
      patterns[pattern] = try Regex(pattern).matchingSemantics(.unicodeScalar).asciiOnlyDigits()
        .asciiOnlyWordCharacters().wordBoundaryKind(.simple)
    } catch { throw ArgumentError("the pattern '\(pattern)' is invalid: \(error)") }
  }

  /// - Throws: an error that names the first ten faults.
  func check(_ value: JSONText) throws(ArgumentError) {
    var validation: Validation = Validation(self, steps: 10_000 + 16 * value.range.count)
    validation.check(value, root)
    if validation.isExhausted { throw ArgumentError("is nested too deeply to be checked") }
    if !validation.faults.isEmpty { throw ArgumentError(validation.faults.joined(separator: "; ")) }
  }
}

extension JSONText {
  /// The part of this schema that a `$ref` names by a JSON pointer.
  func resolving(_ reference: JSONText) -> JSONText? {
    guard let text = reference.string.flatMap({ URITemplate.decode($0[...]) }) else { return nil }
    let steps: [Substring] = text.split(separator: "/", omittingEmptySubsequences: false)
    guard steps.first == "#" else { return nil }
    var place: JSONText? = self
    for step in steps.dropFirst() {
      if place?.kind == .array, let index = Int(step), index >= 0 {
        place = place?.elements.dropFirst(index).first
      } else {
        place = place?[String(step.replacing("~1", with: "/").replacing("~0", with: "~"))]
      }
    }
    return place
  }

  /// The names in a schema's `type`, which is one or a list.
  var typeNames: [String] { string.map { [$0] } ?? elements.compactMap(\.string) }

  func isOfType(_ name: String) -> Bool {
    name == "integer" ? number.map { $0 == $0.rounded() } ?? false : kind.rawValue == name
  }
}
