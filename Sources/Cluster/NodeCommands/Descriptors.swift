import AloftSystem

/// Prepares the inherited descriptors for a server.
package enum Descriptors {
  /// The limit up to which the process may raise its own.
  package static var hardLimit: Int {
    var limit = rlimit()
    unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    return Int(clamping: limit.rlim_max)
  }

  /// If one of the first three is closed, the next socket would get its number, and the log would
  /// be written to a client. Also makes writing to a closed pipe an error instead of the end.
  package static func prepare() {
    for file in STDIN_FILENO...STDERR_FILENO where fcntl(file, F_GETFD) < 0 {
      // It gets the lowest free number. An answer to a closed standard output must still fail.
      _ = unsafe open("/dev/null", file == STDOUT_FILENO ? O_RDONLY : O_RDWR)
    }
    signal(SIGPIPE, SIG_IGN)
  }

  /// Writes in one call, if the file accepts it, so that lines of several processes don't mix, and
  /// waits for a slow reader. False, with the reason in `errno`, if not all bytes were written.
  static func write(_ bytes: [UInt8], to file: Int32) -> Bool {
    var rest: ArraySlice<UInt8> = bytes[...]
    while !rest.isEmpty {
      let count = unsafe rest.withUnsafeBytes { unsafe Glibc.write(file, $0.baseAddress, $0.count) }
      if count > 0 {
        rest = rest.dropFirst(count)
      } else if errno == EAGAIN {
        // Another process that shares the file may have made it non-blocking.
        var waiting = pollfd(fd: file, events: Int16(POLLOUT), revents: 0)
        unsafe poll(&waiting, 1, -1)
      } else if errno != EINTR {
        return false
      }
    }
    return true
  }

  /// Raises the limit as far as the system allows, up to `wanted`: a shell begins with 1,024.
  /// - Returns: the new limit.
  package static func raise(to wanted: Int) -> Int {
    var limit = rlimit()
    guard unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else {
      return 1_024
    }
    if limit.rlim_cur < rlim_t(wanted) {
      limit.rlim_cur = min(limit.rlim_max, rlim_t(wanted))
      unsafe setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
      unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }
    return Int(clamping: limit.rlim_cur)
  }
}
