import FoundationEssentials

/// The encoding of tokens and keys (RFC 4648, section 5).
package enum Base64URL {
  /// Also takes padding and the standard alphabet, in which some issuers publish their keys.
  package static func decode(_ text: some Sequence<UInt8>) -> [UInt8]? {
    var letters: [UInt8] = text.map { letter in
      switch letter {
      case UInt8(ascii: "-"): UInt8(ascii: "+")
      case UInt8(ascii: "_"): UInt8(ascii: "/")
      default: letter
      }
    }
    while !letters.count.isMultiple(of: 4) { letters.append(UInt8(ascii: "=")) }
    return Data(base64Encoded: Data(letters)).map { Array($0) }
  }

  /// With padding and the standard alphabet, as in Basic credentials.
  package static func encodeStandard(_ bytes: [UInt8]) -> String {
    Data(bytes).base64EncodedString()
  }

  /// Whether a byte is of the URL-safe alphabet, which has no padding.
  static func isLetter(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "a"..."z", "A"..."Z", "0"..."9", "-", "_": true
    default: false
    }
  }
}
