/// The types that the compiler generates for `@Resolvable` protocols (SE-0428): `$Greeter` for the
/// protocol `Greeter`.
package enum ActorStub {
  /// Whether the type with this mangled name is a protocol's stub.
  package static func isStub(_ name: String) -> Bool { !existentials(name).isEmpty }

  /// The same, and whether the actor conforms to the protocol.
  static func isKnown(_ name: String, as actor: Any) -> Bool {
    guard let type = existentials(name).compactMap({ _typeByName($0) }).first else { return false }
    func conforms<Existential>(_: Existential.Type) -> Bool { actor is Existential }
    return _openExistential(type, do: conforms)
  }

  /// The mangled name of any actor of the protocol, `4main7Greeter_p`, for that of its stub, the
  /// class `4main8$GreeterC`. An identifier is preceded by its length; see the ABI's Mangling.rst.
  /// The module's name may end with digits, so there is one for each length that fits.
  package static func existentials(_ name: String) -> [String] {
    let bytes = Array(name.utf8)
    guard let mark = bytes.firstIndex(of: UInt8(ascii: "$")) else { return [] }
    let digits = bytes[..<mark].reversed().prefix { (0x30...0x39).contains($0) }.count
    return ((mark - digits)..<mark).compactMap { (start: Int) -> String? in
      guard bytes[start] != UInt8(ascii: "0"),
        let length = Int(String(decoding: bytes[start..<mark], as: UTF8.self)),
        length > 1, length < bytes.count - mark, bytes[mark + length] == UInt8(ascii: "C")
      else { return nil }
      let context: String = String(decoding: bytes[..<start], as: UTF8.self)
      let protocolName: String = String(
        decoding: bytes[(mark + 1)..<(mark + length)], as: UTF8.self)
      return "\(context)\(length - 1)\(protocolName)_p"
    }
  }
}
