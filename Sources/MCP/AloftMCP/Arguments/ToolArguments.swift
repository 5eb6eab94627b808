/// What a tool is called with: a structure whose properties are ``ToolArgument``s. The schema that
/// clients see comes from their types, and a call is checked against it before the tool runs.
///
/// Such a type can be an argument of another one, too.
public protocol ToolArguments: Decodable, ArgumentValue {
  init()
}

/// For tools without arguments.
public struct NoArguments: ToolArguments {
  public init() {}
}

extension ToolArguments {
  public static var schema: JSON {
    SchemaDefinitions.schema(of: Self.self) { Signature(Self.self).arguments.schema }
  }

  public init(argument: JSONText) throws(ArgumentError) {
    let signature: Signature = knownSignature(of: Self.self) ?? Signature(Self.self)
    self = try signature.read(argument, isNested: true)
  }
}

/// One of each type, for its names and its compiled patterns.
private let knownSignatures: ReadMostly<[ObjectIdentifier: Signature]> = ReadMostly([:])

private func knownSignature(of type: Any.Type) -> Signature? {
  knownSignatures.read { $0[ObjectIdentifier(type)] }
}

/// The arguments of a type by their names. A tool makes it once. It isn't generic, because its own
/// type would then be looked up for each call.
final class Signature: Sendable {
  let arguments: ArgumentList
  private let type: Any.Type
  private let mayVary: Bool

  /// - Parameter isForOneCall: its defaults are fresh, and the rest is taken from an earlier one.
  init<Arguments: ToolArguments>(_ type: Arguments.Type, isForOneCall: Bool = false) {
    let earlier: ArgumentList? = isForOneCall ? knownSignature(of: type)?.arguments : nil
    let mirror = Mirror(reflecting: Arguments())
    let children: [Mirror.Child] = Array(mirror.children)
    // A wrapped property is stored under its name with an underscore before it.
    let names: [String] =
      earlier?.all.map(\.name)
      ?? KeyProbe.keys(of: type, children.map { String(($0.label ?? "").dropFirst()) })
    var list: ArgumentList = ArgumentList(
      children.enumerated().map { index, child in
        let property = child.value as? any ArgumentProperty
        guard let argument = property?.declaration(like: earlier?.all[index].argument) else {
          fatalError("\(Arguments.self): declare '\(child.label ?? "")' with @ToolArgument")
        }
        return (names[index], argument)
      })
    if earlier == nil { list.layout = PropertyLayout.all(of: type, mirror) }
    self.type = type
    arguments = list
    mayVary = !isForOneCall && list.all.contains { $0.argument.mayVary }
    if earlier == nil { knownSignatures.change { $0[ObjectIdentifier(type)] = self } }
  }

  /// Reads the arguments of a call.
  /// - Parameter isNested: they are an argument of another type. All their defaults are then
  ///   evaluated for each call that uses them.
  func read<Arguments: ToolArguments>(
    _ object: JSONText, _ members: MemberPlaces = MemberPlaces(), isNested: Bool = false
  ) throws(ArgumentError) -> Arguments {
    precondition(Arguments.self == type, "a signature reads the type that it was made of")
    let mayVary: Bool = mayVary || isNested
    if mayVary, arguments.layout == nil {
      return try Signature(Arguments.self, isForOneCall: true).read(object)
    }
    let decoder = ArgumentDecoder(self, object)
    do {
      try decoder.findValues(members)
      if mayVary, decoder.usesDefaults { return try decoder.decodeWithFreshDefaults() }
      return try Arguments(from: decoder)
    } catch {
      // The first fault may not be the only one, and a model is told of all.
      try arguments.check(object, known: decoder.faults)
      if let error = error as? DecodingError { throw ArgumentError(describing: error) }
      throw ArgumentError(errorText(error))
    }
  }
}
