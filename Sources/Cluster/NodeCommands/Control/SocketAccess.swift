import AloftSystem

/// Who can connect to a socket that another program has opened for this one.
enum SocketAccess {
  /// Why every user can connect to it, and what to do; nil if not all can.
  static func openness(of descriptor: Int32) -> String? {
    var address = sockaddr_un()
    var length = socklen_t(MemoryLayout<sockaddr_un>.size)
    let result: Int32 = unsafe withUnsafeMutablePointer(to: &address) { pointer in
      unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        unsafe getsockname(descriptor, $0, &length)
      }
    }
    guard result == 0 else { return nil }
    let path: String = unsafe withUnsafeBytes(of: address.sun_path) { bytes in
      String(decoding: unsafe Array(bytes).prefix { $0 != 0 }, as: UTF8.self)
    }
    guard address.sun_family == sa_family_t(AF_UNIX), !path.isEmpty else {
      return "it has no file, and so no permissions: give ListenStream= a path, and set "
        + "SocketMode=0600"
    }
    var status = stat()
    guard unsafe stat(path, &status) == 0, status.st_mode & S_IWOTH != 0 else { return nil }
    return "\(path) has mode \(String(status.st_mode & 0o777, radix: 8)): set SocketMode=0600"
  }
}
