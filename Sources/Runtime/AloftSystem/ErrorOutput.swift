/// The runtime's own lines on standard error.
package enum ErrorOutput {
  /// A pipe takes a write of up to 4,096 bytes whole, and without a wait if it is writable.
  private static let lineBytesMax: Int = 4_000

  /// Any thread: writes `text` as one line. A line for which there is no room, or no reader, is
  /// lost, so that no event loop waits for a log.
  package static func writeLine(_ text: String) {
    var output = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
    guard unsafe poll(&output, 1, 0) == 1, output.revents == Int16(POLLOUT) else { return }
    let line: String = "aloft: \(text.escapedForLog(bytesMax: lineBytesMax))\n"
    _ = unsafe write(STDERR_FILENO, line, line.utf8.count)
  }
}

extension String {
  /// The text on one line. What could end that line, command a terminal or reverse the direction of
  /// writing is escaped as in a Swift literal. An ellipsis replaces what is beyond `bytesMax`.
  /// - Parameter isPlain: false for what else is to be escaped.
  package func escapedForLog(
    bytesMax: Int = 2_000, keeping isPlain: (Unicode.Scalar) -> Bool = { _ in true }
  ) -> String {
    var line: String = ""
    for scalar in unicodeScalars {
      guard line.utf8.count < bytesMax else { return line + "..." }
      switch scalar.value {
      case 0x09: line += "\\t"
      case 0x0A: line += "\\n"
      case 0x0D: line += "\\r"
      case 0..<0x20, 0x7F...0x9F, 0x061C, 0x200E...0x200F, 0x2028...0x202E, 0x2066...0x2069,
        _ where !isPlain(scalar):
        line += "\\u{\(String(scalar.value, radix: 16, uppercase: true))}"
      default: line.unicodeScalars.append(scalar)
      }
    }
    return line
  }
}
