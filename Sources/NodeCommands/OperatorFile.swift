import AloftSystem

/// Files that an operator has named.
enum OperatorFile {
  static func bytes(_ path: String) throws -> [UInt8] {
    do {
      return try TextFile.bytes(path)
    } catch {
      throw UserError(error.description)
    }
  }

  static func isPipe(_ path: String) -> Bool {
    var status = stat()
    return unsafe stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO
  }

  /// Whether users other than its owner and group may read it.
  static func isForEverybody(_ path: String) -> Bool {
    var status = stat()
    return unsafe stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
      && status.st_mode & 0o004 != 0
  }
}
