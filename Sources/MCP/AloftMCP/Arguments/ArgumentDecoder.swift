/// Hands the arguments of a call to the initialiser that the compiler makes for `Decodable`.
@safe final class ArgumentDecoder: Decoder {
  struct NotAnArgument: ClientFacingError {
    let name: String
    var description: String { "property '\(name)' must be declared with @ToolArgument" }
  }

  private let signature: Signature
  private let object: JSONText
  /// Where the call has the value of each.
  @safe @exclusivity(unchecked) private var given = ArgumentPlaces()
  /// A value of the arguments' type that was made for this call, if it has to have fresh defaults.
  @exclusivity(unchecked) private var defaults: UnsafeRawPointer?
  /// The argument that is being read.
  @safe @exclusivity(unchecked) private var place = -1
  /// Why an argument was refused, by its name.
  private(set) var faults: [String: ArgumentError] = [:]

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  @inline(__always)
  private var arguments: ArgumentList { signature.arguments }

  @inline(__always)
  init(_ signature: Signature, _ object: JSONText) {
    self.signature = signature
    self.object = object
  }

  /// Comes before any decoding.
  @inline(__always)
  func findValues(_ members: MemberPlaces) throws(ArgumentError) {
    try given.find(signature.arguments.names, in: object, members)
  }

  /// The decoder of a call; nil for another one.
  static func of(_ decoder: some Decoder) -> ArgumentDecoder? {
    guard type(of: decoder) == self else { return nil }
    // The same as a cast, which takes longer than all else that is done for an argument.
    return unsafe withUnsafePointer(to: decoder) { unsafe UnsafeRawPointer($0).load(as: self) }
  }

  /// Whether the call leaves an argument out, or has null for it.
  var usesDefaults: Bool {
    arguments.all.indices.contains { index in
      given[index].map { object.bytes[$0.lowerBound] == UInt8(ascii: "n") } ?? true
    }
  }

  /// Evaluates the defaults anew. The arguments must be those of this type.
  func decodeWithFreshDefaults<Arguments: ToolArguments>() throws -> Arguments {
    try unsafe withUnsafePointer(to: Arguments()) { fresh in
      unsafe defaults = UnsafeRawPointer(fresh)
      defer { unsafe defaults = nil }
      return try Arguments(from: self)
    }
  }

  /// The argument that is being read, as it was declared for this call.
  func freshProperty<Property>(_: Property.Type) -> UnsafePointer<Property>? {
    guard let defaults = unsafe defaults, let layout: PropertyLayout = arguments.layout?[place],
      layout.type == Property.self
    else { return nil }
    return unsafe (defaults + layout.offset).assumingMemoryBound(to: Property.self)
  }

  func note(_ fault: ArgumentError) { faults[arguments.all[place].name] = fault }

  var declaration: any DeclaredArgument { arguments.all[place].argument }

  /// What the call says; nil if it leaves the argument out.
  var value: JSONText? { given[place].map { JSONText(bytes: object.bytes, range: $0) } }

  /// Goes to an argument. They are mostly read in their order.
  @inline(__always)
  private func find(_ name: String) -> Bool {
    if place + 1 < arguments.all.count, arguments.all[place + 1].name == name {
      place += 1
      return true
    }
    place = arguments.all.firstIndex { $0.name == name } ?? -1
    return place >= 0
  }

  /// Reads the argument that ``find(_:)`` has gone to.
  @inline(__always)
  private func read<Value: Decodable>() throws -> Value {
    guard let direct = signature.arguments.direct[place], direct.type == Value.self,
      let range: Range<Int> = given[place], object.bytes[range.lowerBound] != UInt8(ascii: "n")
    else { return try readByDeclaration() }
    let value = JSONText(bytes: object.bytes, range: range)
    do { return try direct.value(of: value) } catch let error as ArgumentError {
      note(error)
      throw error
    }
  }

  @inline(never)
  private func readByDeclaration<Value: Decodable>() throws -> Value {
    // The value of a declared argument is its default.
    if given[place] == nil, let fresh = unsafe freshProperty(Value.self), !declaration.isRequired {
      return unsafe fresh.pointee
    }
    return try Value(from: self)
  }

  func container<Key: CodingKey>(keyedBy: Key.Type) -> KeyedDecodingContainer<Key> {
    KeyedDecodingContainer(Members(decoder: self))
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw NotAnArgument(name: "0") }

  func singleValueContainer() throws -> any SingleValueDecodingContainer {
    throw NotAnArgument(name: place < 0 ? "self" : arguments.all[place].name)
  }

  private struct Members<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let decoder: ArgumentDecoder
    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { decoder.arguments.all.compactMap { Key(stringValue: $0.name) } }

    func contains(_ key: Key) -> Bool {
      decoder.arguments.all.contains { $0.name == key.stringValue }
    }

    func decodeNil(forKey key: Key) -> Bool { false }

    func decode<Value: Decodable>(_: Value.Type, forKey key: Key) throws -> Value {
      let name = key.stringValue
      guard decoder.find(name) else { throw NotAnArgument(name: name) }
      return try decoder.read()
    }

    func nestedContainer<Nested: CodingKey>(
      keyedBy type: Nested.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> { throw NotAnArgument(name: key.stringValue) }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
      throw NotAnArgument(name: key.stringValue)
    }

    func superDecoder() throws -> any Decoder { decoder }
    func superDecoder(forKey key: Key) throws -> any Decoder { decoder }
  }
}
