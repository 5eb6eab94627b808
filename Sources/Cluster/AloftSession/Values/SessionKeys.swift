internal import AloftMembership

/// Texts and numbers derived from a cluster's secret: session IDs as texts with a tag, and numbers
/// for names that can't be predicted without the secret.
///
/// The tag has 48 bits. It saves the look-up of forged IDs; that an ID can't be guessed is due to
/// its 128 random bits.
package struct SessionKeys: Sendable {
  package static let secretBytes = 16
  /// A text's length: 16 bytes of number, 2 of place, 6 of tag, in base64url.
  package static let textLength = 32

  /// The 24 bytes of a text, the highest first.
  private typealias Words = InlineArray<3, UInt64>

  private let key: (UInt64, UInt64)

  /// - Parameter secret: 16 bytes, the same on all nodes.
  package init(secret: [UInt8]) {
    precondition(secret.count == Self.secretBytes, "a secret of 16 bytes")
    func word(_ range: Range<Int>) -> UInt64 {
      secret[range].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
    key = (word(0..<8), word(8..<16))
  }

  /// A hash function for one purpose.
  private func sip(_ purpose: UInt64) -> SipHash { SipHash(key: (key.0 ^ purpose, key.1)) }

  // MARK: Texts

  package func text(_ id: SessionID) -> String {
    let words: Words = [id.high, id.low, lastWord(id)]
    return unsafe String(unsafeUninitializedCapacity: Self.textLength) { text in
      var bits: UInt64 = 0
      for byte in 0..<24 {
        bits = bits << 8 | words[byte / 8] >> UInt64(56 - 8 * (byte % 8)) & 0xFF
        guard byte % 3 == 2 else { continue }
        for digit in 0..<4 {
          unsafe text[byte / 3 * 4 + digit] = Self.alphabet[Int(bits >> (18 - 6 * digit) & 63)]
        }
      }
      return Self.textLength
    }
  }

  /// Nil unless it is a text of this cluster: it may be damaged, forged, or another cluster's.
  @specialized(where Text == String)
  package func id<Text: StringProtocol>(text: Text) -> SessionID? {
    // A cookie is read in place.
    let exact: SessionID?? = text.utf8.withContiguousStorageIfAvailable {
      unsafe id(characters: .init($0))
    }
    if case let id?? = exact { return id }
    var text: String = Self.written(String(text))
    return text.withUTF8 { unsafe id(characters: .init($0)) }
  }

  /// The same for exactly the bytes of a text.
  package func id(characters: UnsafeRawBufferPointer) -> SessionID? {
    guard characters.count == Self.textLength else { return nil }
    // Eight characters make 48 bits. One that is no digit makes them negative.
    @inline(__always)
    func bits(_ part: Int) -> Int64 {
      (0..<8).reduce(0) { $0 &<< 6 | Int64(Self.values[Int(unsafe characters[8 &* part &+ $1])]) }
    }
    let (a, b, c, d): (Int64, Int64, Int64, Int64) = (bits(0), bits(1), bits(2), bits(3))
    guard a | b | c | d >= 0 else { return nil }
    let words: Words = [
      UInt64(a) << 16 | UInt64(b) >> 32, UInt64(b) << 32 | UInt64(c) >> 16,
      UInt64(c) << 48 | UInt64(d),
    ]
    guard let id = SessionID(high: words[0], low: words[1], place: UInt16(words[2] >> 48)) else {
      return nil
    }
    // The whole tag is compared at once, so that the time reveals nothing.
    return lastWord(id) == words[2] ? id : nil
  }

  /// Whether bytes begin with the text of a session in one node's memory. It checks nothing else.
  /// It isn't generic, because other modules would call it unspecialised.
  package static func isLocal(text: UnsafeRawBufferPointer) -> Bool {
    // That character has the place's four highest bits.
    unsafe text.count > 21 && values[Int(text[21])] & 4 != 0
  }

  /// The ID in a text that a file or a form has kept: without the line end, spaces or quotation
  /// marks around it, none of which an ID can contain.
  package static func written(_ text: String) -> String {
    if text.utf8.count == textLength { return text }
    guard let first = text.utf8.firstIndex(where: { value(of: $0) != nil }),
      let last = text.utf8.lastIndex(where: { value(of: $0) != nil })
    else { return text }
    return String(Substring(text.utf8[first...last]))
  }

  /// The place, and then the tag: the hash of the 18 bytes before it, its lowest byte first.
  private func lastWord(_ id: SessionID) -> UInt64 {
    let hash: UInt64 = sip(0x7461_6773).short(
      id.high.byteSwapped, id.low.byteSwapped, id.place.byteSwapped)
    return UInt64(id.place) << 48 | hash.byteSwapped >> 16
  }

  private static let alphabet = Array(
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)

  /// By character; -1 for those that aren't in the alphabet.
  private static let values: InlineArray<256, Int8> = .init { Int8(value(of: UInt8($0)) ?? -1) }

  private static func value(of character: UInt8) -> Int? {
    switch character {
    case UInt8(ascii: "A")...UInt8(ascii: "Z"): Int(character) - 65
    case UInt8(ascii: "a")...UInt8(ascii: "z"): Int(character) - 97 + 26
    case UInt8(ascii: "0")...UInt8(ascii: "9"): Int(character) - 48 + 52
    case UInt8(ascii: "-"): 62
    case UInt8(ascii: "_"): 63
    default: nil
    }
  }

  // MARK: Names

  /// The session with this name: its number, and with it its slot, follow from the name.
  package func id(named name: [UInt8]) -> SessionID {
    let (low, high) = sip(0x6e61_6d65).long(name)
    let slot = sip(0x736c_6f74).short(name) % UInt64(Slot.count)
    return SessionID(high: high, low: low, slot: Slot(rawValue: UInt16(slot)))
  }

  /// Bytes that begin the events by which a topic ends its readers' streams. Readers never get
  /// them, so nobody can publish such an event who doesn't have the secret.
  var revocationTag: (UInt64, UInt64) { sip(0x7265_766f).long([]) }

  /// The principal with this name: a user's name, for instance, or a token's subject.
  package func principal(named name: [UInt8]) -> Principal { principal(of: name) }

  /// The same for a text in UTF-8.
  package func principal(named name: String) -> Principal { principal(of: name.utf8) }

  private func principal(of name: some Collection<UInt8>) -> Principal {
    let (low, high) = sip(0x7072_696e).long(name)
    return Principal(high: high, low: low)
  }
}

extension SessionKeys: CustomReflectable {
  /// A dump doesn't show the key.
  package var customMirror: Mirror { Mirror(self, children: []) }
}
