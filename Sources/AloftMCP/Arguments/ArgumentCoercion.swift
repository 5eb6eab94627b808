/// Corrects what hosts do to arguments, which a model can't: by the schema, for any kind of tool.
package struct ArgumentCoercion: Sendable {
  /// Of values, and of references that lead to references.
  private static let depthMax: Int = 64

  private let root: JSONText
  private let dropsUnknown: Bool
  private let dropsEmpty: Bool

  /// JSON in a string is always read where the schema allows no string.
  /// - Parameters:
  ///   - dropsUnknown: leaves out members that the schema forbids.
  ///   - dropsEmpty: leaves out members that are `""` where the schema has no place for that.
  package init(_ schema: JSON, dropsUnknown: Bool, dropsEmpty: Bool) {
    root = (try? JSONScanner.check(schema.bytes)) ?? .emptyObject
    self.dropsUnknown = dropsUnknown
    self.dropsEmpty = dropsEmpty
  }

  /// Nil if there is nothing to correct.
  package func coerce(_ arguments: JSONText) -> JSONText? {
    coerce(arguments, alternatives([root]), depth: 0).flatMap { try? JSONScanner.check($0.bytes) }
  }

  /// Reads the arguments as they are, and only if that fails, corrected.
  func read<Value>(
    _ arguments: JSONText, by read: (JSONText) throws(ArgumentError) -> Value
  ) throws(ArgumentError) -> Value {
    do { return try read(arguments) } catch {
      guard let corrected = coerce(arguments) else { throw error }
      return try read(corrected)
    }
  }

  /// The schemas of which a value has to fit one, without references.
  private func alternatives(_ schemas: [JSONText]) -> [JSONText] {
    var (left, found): ([JSONText], [JSONText]) = (schemas, [])
    var seen: Set<Range<Int>> = []
    while let schema = left.popLast() {
      guard seen.insert(schema.range).inserted else { continue }
      if schema["type"] != nil {
        found.append(schema)
      } else if let target = schema["$ref"].flatMap(root.resolving) {
        left.append(target)
      } else if let parts = schema["anyOf"] ?? schema["oneOf"] ?? schema["allOf"] {
        left += parts.elements
      } else if schema.boolean != false {
        found.append(schema)
      }
    }
    return found
  }

  private func fitting(_ value: JSONText, _ schemas: [JSONText]) -> [JSONText] {
    schemas.filter { $0["type"]?.typeNames.contains(where: value.isOfType) ?? true }
  }

  private func coerce(_ value: JSONText, _ schemas: [JSONText], depth: Int) -> JSON? {
    guard !schemas.isEmpty, depth < Self.depthMax else { return .none }
    let fits: [JSONText] = fitting(value, schemas)
    switch value.kind {
    case .string where fits.isEmpty:
      guard let inner = try? JSONText(parsing: value.string ?? ""),
        inner.kind == .null || !fitting(inner, schemas).isEmpty
      else { return .none }
      return coerce(inner, schemas, depth: depth + 1) ?? .text(inner)
    case .array:
      let items: [JSONText] = alternatives(fits.compactMap { $0["items"] })
      let first: [JSONText] = fits.first?["prefixItems"]?.elements ?? []
      var isChanged: Bool = false
      let all: [JSON] = value.elements.enumerated().map { index, element in
        let parts: [JSONText] = index < first.count ? alternatives([first[index]]) : items
        guard let new = coerce(element, parts, depth: depth + 1) else { return .text(element) }
        isChanged = true
        return new
      }
      return isChanged ? .array(all) : .none
    case .object where !fits.isEmpty: return coerceMembers(value, fits, depth: depth + 1)
    default: return .none
    }
  }

  private func coerceMembers(_ object: JSONText, _ schemas: [JSONText], depth: Int) -> JSON? {
    let objects: [(properties: JSONText?, others: JSONText)] = schemas.map { schema in
      let others: JSONText? =
        schema["patternProperties"] == nil ? schema["additionalProperties"] : nil
      return (schema["properties"], others ?? .emptyObject)
    }
    var members: [(name: String, value: JSON)] = []
    var isChanged: Bool = false
    for (name, value) in object.members {
      let declared: [JSONText] = objects.compactMap { $0.properties?[name] }
      let parts: [JSONText] = alternatives(declared.isEmpty ? objects.map(\.others) : declared)
      if parts.isEmpty ? dropsUnknown : dropsEmpty && isBlank(value, parts) {
        isChanged = true
      } else if let new = coerce(value, parts, depth: depth) {
        isChanged = true
        members.append((name, new))
      } else {
        members.append((name, .text(value)))
      }
    }
    return isChanged ? .object(members) : .none
  }

  private func isBlank(_ value: JSONText, _ schemas: [JSONText]) -> Bool {
    guard value.kind == .string, value.range.count == 2 else { return false }
    return fitting(value, schemas).allSatisfy { schema in
      schema["format"] != nil || schema["enum"]?.elements.allSatisfy { $0.string != "" } == true
    }
  }
}
