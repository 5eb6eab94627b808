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
      return try readCorrected(arguments, after: error, by: read)
    }
  }

  /// Throws `failure` again if there is nothing to correct.
  func readCorrected<Value>(
    _ arguments: JSONText, after failure: ArgumentError,
    by read: (JSONText) throws(ArgumentError) -> Value
  ) throws(ArgumentError) -> Value {
    let corrected: JSONText? = coerce(arguments)
    guard corrected != nil || dropsUnknown else { throw failure }
    // The schema of a plain `Decodable` type forbids no member, so its decoding has to drop them.
    return try MemberUses.dropsUnknown.withValue(dropsUnknown) {
      Result { () throws(ArgumentError) in try read(corrected ?? arguments) }
    }.get()
  }

  /// Throws if the arguments have a member that the schema forbids, at any depth.
  package func checkMembers(_ arguments: JSONText) throws(ArgumentError) {
    try checkMembers(arguments, alternatives([root]), at: [])
  }

  private func checkMembers(
    _ value: JSONText, _ schemas: [JSONText], at path: [any CodingKey]
  ) throws(ArgumentError) {
    let fits: [JSONText] = fitting(value, schemas)
    if fits.isEmpty { return }
    if value.kind == .array {
      for (index, element) in value.elements.enumerated() {
        let place: [any CodingKey] = path + [PathKey(intValue: index)]
        try checkMembers(element, self.schemas(ofElement: index, in: fits), at: place)
      }
    }
    guard value.kind == .object else { return }
    for (name, member) in value.members {
      let parts: [JSONText] = self.schemas(ofMember: name, in: fits)
      let place: [any CodingKey] = path + [PathKey(stringValue: name)]
      if parts.isEmpty {
        let known: [String] = fits.flatMap { $0["properties"]?.members.map(\.name) ?? [] }
        throw ArgumentError(
          ArgumentList.faults(unknown: [PathKey.place(place)], known: known)[0])
      }
      try checkMembers(member, parts, at: place)
    }
  }

  private func schemas(ofElement index: Int, in arrays: [JSONText]) -> [JSONText] {
    let first: [JSONText] = arrays.first?["prefixItems"]?.elements ?? []
    return alternatives(index < first.count ? [first[index]] : arrays.compactMap { $0["items"] })
  }

  /// None if the member is forbidden.
  private func schemas(ofMember name: String, in objects: [JSONText]) -> [JSONText] {
    let declared: [JSONText] = objects.compactMap { $0["properties"]?[name] }
    guard declared.isEmpty else { return alternatives(declared) }
    return alternatives(
      objects.map {
        ($0["patternProperties"] == nil ? $0["additionalProperties"] : nil) ?? .emptyObject
      })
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
      var isChanged: Bool = false
      let all: [JSON] = value.elements.enumerated().map { index, element in
        let parts: [JSONText] = self.schemas(ofElement: index, in: fits)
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
    var members: [(name: String, value: JSON)] = []
    var isChanged: Bool = false
    for (name, value) in object.members {
      let parts: [JSONText] = self.schemas(ofMember: name, in: schemas)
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
