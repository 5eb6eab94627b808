/// Finds the names that a ``ToolArguments`` type's `CodingKeys` give its properties.
final class KeyProbe: Decoder {
  private struct Done: Error {}

  private let properties: [String]
  /// Keys that are no property's name.
  private var renamed: [String] = []
  /// Properties whose name is no key.
  private var unnamed: [String] = []
  /// The key that is being decoded, which the argument keeps in place of a value.
  private(set) var key: String = ""

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  private init(_ properties: [String]) { self.properties = properties }

  /// The key of each property.
  static func keys<Arguments: ToolArguments>(
    of _: Arguments.Type, _ properties: [String]
  ) -> [String] {
    let probe: KeyProbe = KeyProbe(properties)
    if let value = try? Arguments(from: probe) {
      return zip(Mirror(reflecting: value).children, properties).map { child, name in
        (child.value as? any ArgumentProperty)?.probedKey ?? name
      }
    }
    // Nothing is renamed, or the type has refused the samples: then the order decides.
    return properties.map { name in
      probe.unnamed.firstIndex(of: name).flatMap { probe.renamed.dropFirst($0).first } ?? name
    }
  }

  func container<Key: CodingKey>(keyedBy: Key.Type) throws -> KeyedDecodingContainer<Key> {
    unnamed = properties.filter { Key(stringValue: $0) == nil }
    renamed = (enumerationCases(of: Key.self) ?? []).map(\.stringValue)
      .filter { !properties.contains($0) }
    if renamed.isEmpty { throw Done() }
    return KeyedDecodingContainer(Members<Key>(probe: self))
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Done() }
  func singleValueContainer() throws -> any SingleValueDecodingContainer { throw Done() }

  private struct Members<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let probe: KeyProbe
    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { [] }

    func contains(_ key: Key) -> Bool { true }
    func decodeNil(forKey key: Key) -> Bool { false }

    func decode<Value: Decodable>(_: Value.Type, forKey key: Key) throws -> Value {
      guard Value.self is any ArgumentProperty.Type else { throw Done() }
      probe.key = key.stringValue
      return try Value(from: probe)
    }

    func nestedContainer<Nested: CodingKey>(
      keyedBy type: Nested.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> { throw Done() }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
      throw Done()
    }

    func superDecoder() -> any Decoder { probe }
    func superDecoder(forKey key: Key) -> any Decoder { probe }
  }
}
