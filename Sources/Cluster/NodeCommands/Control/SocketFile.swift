import AloftSystem

/// A listening Unix-domain socket at a path, which only this user can open. The socket of a dead
/// process is replaced; that of a running one, and any other file, is never touched. At the end
/// only this very socket is removed.
struct SocketFile: Sendable {
  let path: String
  /// The listening socket.
  let descriptor: Int32
  private let device: dev_t
  private let inode: ino_t

  /// - Parameter option: the option's name, for errors.
  init(_ path: String, option: String) throws {
    self.path = path
    func complaint(_ reason: String) -> UserError { UserError("\(option) \(path): \(reason)") }
    func failure() -> UserError { complaint(unsafe String(cString: strerror(errno))) }

    let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    let parent = unsafe open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard parent >= 0 else { throw complaint("there is no directory \(folder): create it") }
    defer { close(parent) }
    // Of two processes that find a dead socket, one replaces it, and the other then finds that one
    // alive. That takes no time, so a process that holds the lock for longer is another program.
    for _ in 0..<100 where flock(parent, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK {
      usleep(5_000)
    }

    var status = stat()
    if unsafe lstat(path, &status) == 0 {
      guard status.st_mode & S_IFMT == S_IFSOCK else {
        throw complaint(
          "another file, which isn't a socket, is there and is kept: name another path")
      }
      guard try Self.isDead(path, failure) else {
        throw complaint("another process answers there: stop it, or name another path")
      }
      unsafe unlink(path)
    }
    let file = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    // The file has the permissions of the socket, reduced by the umask, and these may be too many.
    guard file >= 0, fchmod(file, 0o600) == 0,
      unsafe try Self.withAddress(path, { unsafe bind(file, $0, $1) }) == 0,
      unsafe chmod(path, 0o600) == 0, listen(file, 128) == 0,
      unsafe lstat(path, &status) == 0
    else {
      let failure = failure()
      close(file)
      throw failure
    }
    descriptor = file
    (device, inode) = (status.st_dev, status.st_ino)
  }

  /// Any thread; idempotent.
  func remove() {
    var status = stat()
    guard unsafe lstat(path, &status) == 0, status.st_dev == device, status.st_ino == inode else {
      return
    }
    unsafe unlink(path)
  }

  private static func isDead(_ path: String, _ failure: () -> UserError) throws -> Bool {
    let flags = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
    let file = socket(AF_UNIX, Int32(flags), 0)
    guard file >= 0 else { throw failure() }
    defer { close(file) }
    let status = unsafe try withAddress(path) { unsafe connect(file, $0, $1) }
    return status != 0 && errno == ECONNREFUSED
  }

  static func withAddress(
    _ path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32
  ) throws -> Int32 {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    let room = MemoryLayout.size(ofValue: address.sun_path)
    guard !path.isEmpty, path.utf8.count < room else {
      throw UserError("\(path): a socket's path must have 1 to \(room - 1) bytes")
    }
    unsafe withUnsafeMutableBytes(of: &address.sun_path) { unsafe $0.copyBytes(from: path.utf8) }
    return unsafe withUnsafePointer(to: &address) { pointer in
      unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        unsafe body($0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
  }
}
