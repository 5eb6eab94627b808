/// Percent-encoding and `application/x-www-form-urlencoded`, by the WHATWG URL standard.
package enum URLEncoding {
  /// Replaces each `%XX` by its byte. A `%` without two hexadecimal digits stays as it is.
  package static func decode(_ text: ArraySlice<UInt8>, plusIsSpace: Bool = false) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count)
    var index: Int = text.startIndex
    while index < text.endIndex {
      if text[index] == UInt8(ascii: "%"), index + 2 < text.endIndex,
        let high: UInt8 = digit(text[index + 1]), let low: UInt8 = digit(text[index + 2])
      {
        bytes.append(high << 4 | low)
        index += 3
      } else {
        bytes.append(plusIsSpace && text[index] == UInt8(ascii: "+") ? .space : text[index])
        index += 1
      }
    }
    return bytes
  }

  /// Decodes to a string, in which U+FFFD replaces invalid UTF-8.
  package static func text(_ text: ArraySlice<UInt8>, plusIsSpace: Bool = false) -> String {
    guard text.contains(where: { $0 == UInt8(ascii: "%") || $0 == UInt8(ascii: "+") }) else {
      return String(decoding: text, as: UTF8.self)
    }
    return String(decoding: decode(text, plusIsSpace: plusIsSpace), as: UTF8.self)
  }

  /// Returns the decoded names and values of a query or a form, in their order.
  package static func pairs(_ form: ArraySlice<UInt8>) -> [(name: String, value: String)] {
    form.split(separator: UInt8(ascii: "&")).map { pair in
      let sign: Int = pair.firstIndex(of: UInt8(ascii: "=")) ?? pair.endIndex
      return (
        text(pair[..<sign], plusIsSpace: true), text(pair[sign...].dropFirst(), plusIsSpace: true)
      )
    }
  }

  /// Percent-encodes the bytes in `reserved`, and all that aren't visible ASCII characters.
  package static func encode(_ text: String, reserved: String) -> String {
    var result: String = ""
    for byte in text.utf8 {
      if (0x21...0x7E).contains(byte), !reserved.utf8.contains(byte) {
        result.unicodeScalars.append(Unicode.Scalar(byte))
      } else {
        result += (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
      }
    }
    return result
  }

  private static func digit(_ byte: UInt8) -> UInt8? {
    switch byte {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
    default: nil
    }
  }
}
