internal import AloftNode

/// A request of one actor system to another.
package enum ActorRequest {
  case invoke(Invocation)
  /// Asks for the actor with this name.
  case lookUp(name: String)

  package struct Invocation {
    var incarnation: UInt64
    package var number: UInt64
    /// The mangled name of the actor type that the caller expects.
    package var type: String
    var target: String
    /// Mangled names of types.
    package var substitutions: [String]
    /// The arguments, one after the other.
    var arguments: CompactReader
  }

  private enum Kind {
    static let invoke: UInt8 = 1
    static let lookUp: UInt8 = 2
  }

  package static func invoke(
    _ id: AloftActorID, type: String, target: String, _ invocation: AloftInvocationEncoder
  ) -> [UInt8] {
    var bytes: [UInt8] = [Kind.invoke]
    bytes.reserveCapacity(64 + type.utf8.count + target.utf8.count + invocation.arguments.count)
    bytes.appendNumber(id.incarnation)
    bytes.appendNumber(id.number)
    bytes.appendText(type)
    bytes.appendText(target)
    bytes.appendNumber(UInt64(invocation.substitutions.count))
    for name in invocation.substitutions { bytes.appendText(name) }
    bytes.append(contentsOf: invocation.arguments)
    return bytes
  }

  static func lookUp(_ name: String) -> [UInt8] {
    var bytes: [UInt8] = [Kind.lookUp]
    bytes.appendText(name)
    return bytes
  }

  /// More generic parameters than any function has.
  private static let substitutionsMax = 64

  package init(_ bytes: [UInt8]) throws(CompactDamage) {
    var reader = CompactReader(bytes)
    switch try reader.byte() {
    case Kind.invoke:
      let (incarnation, number) = (try reader.number(), try reader.number())
      let (type, target) = (try reader.text(), try reader.text())
      let count = try reader.number()
      guard count <= Self.substitutionsMax else { throw CompactDamage() }
      var substitutions: [String] = []
      for _ in 0..<count { substitutions.append(try reader.text()) }
      self = .invoke(
        Invocation(
          incarnation: incarnation, number: number, type: type, target: target,
          substitutions: substitutions, arguments: reader))
    case Kind.lookUp: self = .lookUp(name: try reader.text())
    default: throw CompactDamage()
    }
  }
}

/// The first byte of a reply, which says what follows.
enum ReplyKind: UInt8 {
  /// An encoded value.
  case value = 0
  case done = 1
  /// The mangled name of an error's type, and the encoded error.
  case error = 2
  /// A sentence about an error that can't be encoded.
  case text = 3
  case noSuchActor = 4
  /// A sentence.
  case incompatible = 5
}
