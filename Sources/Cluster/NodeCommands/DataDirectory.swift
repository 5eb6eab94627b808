import AloftSystem

/// A node's data directory, before the node opens it.
enum DataDirectory {
  static func checkPath(_ path: String) throws {
    guard !path.hasPrefix("~") else {
      throw UserError("data: only a shell expands ~: write `\(path)` in full")
    }
  }

  /// Whether the directory belongs to a former incarnation, or was prepared for a founder.
  static func isKnown(_ path: String) -> Bool {
    var status = stat()
    return unsafe stat(path + "/identity", &status) == 0
  }

  /// Removes other users' permissions for the log and the files beside it, which are added when
  /// volumes are mounted or restored, if this user owns them.
  /// - Returns: what was changed, for the log.
  static func repair(_ path: String) -> [String] {
    var done: [String] = []
    for (name, rights) in [("log", 0o700), ("identity", 0o600), ("contacts", 0o600)] {
      let file = "\(path)/\(name)"
      var status = stat()
      guard unsafe lstat(file, &status) == 0, status.st_mode & S_IFMT != S_IFLNK,
        status.st_uid == geteuid(), status.st_mode & 0o077 != 0,
        unsafe chmod(file, mode_t(rights)) == 0
      else { continue }
      let before = String(status.st_mode & 0o7777, radix: 8)
      done.append("\(file) had mode \(before), which was changed to \(String(rights, radix: 8))")
    }
    return done
  }
}
