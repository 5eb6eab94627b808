/// One walk of a ``SchemaValidator`` over a value.
struct Validation {
  private static let faultsMax: Int = 10
  /// Three schemas for each level that a value can have.
  private static let depthMax: Int = 200

  private let validator: SchemaValidator
  /// Alternatives within alternatives would take exponential time.
  private var steps: Int
  private var depth: Int = 0
  private var path: [PathKey] = []
  private(set) var faults: [String] = []

  var isExhausted: Bool { steps <= 0 }

  init(_ validator: SchemaValidator, steps: Int) {
    self.validator = validator
    self.steps = steps
  }

  mutating func check(_ value: JSONText, _ schema: JSONText) {
    steps = depth < Self.depthMax ? steps - 1 - value.range.count / 64 : 0
    guard !isExhausted, faults.count < Self.faultsMax else { return }
    depth += 1
    defer { depth -= 1 }
    if schema.boolean == false { return fail("is not allowed") }
    if let types = schema["type"]?.typeNames, !types.contains(where: value.isOfType) {
      return expect("of type \(types.joined(separator: " or "))", value)
    }
    for choices in [schema["enum"]?.elements, schema["const"].map { [$0] }] {
      guard let choices, !choices.map(\.canonical).contains(value.canonical) else { continue }
      expect("one of \(choices.map(\.text).joined(separator: ", "))", value)
    }
    switch value.kind {
    case .number: checkNumber(value, schema)
    case .string: checkString(value, schema)
    case .array: checkArray(value.elements, schema)
    case .object: checkObject(value, schema)
    case .boolean, .null: break
    }
    checkCombinations(value, schema)
  }

  private mutating func check(_ value: JSONText, _ schema: JSONText, at key: PathKey) {
    path.append(key)
    check(value, schema)
    path.removeLast()
  }

  private mutating func fail(_ reason: String, member: String? = nil) {
    guard faults.count < Self.faultsMax else { return }
    let place: [PathKey] = path + (member.map { [PathKey(stringValue: $0)] } ?? [])
    faults.append(ArgumentError(reason, at: place).description)
  }

  private mutating func expect(_ expected: String, _ value: JSONText) {
    fail(ArgumentError(expected: expected, got: value).description)
  }

  /// The first fault against a schema that needn't be met.
  private mutating func attempt(_ value: JSONText, _ schema: JSONText) -> String? {
    let before: [String] = exchange(&faults, with: [])
    check(value, schema)
    return exchange(&faults, with: before).first
  }

  private mutating func checkCombinations(_ value: JSONText, _ schema: JSONText) {
    if let target = schema["$ref"].flatMap(validator.root.resolving) { check(value, target) }
    for part in schema["allOf"]?.elements ?? [] { check(value, part) }
    for keyword in ["anyOf", "oneOf"] {
      guard let parts = schema[keyword]?.elements else { continue }
      let reasons: [String] = parts.compactMap { attempt(value, $0) }
      if reasons.count == parts.count {
        fail("fits no alternative (\(reasons.joined(separator: ", or ").prefix(500)))")
      } else if keyword == "oneOf", parts.count - reasons.count > 1 {
        fail("must fit exactly one alternative, not \(parts.count - reasons.count)")
      }
    }
    if let part = schema["not"], attempt(value, part) == nil { fail("must not fit \(part.text)") }
    if let test = schema["if"], let part = schema[attempt(value, test) == nil ? "then" : "else"] {
      check(value, part)
    }
  }

  private mutating func checkNumber(_ value: JSONText, _ schema: JSONText) {
    guard let number = value.number else { return expect("a finite number", value) }
    let bounds: [(keyword: String, words: String, orders: ClosedRange<Int>)] = [
      ("minimum", "at least", 0...1), ("exclusiveMinimum", "more than", 1...1),
      ("maximum", "at most", -1...0), ("exclusiveMaximum", "less than", -1 ... -1),
    ]
    func compare<Number: Comparable>(_ a: Number, _ b: Number) -> Int { a < b ? -1 : a > b ? 1 : 0 }
    for (keyword, words, orders) in bounds {
      guard let bound = schema[keyword], let limit = bound.number else { continue }
      var order: Int = compare(number, limit)
      if let a = value.integer, let b = bound.integer { order = compare(a, b) }
      if !orders.contains(order) { expect("\(words) \(bound.text)", value) }
    }
    if let step = schema["multipleOf"], let size = step.number {
      // 19.99 / 0.01 is no whole number in binary.
      let quotient: Double = number / size
      var isMultiple: Bool = abs(quotient - quotient.rounded()) <= 4 * quotient.ulp
      if let a = value.integer, let b = step.integer { isMultiple = a.isMultiple(of: b) }
      if !isMultiple { expect("a multiple of \(step.text)", value) }
    }
  }

  /// - Parameter suffix: of the keywords, as "Items" for `minItems` and `maxItems`.
  private mutating func checkCount(
    _ count: Int, _ unit: String, _ suffix: String, _ schema: JSONText, least: Int = 0
  ) {
    let least: Int = schema["min" + suffix]?.integer ?? least
    if count < least { fail("must have at least \(least) \(unit), not \(count)") }
    if let most = schema["max" + suffix]?.integer, count > most {
      fail("must have at most \(most) \(unit), not \(count)")
    }
  }

  private func matches(_ text: String, _ pattern: String) -> Bool {
    (try? validator.patterns[pattern]?.firstMatch(in: text)) != nil
  }

  private mutating func checkString(_ value: JSONText, _ schema: JSONText) {
    let text: String = value.string ?? ""
    let before: Int = faults.count
    checkCount(text.unicodeScalars.count, "characters", "Length", schema)
    // So a maximum length bounds the time of a match, too.
    guard faults.count == before, let pattern = schema["pattern"]?.string else { return }
    if !matches(text, pattern) { expect("a string that matches \(pattern)", value) }
  }

  private mutating func checkArray(_ elements: [JSONText], _ schema: JSONText) {
    checkCount(elements.count, "elements", "Items", schema)
    let first: [JSONText] = schema["prefixItems"]?.elements ?? []
    let others: JSONText? = schema["items"]
    for (index, element) in elements.enumerated() {
      guard let part = index < first.count ? first[index] : others else { break }
      check(element, part, at: PathKey(intValue: index))
    }
    if schema["uniqueItems"]?.boolean == true, Set(elements.map(\.canonical)).count < elements.count
    {
      fail("must have no element twice")
    }
    if let part = schema["contains"] {
      let count: Int = elements.count { attempt($0, part) == nil }
      checkCount(count, "elements that fit \(part.text)", "Contains", schema, least: 1)
    }
  }

  private mutating func checkObject(_ value: JSONText, _ schema: JSONText) {
    let properties: JSONText? = schema["properties"]
    let patterned: [(name: String, value: JSONText)] = schema["patternProperties"]?.members ?? []
    var required: [JSONText] = schema["required"]?.elements ?? []
    var names: Set<String> = []
    for (name, member) in value.members where faults.count < Self.faultsMax {
      if !names.insert(name).inserted { fail("is given twice", member: name) }
      var parts: [JSONText] = patterned.filter { matches(name, $0.name) }.map(\.value)
      if let own = properties?[name] { parts.append(own) }
      if parts.isEmpty, let other = schema["additionalProperties"] { parts = [other] }
      for part in parts { check(member, part, at: PathKey(stringValue: name)) }
      if let part = schema["propertyNames"], let text = try? JSONScanner.check(name.json.bytes) {
        check(text, part, at: PathKey(stringValue: name))
      }
      required += schema["dependentRequired"]?[name]?.elements ?? []
      if let part = schema["dependentSchemas"]?[name] { check(value, part) }
    }
    checkCount(names.count, "members", "Properties", schema)
    for name in required.compactMap(\.string) where !names.contains(name) {
      fail("is missing", member: name)
    }
  }
}

extension JSONText {
  /// The same bytes for equal values, however they are written.
  fileprivate var canonical: [UInt8] { sorted.bytes }

  private var sorted: JSON {
    switch kind {
    case .object:
      .object(members.sorted { $0.name < $1.name }.map { (name: $0.name, value: $0.value.sorted) })
    case .array: .array(elements.map(\.sorted))
    default: json
    }
  }
}
