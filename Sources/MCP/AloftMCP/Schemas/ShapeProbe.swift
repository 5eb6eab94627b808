/// A decoder that notes what a type asks for, and gives it samples.
final class ShapeProbe: Decoder, SingleValueDecodingContainer {
  private struct NoSample: Error {}

  private enum Form {
    case unknown
    case object
    case array
  }

  private var form: Form = .unknown
  /// What was asked for as a single value; several if the type has tried one after the other.
  private var values: [JSON] = []
  private var members: [(name: String, probe: ShapeProbe)] = []
  private var optionalNames: Set<String> = []
  /// All names of the coding keys, where they can be listed.
  private var keyNames: [String] = []
  private var elements: [ShapeProbe] = []
  /// The type reads elements until there are no more.
  private var isList: Bool = false
  /// An enumeration asks for all keys to learn its case. It is shown this one.
  private var caseIndex: Int = 0
  private var hasListedKeys: Bool = false

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  /// Returns the schema of a type, and sets a sample if it gets one.
  static func run<Value: Decodable>(_ sample: inout Value?) -> JSON {
    var probes: [ShapeProbe] = []
    repeat {
      let probe: ShapeProbe = ShapeProbe()
      probe.caseIndex = probes.count
      let value: Value? = try? Value(from: probe)
      sample = sample ?? value
      probes.append(probe)
    } while probes[0].hasListedKeys && probes.count < probes[0].keyNames.count
    let first: ShapeProbe = probes[0]
    let isEnumeration: Bool = sample.map { Mirror(reflecting: $0).displayStyle == .enum } ?? false
    if isEnumeration, probes.count > 1 { return ["anyOf": .array(probes.map(\.schema))] }
    // One that is decoded by hand has shown just one of its cases.
    if isEnumeration { return first.form == .object ? ["type": "object"] : [:] }
    if sample == nil {
      // Where it stopped, it may have had other things to ask for.
      for name in first.keyNames where !first.members.contains(where: { $0.name == name }) {
        first.optionalNames.insert(name)
        _ = first.member(name)
      }
    }
    return first.schema
  }

  private var schema: JSON {
    switch form {
    case .unknown: return values.count > 1 ? ["anyOf": .array(values)] : values.first ?? [:]
    case .object:
      let required: [String] = members.map(\.name).filter { !optionalNames.contains($0) }
      return [
        "type": "object",
        "properties": .object(members.map { (name: $0.name, value: $0.probe.schema) }),
        "required": .array(required.map(JSON.string)),
      ]
    case .array:
      let all: [JSON] = elements.map(\.schema)
      let items: JSON =
        Set(all.map(\.text)).count > 1 ? ["anyOf": .array(all)] : all.first ?? [:]
      if isList { return ["type": "array", "items": items] }
      let count: JSON = .integer(all.count)
      return ["type": "array", "items": items, "minItems": count, "maxItems": count]
    }
  }

  private func member(_ name: String) -> ShapeProbe {
    if let known = members.first(where: { $0.name == name }) { return known.probe }
    let probe: ShapeProbe = ShapeProbe()
    members.append((name, probe))
    return probe
  }

  private func element() -> ShapeProbe {
    let probe: ShapeProbe = ShapeProbe()
    elements.append(probe)
    return probe
  }

  func decodeNil() -> Bool { false }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let shape: Shape = Shape.of(type)
    values.append(shape.schema)
    guard let sample = shape.sample, let value = sample as? Value else { throw NoSample() }
    return value
  }

  func container<Key: CodingKey>(keyedBy: Key.Type) -> KeyedDecodingContainer<Key> {
    form = .object
    keyNames = enumerationCases(of: Key.self)?.map(\.stringValue) ?? []
    return KeyedDecodingContainer(Members<Key>(probe: self))
  }

  func unkeyedContainer() -> any UnkeyedDecodingContainer {
    form = .array
    return Elements(probe: self)
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }

  private struct Members<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let probe: ShapeProbe
    var codingPath: [any CodingKey] { [] }

    var allKeys: [Key] {
      probe.hasListedKeys = true
      return probe.keyNames.dropFirst(probe.caseIndex).prefix(1).compactMap(Key.init(stringValue:))
    }

    /// Whoever asks can do without.
    func contains(_ key: Key) -> Bool {
      probe.optionalNames.insert(key.stringValue)
      return true
    }

    func decodeNil(forKey key: Key) -> Bool { false }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
      try probe.member(key.stringValue).decode(type)
    }

    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) -> Value? {
      probe.optionalNames.insert(key.stringValue)
      return try? decode(type, forKey: key)
    }

    func nestedContainer<Nested: CodingKey>(
      keyedBy type: Nested.Type, forKey key: Key
    ) -> KeyedDecodingContainer<Nested> { probe.member(key.stringValue).container(keyedBy: type) }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer {
      probe.member(key.stringValue).unkeyedContainer()
    }

    func superDecoder() -> any Decoder { probe.member("super") }
    func superDecoder(forKey key: Key) -> any Decoder { probe.member(key.stringValue) }
  }

  private struct Elements: UnkeyedDecodingContainer {
    /// For types that read until they get an error.
    private static let countMax: Int = 64

    let probe: ShapeProbe
    var codingPath: [any CodingKey] { [] }
    var count: Int? { nil }
    var currentIndex: Int { probe.elements.count }

    var isAtEnd: Bool {
      probe.isList = true
      return currentIndex > 0
    }

    private func next() throws -> ShapeProbe {
      if currentIndex >= Self.countMax, isAtEnd { throw NoSample() }
      return probe.element()
    }

    func decodeNil() -> Bool { false }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try next().decode(type) }

    func nestedContainer<Key: CodingKey>(
      keyedBy type: Key.Type
    ) throws -> KeyedDecodingContainer<Key> { try next().container(keyedBy: type) }

    func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
      try next().unkeyedContainer()
    }

    func superDecoder() throws -> any Decoder { try next() }
  }
}
