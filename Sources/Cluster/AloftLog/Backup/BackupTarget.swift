import AloftSystem

/// The destination of a backup: a file, which is either complete or doesn't appear.
///
/// It is written beside the file that it replaces, synced, and renamed: if the disk is full half
/// way, the previous backup still exists. A destination that isn't a regular file, such as a pipe,
/// is written to directly.
package struct BackupTarget: ~Copyable {
  private let descriptor: Int32
  private let path: String
  /// Nil for a destination that is written to directly.
  private let part: String?
  private var isFinished = false

  package init(_ path: String) throws(NodeError) {
    var status = stat()
    let isThere = unsafe stat(path, &status) == 0
    if isThere, status.st_mode & S_IFMT == S_IFDIR {
      throw NodeError("\(path) is a directory: name a file in it for the backup")
    }
    if isThere, status.st_mode & S_IFMT != S_IFREG {
      let file = unsafe Glibc.open(path, O_WRONLY | O_CLOEXEC)
      if file < 0 { throw Self.error(path, "check its permissions") }
      (self.path, part, descriptor) = (path, nil, file)
      return
    }
    // A symbolic link is kept, and the file behind it replaced.
    let path = isThere ? Self.whole(path) : path
    let file = try Self.openPart(path + ".part", for: path)
    (self.path, part, descriptor) = (path, path + ".part", file)
  }

  /// An open descriptor, such as standard output; it stays open.
  package init(descriptor: Int32, name: String) throws(NodeError) {
    let file = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
    if file < 0 { throw Self.error(name, "it is closed") }
    (path, part, self.descriptor) = (name, nil, file)
  }

  private static func openPart(_ part: String, for path: String) throws(NodeError) -> Int32 {
    let file = unsafe Glibc.open(part, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    if file < 0 { throw error(part, "check its directory") }
    if flock(file, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
      close(file)
      throw NodeError("another backup is being written to \(path): wait until it has finished")
    }
    // Removes what a killed process has left.
    if ftruncate(file, 0) == 0 { return file }
    defer { close(file) }
    throw error(part, "check its disk")
  }

  private static func whole(_ path: String) -> String {
    guard let found = unsafe realpath(path, nil) else { return path }
    defer { unsafe free(found) }
    return unsafe String(cString: found)
  }

  private static func error(_ path: String, _ remedy: String) -> NodeError {
    SmallFile.error("the backup can't be written to \(path)", remedy)
  }

  package func write(_ bytes: [UInt8]) throws(NodeError) {
    guard FileBytes.write(bytes, to: descriptor) else {
      let remedy = errno == EPIPE ? "its reader has gone" : "make room there, or name another file"
      throw Self.error(part ?? path, remedy)
    }
  }

  /// Ends the backup: when this returns, it is on the disk, under its name.
  package mutating func finish() throws(NodeError) {
    guard let part else {
      isFinished = true
      return
    }
    guard fsync(descriptor) == 0, unsafe rename(part, path) == 0 else {
      throw Self.error(path, "check its disk")
    }
    isFinished = true
    guard SmallFile.sync(FileBytes.folder(of: path)) else {
      throw Self.error(path, "check its disk")
    }
  }

  deinit {
    if !isFinished, let part { unsafe unlink(part) }
    close(descriptor)
  }
}

/// Reads and writes files that may be large.
enum FileBytes {
  static func write(_ bytes: [UInt8], to file: Int32) -> Bool {
    unsafe bytes.withUnsafeBytes { bytes in
      var written = 0
      while written < bytes.count {
        let count = unsafe Glibc.write(file, bytes.baseAddress! + written, bytes.count - written)
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { return false }
        written += count
      }
      return true
    }
  }

  static func folder(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }
}

/// Folders and what is in them.
extension FileBytes {
  static func names(in folder: String) -> [String] {
    let directory = unsafe open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard directory >= 0 else { return [] }
    defer { _ = close(directory) }
    return (DirectoryNames.all(directory) ?? []).sorted()
  }

  /// Removes a file, or a folder with its contents; no error if it doesn't exist.
  static func remove(_ path: String) {
    var status = stat()
    guard unsafe lstat(path, &status) == 0 else { return }
    guard status.st_mode & S_IFMT == S_IFDIR else { return _ = unsafe unlink(path) }
    for name in names(in: path) { remove("\(path)/\(name)") }
    unsafe rmdir(path)
  }

  /// Root may create files for another user, who couldn't open them otherwise.
  static func give(_ path: String, to owner: stat) {
    guard geteuid() == 0, owner.st_uid != 0 else { return }
    unsafe lchown(path, owner.st_uid, owner.st_gid)
    for name in names(in: path) { give("\(path)/\(name)", to: owner) }
  }
}
