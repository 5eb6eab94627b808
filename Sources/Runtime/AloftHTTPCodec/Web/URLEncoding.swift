/// Percent-encoding and `application/x-www-form-urlencoded`, by the WHATWG URL standard.
package enum URLEncoding {
  /// Replaces each `%XX` by its byte. A `%` without two hexadecimal digits stays as it is.
  /// - Parameter isChosen: which bytes are decoded. The escapes of all others stay as they are.
  package static func decode(
    _ text: ArraySlice<UInt8>, plusIsSpace: Bool = false,
    where isChosen: (UInt8) -> Bool = { _ in true }
  ) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count)
    var index: Int = text.startIndex
    while index < text.endIndex {
      if text[index] == UInt8(ascii: "%"), index + 2 < text.endIndex,
        let high: Int = text[index + 1].hexValue, let low: Int = text[index + 2].hexValue,
        case let byte = UInt8(high << 4 | low), isChosen(byte)
      {
        bytes.append(byte)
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
}
