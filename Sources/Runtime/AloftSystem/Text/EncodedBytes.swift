extension Sequence<UInt8> {
  /// Two digits in lower case for each byte.
  package var hexadecimal: String {
    var text: [UInt8] = []
    text.reserveCapacity(2 * underestimatedCount)
    for byte in self { text.append(digitsOf: byte, ten: UInt8(ascii: "a")) }
    return String(decoding: text, as: UTF8.self)
  }

  /// With `%XX` (RFC 3986, section 2.1) for each byte that isn't plain.
  /// - Parameter isPlain: true for bytes of ASCII only.
  package func percentEncoded(keeping isPlain: (UInt8) -> Bool) -> String {
    var text: [UInt8] = []
    text.reserveCapacity(underestimatedCount)
    for byte in self {
      if isPlain(byte) {
        text.append(byte)
      } else {
        text.append(UInt8(ascii: "%"))
        text.append(digitsOf: byte, ten: UInt8(ascii: "A"))
      }
    }
    return String(decoding: text, as: UTF8.self)
  }
}

extension FixedWidthInteger where Self: UnsignedInteger {
  /// All of its digits, with the leading zeros.
  package var hexadecimal: String {
    unsafe withUnsafeBytes(of: bigEndian) { unsafe Array($0) }.hexadecimal
  }
}

extension [UInt8] {
  fileprivate mutating func append(digitsOf byte: UInt8, ten: UInt8) {
    func digit(_ value: UInt8) -> UInt8 { value < 10 ? 0x30 + value : ten + value - 10 }
    append(digit(byte >> 4))
    append(digit(byte & 15))
  }
}
