import AloftSystem
import NodeCommands

/// What is wrong, as a sentence for the user of the command.
package struct Complaint: Error, Hashable, CustomStringConvertible {
  package let description: String
  init(_ description: String) { self.description = description }

  /// The system's words for an error.
  static func reason(_ code: Int32) -> String {
    unsafe strerror(code).map { unsafe String(cString: $0) } ?? "error \(code)"
  }
}

/// Writes a line to standard error, where the server's own lines go, too.
func say(_ text: String) {
  let clean: String = Redaction.apply(to: text)
  let line = String(clean.unicodeScalars.map { $0.value < 0x20 ? " " : Character($0) })
  Output.error.say("aloft-mcp: \(line)")
}
