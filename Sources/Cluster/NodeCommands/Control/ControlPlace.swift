import AloftSystem

/// The default places of control sockets: the service manager's folder for this process, otherwise
/// this user's folder for runtime files.
enum ControlPlace {
  /// The folder that the service manager has made for the lifetime of this process.
  static var runtimeDirectory: String? {
    variable("RUNTIME_DIRECTORY")?.split(separator: ":").first.map(String.init)
  }

  private static func variable(_ name: String) -> String? {
    let value = unsafe getenv(name).map { unsafe String(cString: $0) }
    return value == "" ? nil : value
  }

  /// The folders with nodes' sockets; those of this user are created in the first one.
  static var folders: [String] {
    let user = geteuid()
    let system = "/run/aloft-node"
    var all = [variable("XDG_RUNTIME_DIR").map { "\($0)/aloft-node" }].compactMap { $0 }
    if user == 0 { all.append(system) }
    // Without a login session, this may be the only folder of the user.
    all += ["/run/user/\(user)/aloft-node", "/tmp/aloft-node-\(user)", system]
    return all.enumerated().filter { !all[..<$0.offset].contains($0.element) }.map(\.element)
  }

  /// A path for a node of this name, in a folder that is created if necessary; nil if there is no
  /// folder that only this user can write to.
  static func made(for name: String) -> String? {
    for folder in folders {
      unsafe mkdir(folder, 0o700)
      guard isOwn(folder) else { continue }
      return "\(folder)/\(name.replacing("%", with: "%25").replacing("/", with: "%2F")).sock"
    }
    return nil
  }

  private static func isOwn(_ folder: String) -> Bool {
    var status = stat()
    return unsafe lstat(folder, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
      && status.st_uid == geteuid() && status.st_mode & 0o022 == 0
  }

  /// The control sockets at which a process answers, in the first folder that has some.
  static func found() -> [String] {
    for folder in [runtimeDirectory].compactMap({ $0 }) + folders {
      let alive = sockets(in: folder).filter(isAlive)
      if !alive.isEmpty { return alive }
    }
    return []
  }

  private static func sockets(in folder: String) -> [String] {
    // Other users may have created one there.
    guard !folder.hasPrefix("/tmp/") || isOwn(folder) else { return [] }
    guard let directory = unsafe opendir(folder) else { return [] }
    defer { unsafe closedir(directory) }
    var found: [String] = []
    while let entry = unsafe readdir(directory) {
      let name = unsafe withUnsafePointer(to: entry.pointee.d_name) { name in
        unsafe name.withMemoryRebound(to: CChar.self, capacity: 256) { unsafe String(cString: $0) }
      }
      var status = stat()
      let path = "\(folder)/\(name)"
      // Sockets for metrics are in the same folder.
      if unsafe stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFSOCK,
        !["http", "http.sock", "metrics", "metrics.sock"].contains(name)
      {
        found.append(path)
      }
    }
    return found.sorted()
  }

  private static func isAlive(_ path: String) -> Bool {
    let file = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard file >= 0 else { return false }
    defer { close(file) }
    return unsafe (try? SocketFile.withAddress(path) { unsafe connect(file, $0, $1) }) == 0
  }
}
