extension JSON {
  /// The JSON Schema of a type, found by running its `init(from:)` with sample values.
  ///
  /// If the initializer refuses those, the schema leaves the rest open. Such a type can conform to
  /// ``ArgumentValue`` and state its schema.
  public static func schema(of type: (some Decodable).Type) -> JSON {
    SchemaDefinitions.collect { Shape.of(type).schema }
  }

  /// Sets members of an object, in place of those that it has of their names.
  func setting(_ more: [(name: String, value: JSON)]) -> JSON {
    guard case .object(var members) = adding([]) else { return self }
    for one in more {
      members.removeAll { $0.name == one.name }
      members.append(one)
    }
    return .object(members)
  }
}

/// A type's schema, and a value of it, with which the initializer of an enclosing type can go on.
struct Shape {
  var schema: JSON
  var sample: Any?

  static func of<Value>(_ type: Value.Type) -> Shape {
    if let known = type as? any KnownShape.Type, let shape = known.shape { return shape }
    if let arguments = type as? any ToolArguments.Type {
      return Shape(schema: arguments.schema, sample: arguments.init())
    }
    var shape: Shape = (type as? any Decodable.Type).map { decoding($0) } ?? Shape(schema: [:])
    if let own = type as? any ArgumentValue.Type {
      // It may be stated in terms of the one that was found.
      let found: JSON = shape.schema
      shape.schema =
        stating.get().contains(ObjectIdentifier(type))
        ? found : stating.withValue(stating.get() + [ObjectIdentifier(type)]) { own.schema }
    }
    return shape
  }

  private static let stating: TaskLocal<[ObjectIdentifier]> = TaskLocal(wrappedValue: [])

  private static func decoding<Value: Decodable>(_ type: Value.Type) -> Shape {
    if let coding = FoundationBridge.support?.coding(of: type) {
      return Shape(schema: coding.schema, sample: coding.sample)
    }
    if let integer = type as? any FixedWidthInteger.Type { return whole(integer) }
    if type == String.self { return Shape(schema: String.schema, sample: "1") }
    if type == Bool.self { return Shape(schema: Bool.schema, sample: false) }
    if type == Double.self { return Shape(schema: Double.schema, sample: 1.0) }
    if type == Float.self { return Shape(schema: Double.schema, sample: Float(1)) }
    if let choices = choices(of: type) {
      let kind: JSON? =
        switch choices[0] {
        case .string: .string("string")
        case .integer: .string("integer")
        case .number: .string("number")
        default: .none
        }
      return Shape(
        schema: .members(("type", kind), ("enum", .array(choices))),
        sample: enumerationCases(of: type)?.first)
    }
    var sample: Value?
    let schema: JSON = SchemaDefinitions.schema(of: type) { ShapeProbe.run(&sample) }
    return Shape(schema: schema, sample: sample)
  }

  private static func whole<Integer: FixedWidthInteger>(_: Integer.Type) -> Shape {
    let isNarrow: Bool = Integer.bitWidth < 64
    let minimum: Int? = isNarrow || !Integer.isSigned ? Int(Integer.min) : nil
    let maximum: Int? = isNarrow ? Int(Integer.max) : nil
    return Shape(
      schema: .members(
        ("type", "integer"), ("minimum", minimum.map(JSON.integer)),
        ("maximum", maximum.map(JSON.integer))), sample: 1 as Integer)
  }

  /// The values of an enumeration with raw values.
  static func choices<Value>(of type: Value.Type) -> [JSON]? {
    guard type is any RawRepresentable.Type else { return nil }
    let all: [JSON] = enumerationCases(of: type)?.compactMap { json(of: $0) } ?? []
    return all.isEmpty ? nil : all
  }

  /// The JSON of a value that can be encoded, or whose raw values can.
  static func json(of value: Any) -> JSON? {
    if let value = value as? any Encodable { return try? JSON(value) }
    if let value = value as? any RawRepresentable { return json(of: value.rawValue) }
    guard let elements = value as? [Any] else { return .none }
    let all: [JSON] = elements.compactMap(json)
    return all.count == elements.count ? .array(all) : .none
  }
}

/// A container, which has a sample even if its elements have none.
private protocol KnownShape {
  static var shape: Shape? { get }
}

/// An optional value, of whatever type.
protocol AnyOptional {
  static var wrappedSchema: JSON { get }
  var isNil: Bool { get }
}

extension Optional: KnownShape, AnyOptional {
  static var wrappedSchema: JSON { Shape.of(Wrapped.self).schema }
  var isNil: Bool { self == nil }

  fileprivate static var shape: Shape? {
    Shape(schema: ["anyOf": [wrappedSchema, ["type": "null"]]], sample: .some(Self.none as Any))
  }
}

extension Array: KnownShape {
  fileprivate static var shape: Shape? {
    Shape(schema: ["type": "array", "items": Shape.of(Element.self).schema], sample: Self())
  }
}

extension Set: KnownShape {
  fileprivate static var shape: Shape? {
    let items: JSON = Shape.of(Element.self).schema
    return Shape(schema: ["type": "array", "items": items, "uniqueItems": true], sample: Self())
  }
}

extension Dictionary: KnownShape {
  fileprivate static var shape: Shape? {
    let values: JSON = Shape.of(Value.self).schema
    if Key.self is any CodingKeyRepresentable.Type {
      return Shape(schema: ["type": "object", "additionalProperties": values], sample: Self())
    }
    // Codable writes other keys and their values in turn.
    let items: JSON = ["anyOf": [Shape.of(Key.self).schema, values]]
    return Shape(schema: ["type": "array", "items": items], sample: Self())
  }
}
