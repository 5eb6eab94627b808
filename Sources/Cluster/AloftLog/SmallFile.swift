import AloftMembership
import AloftSystem
import Synchronization

/// Small files that are written completely or not at all.
///
/// A new file is written beside the old one, flushed, and renamed, and the directory is flushed:
/// after a loss of power there is the old file or the new one.
package enum SmallFile {
  static func write(_ bytes: [UInt8], to name: String, in directory: String) throws(NodeError) {
    let path = "\(directory)/\(name)"
    // Root may write into another user's directory.
    let flags: Int32 = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW
    let file = unsafe open(path + ".new", flags, 0o600)
    guard file >= 0 else { throw error("\(path) can't be written", "check its directory") }
    let isWritten = writeAll(bytes, to: file) && fsync(file) == 0
    let reason = errno
    close(file)
    errno = reason
    guard isWritten, unsafe rename(path + ".new", path) == 0, sync(directory) else {
      throw error("\(path) can't be written", "make room on its disk")
    }
  }

  /// Nil when there is no such file; at most the first `most` bytes.
  package static func read(
    _ name: String, in directory: String, most: Int
  ) throws(NodeError) -> [UInt8]? {
    let path = "\(directory)/\(name)"
    let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
    if file < 0 {
      if errno == ENOENT { return nil }
      throw error("\(path) can't be read", "give the node's user permission to read it")
    }
    defer { close(file) }
    var bytes = [UInt8](repeating: 0, count: most)
    var length = 0
    while length < most {
      let count = unsafe bytes.withUnsafeMutableBytes {
        unsafe Glibc.read(file, $0.baseAddress! + length, most - length)
      }
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw error("\(path) can't be read", "check its disk") }
      if count == 0 { break }
      length += count
    }
    return Array(bytes.prefix(length))
  }

  static func error(_ what: String, _ remedy: String) -> NodeError {
    NodeError("\(what): \(unsafe String(cString: strerror(errno))); \(remedy)")
  }

  private static func writeAll(_ bytes: [UInt8], to file: Int32) -> Bool {
    var written = 0
    while written < bytes.count {
      let count = unsafe bytes.withUnsafeBytes {
        unsafe Glibc.write(file, $0.baseAddress! + written, bytes.count - written)
      }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { return false }
      written += count
    }
    return true
  }

  /// Flushes the names in it to the disk.
  static func sync(_ directory: String) -> Bool {
    let file = unsafe open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    return fsync(file) == 0
  }

  /// Makes the name of a new directory last, unless its parent may only be written.
  static func syncName(of directory: String) -> Bool {
    sync(directory + "/..") || errno == EACCES
  }
}

/// Writes a small file on a thread of its own, for a loop that can't wait for the disk. The last
/// bytes count; earlier ones may never be written.
final class LateFile: Sendable {
  private struct State {
    var next: [UInt8]?
    /// Set by the thread, which runs as long as there is something to write.
    var end: Future<Void>?
  }

  private let name: String
  private let directory: String
  private let state = Mutex<State>(State())

  init(_ name: String, in directory: String) {
    self.name = name
    self.directory = directory
  }

  /// Must not be called at the same time as `finish`.
  func write(_ bytes: [UInt8]) {
    let isRunning = state.withLock { state in
      defer { state.next = bytes }
      return state.next != nil
    }
    if isRunning { return }
    // The previous thread has found nothing more to do, and ends.
    finish()
    let end = Future<Void>()
    let status = startThread(named: "aloft-file") { [self] in
      writeAll()
      end.set(())
    }
    if status == 0 { state.withLock { $0.end = end } } else { writeAll() }
  }

  /// Waits until everything is written.
  func finish() { state.withLock { $0.end.take() }?.wait() }

  private func writeAll() {
    while let bytes = state.withLock({ $0.next }) {
      // The file is only a hint: without it a node uses its seeds.
      try? SmallFile.write(bytes, to: name, in: directory)
      let isLast = state.withLock { state in
        if state.next == bytes { state.next = nil }
        return state.next == nil
      }
      if isLast { return }
    }
  }
}
