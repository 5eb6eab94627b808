import AloftSystem

/// A command's answer on standard output. Unlike a node's ``Output``, it waits for its reader as
/// long as that takes, and what can't be written makes the command fail.
enum CommandOutput {
  static func say(_ line: String) throws { try write(line + "\n") }

  static func write(_ text: String) throws {
    guard Descriptors.write(Array(text.utf8), to: STDOUT_FILENO) else {
      let reason: String = unsafe String(cString: strerror(errno))
      throw UserError("the answer can't be written to standard output: \(reason)")
    }
  }
}
