package import AloftMCP
package import AloftSystem
import NodeCommands

/// JSON as editors allow it: with comments and trailing commas, in UTF-8 or UTF-16.
package enum CommentedJSON {
  static func text(at path: String) throws(Complaint) -> PlainText {
    do { return try OperatorFile.text(path) } catch { throw Complaint(error.description) }
  }

  /// Errors name the file and the line, and never what stands there.
  package static func read(_ text: PlainText, from path: String) throws(Complaint) -> JSONText {
    let bytes: [UInt8] = blanked(Array(text.lines.map(\.written).joined(separator: "\n").utf8))
    do { return try JSONScanner.check(bytes) } catch {
      let line: Int = bytes.prefix(error.position).count { $0 == 0x0A } + 1
      let rest = String(decoding: bytes.dropFirst(error.position).prefix(4), as: UTF8.self)
      let reason: String =
        Written.isTypographic(rest) ? "a text \(Written.typographicAdvice)" : "\(error.reason)"
      throw Complaint("\(path), line \(line): \(reason)")
    }
  }

  /// With spaces for what JSON doesn't have, so that all else keeps its line.
  private static func blanked(_ text: [UInt8]) -> [UInt8] {
    var (bytes, at) = (text, 0)
    var comma: Int?
    while at < text.count {
      let rest: ArraySlice<UInt8> = text[at...]
      if rest.starts(with: "//".utf8) || rest.starts(with: "/*".utf8) {
        let end: Int? =
          text[at + 1] == UInt8(ascii: "/")
          ? rest.firstIndex(of: 0x0A) ?? text.count
          : rest.dropFirst(2).firstRange(of: "*/".utf8)?.upperBound
        guard let end else { break }
        for place in at..<end where text[place] != 0x0A { bytes[place] = 0x20 }
        at = end
        continue
      }
      if let comma, "]}".utf8.contains(text[at]) { bytes[comma] = 0x20 }
      if text[at] > 0x20 { comma = text[at] == UInt8(ascii: ",") ? at : nil }
      if text[at] == UInt8(ascii: "\"") {
        at += 1
        while at < text.count, text[at] != UInt8(ascii: "\"") {
          at += text[at] == UInt8(ascii: "\\") ? 2 : 1
        }
      }
      at += 1
    }
    return bytes
  }
}
