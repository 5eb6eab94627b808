import AloftMembership
import AloftRaft
import AloftSystem
import CAloftSystem

/// The directory of a log. Its ``MemberFile`` is locked while a process uses the directory.
@safe
final class LogDirectory: @unchecked Sendable {
  // @unchecked: the home loop makes it; then only one of the disk's threads uses it.
  let path: String
  private(set) var descriptor: Int32 = -1
  private(set) var isFounding = false
  private let node: NodeID
  private var lock: Int32 = -1
  /// The last one that was read or written, and its place in a file that this process has written.
  private(set) var mark = LogMark()
  private var markOffset: Int?
  /// The member's file is still empty.
  private var isNew = false

  static let reserveFile = "aloft-reserve"

  /// Creates the directory if it is missing, and locks it.
  /// - Parameter isOurs: whether a file of this name belongs to a log.
  init(_ options: RaftLogOptions, isOurs: (String) -> Bool) throws(RaftLogError) {
    (path, node) = (options.directory, options.node)
    let isMade = try makeOrCheck()
    descriptor = unsafe open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    if descriptor < 0 {
      throw refusal("The data directory \(path) can't be opened", "check its owner and mode")
    }
    let names = DirectoryNames.all(descriptor) ?? []
    try refuseLibraft()
    if let foreign = names.first(where: { !isOurs($0) && !Self.isBeside($0) }) {
      throw RaftLogError(
        errno: ENOTEMPTY,
        message: "The data directory \(path) holds a file that isn't Aloft's, \(foreign): name a "
          + "directory that is empty or holds a log.")
    }
    let hasLog = names.contains(where: isOurs)
    if options.returns, !isMade, !hasLog, !names.contains(MemberFile.name) {
      throw RaftLogError(
        errno: ENODATA,
        message: "\(path) is empty, but node \(node.rawValue) had a log there: if that is on "
          + "another disk, mount it. If it is lost, move the node's data directory aside, and it "
          + "begins again.")
    }
    try takeLock()
    try readMember(hasLog: hasLog, founds: options.bootstraps)
  }

  deinit { close() }

  func close() {
    if lock >= 0 { aloft__file_close_locked(lock) }
    if descriptor >= 0 { _ = Glibc.close(descriptor) }
    (lock, descriptor) = (-1, -1)
  }

  /// Nil, with `errno` set, if the file can't be examined.
  func size(of name: String) -> UInt64? {
    var status = stat()
    guard unsafe fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 else { return nil }
    return UInt64(status.st_size)
  }

  /// Or emptied. Open files can still be written and synced then, but no restart would find them.
  var isDeleted: Bool {
    var status: stat = stat()
    return unsafe fstat(lock, &status) == 0 && status.st_nlink == 0
      && access("\(path)/\(MemberFile.name)", F_OK) != 0 && errno == ENOENT
  }

  private func refusal(_ what: String, _ remedy: String) -> RaftLogError {
    let status = errno
    let reason = unsafe String(cString: strerror(status))
    return RaftLogError(errno: status, message: "\(what) (\(reason)): \(remedy).")
  }

  // MARK: Checks

  /// Whether it was created here.
  private func makeOrCheck() throws(RaftLogError) -> Bool {
    var status = stat()
    if unsafe stat(path, &status) != 0 {
      guard errno == ENOENT else {
        throw refusal(
          "The data directory \(path) can't be accessed", "give this user access to it")
      }
      guard unsafe mkdir(path, 0o700) == 0 else {
        throw refusal(
          "The data directory \(path) is missing and can't be made",
          "make it, owned by this user, with mode 0700")
      }
      return true
    }
    guard status.st_mode & S_IFMT == S_IFDIR else {
      throw RaftLogError(
        errno: ENOTDIR,
        message: "\(path) is not a directory: name one for the log, or move that file away.")
    }
    let user = geteuid()
    // Where users have other numbers, as on NFS, the permissions count. Root may do everything, and
    // would leave files that the owner can't open.
    if status.st_uid != user, unsafe user == 0 || access(path, R_OK | W_OK | X_OK) != 0 {
      throw RaftLogError(
        errno: EPERM,
        message: "The data directory \(path) belongs to user \(status.st_uid), this process runs as"
          + " \(user): run it as its owner, or chown the directory.")
    }
    // Directories that were mounted, copied or restored often give their group more permissions
    // (fsGroup of Kubernetes).
    if status.st_uid == user, status.st_mode & 0o777 != 0o700, unsafe chmod(path, 0o700) != 0 {
      throw refusal(
        "The data directory \(path) is open to others, and that can't be changed",
        "run 'chmod 700' on it, because the log contains the sessions' data")
    }
    return false
  }

  /// Makes sure that a new directory still exists after a loss of power.
  private func syncParent() -> Bool {
    let parent = unsafe open(path + "/..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    defer { if parent >= 0 { _ = Glibc.close(parent) } }
    return parent >= 0 && fsync(parent) == 0
  }

  private static func isBeside(_ name: String) -> Bool {
    // Hidden files belong to file systems and to copying tools: .nfs*, .snapshot, .DS_Store.
    name == MemberFile.name || name == reserveFile || name == "lost+found" || name.hasPrefix("tmp-")
      || name.hasPrefix(".")
  }

  /// Only ``LogConversion`` and a recovery read libraft's files.
  private func refuseLibraft() throws(RaftLogError) {
    let file = unsafe openat(descriptor, MemberFile.name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
    defer { if file >= 0 { _ = Glibc.close(file) } }
    guard file >= 0, MemberFile(file).layout == .libraft else { return }
    throw RaftLogError(
      errno: EINVAL,
      message:
        "\(path) holds a log of the engine libraft, which this version doesn't run: stop all "
        + "nodes of its cluster, run `aloft-node convert-log --data DIRECTORY` for each, and start "
        + "them.")
  }

  // MARK: The member

  private func takeLock() throws(RaftLogError) {
    repeat {
      if lock >= 0 { aloft__file_close_locked(lock) }
      lock = unsafe openat(
        descriptor, MemberFile.name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
      guard lock >= 0 else {
        throw refusal(
          "\(path)/\(MemberFile.name) can't be opened", "check its disk and its owner")
      }
      guard aloft__file_lock(lock) == 0 else {
        throw RaftLogError(
          errno: EBUSY,
          message: "The data directory \(path) is in use by another node: stop that one, or name "
            + "another directory.")
      }
    } while !isInPlace
  }

  /// False when another process has replaced the locked file meanwhile.
  private var isInPlace: Bool {
    var (locked, named) = (stat(), stat())
    guard unsafe fstat(lock, &locked) == 0 else { return true }
    guard unsafe fstatat(descriptor, MemberFile.name, &named, AT_SYMLINK_NOFOLLOW) == 0 else {
      return errno != ENOENT
    }
    return locked.st_ino == named.st_ino
  }

  private func readMember(hasLog: Bool, founds: Bool) throws(RaftLogError) {
    let file = MemberFile(lock)
    if file.isEmpty { return try begin(hasLog: hasLog, founds: founds) }
    guard file.layout == .aloft, let owner = file.node else {
      throw RaftLogError(
        errno: EINVAL,
        message: "\(path)/\(MemberFile.name) is not of this version: upgrade, or name another "
          + "directory.")
    }
    guard owner == node else {
      throw RaftLogError(
        errno: EINVAL,
        message: "\(path) holds the log of node \(owner.rawValue), this is node \(node.rawValue): "
          + "start that node here, or name another directory.")
    }
    (isFounding, mark) = (file.has("founding"), file.mark)
    if hasLog, file.isCopy(lock) { throw MemberFile.copied(path, node) }
    if !hasLog, !isFounding, !file.has("joining") {
      throw RaftLogError(
        errno: ENODATA,
        message: "\(path) has lost the files of its log: restore them all. If they are lost for "
          + "good, move the node's data directory aside, and let it join again.")
    }
  }

  private func begin(hasLog: Bool, founds: Bool) throws(RaftLogError) {
    if hasLog {
      throw RaftLogError(
        errno: EINVAL,
        message: "\(path) holds a log without \(MemberFile.name): it is not Aloft's, or files were "
          + "lost; restore them, or name an empty directory.")
    }
    (isFounding, isNew) = (founds, true)
  }

  /// Makes a new directory durable, before anything of a log is written. Waits for the disk.
  func prepare() throws(RaftLogError) {
    guard isNew else { return }
    // A parent that can't be read is none that this process has made the directory in.
    guard syncParent() || errno == EACCES, write(isFounding ? "founding" : "joining") else {
      throw refusal("\(path) can't be written to", "check its disk")
    }
    isNew = false
  }

  /// Overwrites the mark, without a sync: if that is lost, the older one holds; if torn, none.
  func write(_ mark: LogMark) {
    self.mark = mark
    guard let markOffset else { return }
    let bytes: [UInt8] = Array(MemberFile.lines(mark).utf8)
    _ = unsafe pwrite(lock, bytes, bytes.count, off_t(markOffset))
  }

  /// Writes a new file, under another name first: it replaces the old one, with the lock on it. On
  /// a full disk the old file remains.
  @discardableResult
  func write(_ state: String) -> Bool {
    let other = "tmp-" + MemberFile.name
    unsafe unlinkat(descriptor, other, 0)
    let file = unsafe openat(
      descriptor, other, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard file >= 0 else { return false }
    let text = MemberFile.text(node, born: MemberFile.birth(of: file), state: state)
    let bytes = Array((text + MemberFile.lines(mark)).utf8)
    let isWritten =
      unsafe aloft__file_lock(file) == 0
      && bytes.withUnsafeBytes { unsafe Glibc.write(file, $0.baseAddress, $0.count) } == bytes.count
      && fsync(file) == 0 && renameat(descriptor, other, descriptor, MemberFile.name) == 0
    guard isWritten, fsync(descriptor) == 0 else {
      let reason = errno
      aloft__file_close_locked(file)
      errno = reason
      return false
    }
    if lock >= 0 { aloft__file_close_locked(lock) }
    (lock, markOffset) = (file, text.utf8.count)
    return true
  }
}

/// The names in a directory.
enum DirectoryNames {
  /// Nil, with the reason in `errno`, when it can't be read.
  static func all(_ directory: Int32) -> [String]? {
    let file = unsafe openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    guard let entries = unsafe fdopendir(file) else {
      _ = close(file)
      return nil
    }
    defer { unsafe closedir(entries) }
    var names: [String] = []
    while let entry = unsafe readdir(entries) {
      let name = unsafe withUnsafePointer(to: &entry.pointee.d_name.0) {
        unsafe String(cString: $0)
      }
      if name != ".", name != ".." { names.append(name) }
    }
    return names
  }
}
