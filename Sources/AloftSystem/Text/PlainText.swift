/// The lines of a text file, whoever has saved it: UTF-8, with or without a byte-order mark, or
/// UTF-16; with lines that end as on Linux, Windows or an old Mac.
///
/// Whatever is read from a file that people write goes through here: options, keys, certificates.
/// A line's bytes are UTF-8 as they stand there; one in another code page has no `text`, which is
/// for who needs it to say.
package struct PlainText: Hashable, Sendable {
  package struct Line: Hashable, Sendable {
    /// From 1 on.
    package let number: Int
    /// Without its end.
    package let bytes: [UInt8]

    /// Without the spaces around it; nil for what is no UTF-8.
    package var text: String? {
      String(validating: bytes, as: UTF8.self).map { String(Self.trimmed($0)) }
    }

    package var isEmpty: Bool { bytes.allSatisfy { $0 == 0x20 || $0 == 0x09 } }

    /// The first that is to be seen is a #. What follows may be in any code page.
    package var isComment: Bool { bytes.first { $0 > 0x20 } == 0x23 || text?.first == "#" }

    /// Without the spaces around it, those too that only look so.
    package static func trimmed(_ text: some StringProtocol) -> Substring {
      var text = Substring(text)
      while let first = text.unicodeScalars.first, isSpace(first) {
        text.unicodeScalars.removeFirst()
      }
      while let last = text.unicodeScalars.last, isSpace(last) { text.unicodeScalars.removeLast() }
      return text
    }

    /// A byte-order mark, too: files that were put together have some in their midst.
    private static func isSpace(_ scalar: Unicode.Scalar) -> Bool {
      scalar.properties.isWhitespace || scalar == "\u{FEFF}" || scalar == "\u{200B}"
    }
  }

  package let lines: [Line]
  /// It was saved in UTF-16.
  package let isWide: Bool

  /// Nil for what is no text: there is a byte in it that no editor writes.
  package init?(_ bytes: [UInt8]) {
    var decoded: [UInt8]
    if bytes.starts(with: [0xEF, 0xBB, 0xBF]) {
      (decoded, isWide) = (Array(bytes.dropFirst(3)), false)
    } else if let isBig = Self.wideOrder(bytes) {
      guard let text = Self.narrowed(bytes, isBig: isBig) else { return nil }
      (decoded, isWide) = (text, true)
    } else {
      (decoded, isWide) = (bytes, false)
    }
    // Editors of old end a file by it.
    if decoded.last == 0x1A { decoded.removeLast() }
    guard decoded.allSatisfy(Self.isWritten) else { return nil }
    var lines: [Line] = []
    var rest = decoded[...]
    while !rest.isEmpty {
      let end = rest.firstIndex { $0 == 0x0A || $0 == 0x0D } ?? rest.endIndex
      lines.append(Line(number: lines.count + 1, bytes: Array(rest[..<end])))
      let isPair = rest[end...].starts(with: [0x0D, 0x0A])
      rest = rest[end...].dropFirst(isPair ? 2 : 1)
    }
    self.lines = lines
  }

  /// Tabs, line ends, form feeds, and whatever is to be seen in some code page.
  private static func isWritten(_ byte: UInt8) -> Bool {
    byte >= 0x20 && byte != 0x7F || (0x09...0x0D).contains(byte)
  }

  /// Whether a file in UTF-16 has the greater byte first; nil for one that isn't. Without a mark it
  /// shows by the zeros of its first letter, which is one of ASCII's in all that is read here.
  private static func wideOrder(_ bytes: [UInt8]) -> Bool? {
    guard bytes.count >= 2, bytes.count % 2 == 0 else { return nil }
    switch (bytes[0], bytes[1]) {
    case (0xFF, 0xFE): return false
    case (0xFE, 0xFF): return true
    case (0, 1...0x7E): return true
    case (1...0x7E, 0): return false
    default: return nil
    }
  }

  private static func narrowed(_ bytes: [UInt8], isBig: Bool) -> [UInt8]? {
    let units = stride(from: 0, to: bytes.count, by: 2).map { at in
      let (first, second) = (UInt16(bytes[at]), UInt16(bytes[at + 1]))
      return isBig ? first << 8 | second : second << 8 | first
    }
    return String(
      validating: units.first == 0xFEFF ? units.dropFirst() : units[...], as: UTF16.self
    )
    .map { Array($0.utf8) }
  }
}
