/// The lines of a text that people have written, ended as on Linux, Windows or an old Mac.
package struct PlainText: Hashable, Sendable {
  package struct Line: Hashable, Sendable {
    /// From 1 on.
    package let number: Int
    /// Without its end.
    package let written: Substring

    /// Without the spaces around it.
    package var text: String { String(Self.trimmed(written)) }

    package var isEmpty: Bool { Self.trimmed(written).isEmpty }

    /// The first that is to be seen is a #.
    package var isComment: Bool { written.utf8.first { $0 > 0x20 } == 0x23 || text.first == "#" }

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

  /// Nil if it has a control character that no editor writes.
  package init?(_ text: String) {
    var scalars: Substring.UnicodeScalarView = text[...].unicodeScalars
    if scalars.first == "\u{FEFF}" { scalars.removeFirst() }
    // Editors of old end a file by it.
    if scalars.last == "\u{1A}" { scalars.removeLast() }
    guard scalars.allSatisfy({ $0 >= " " && $0 != "\u{7F}" || "\t"..."\r" ~= $0 }) else {
      return nil
    }
    var parts: [Substring] = String(scalars).split(omittingEmptySubsequences: false) {
      $0 == "\n" || $0 == "\r" || $0 == "\r\n"
    }
    if parts.last?.isEmpty == true { parts.removeLast() }
    lines = zip(1..., parts).map(Line.init)
  }
}
