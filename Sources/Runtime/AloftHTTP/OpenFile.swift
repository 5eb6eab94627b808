public import Aloft
package import AloftSystem

/// A regular file that is open for reading, for `HTTPResponse.file`. Any number of responses may
/// share it, and it is closed when the last reference goes. With `privateDescriptors`, only the
/// loop that has opened it may send and release it.
public final class OpenFile: Sendable {
  /// What `fstat` reported when the file was opened.
  package let status: stat
  private let descriptor: Int32
  /// In another table, the same number means another file.
  private let table: DescriptorTable = .current

  /// The number of bytes that the file had when it was opened.
  public var size: Int { status.st_size }

  /// Takes over a descriptor, and closes it also if this call throws.
  /// - Throws: `invalidOption` if it isn't a regular file that is open for reading.
  public init(owning descriptor: Int32) throws(AloftError) {
    var found = stat()
    guard unsafe fstat(descriptor, &found) == 0, found.st_mode & S_IFMT == S_IFREG,
      fcntl(descriptor, F_GETFL) & O_ACCMODE != O_WRONLY
    else {
      close(descriptor)
      throw AloftError(.invalidOption, "only a regular file that is open for reading can be sent")
    }
    (self.descriptor, status) = (descriptor, found)
  }

  package convenience init(duplicating descriptor: Int32) throws(AloftError) {
    let copy: Int32 = fcntl(descriptor, F_DUPFD_CLOEXEC, 3)
    if copy < 0, errno != EBADF {
      throw Self.error(errno, "a file's descriptor can't be duplicated")
    }
    try self.init(owning: copy)
  }

  /// Opens a file on a thread that may block. The caller must be a task on an event loop, such as a
  /// request's. The path is used as it is, so never build it from a client's text.
  /// - Throws: `system` with the cause, such as `ENOENT`; `invalidOption` for anything but a
  ///   regular file; the errors of `runBlocking`.
  public static func open(_ path: String, on loop: EventLoop? = .current) async throws -> OpenFile {
    guard let loop else {
      throw AloftError(.invalidOption, "a file can only be opened on an event loop: pass `on:`")
    }
    return try await loop.runBlocking {
      // Without O_NONBLOCK, opening a named pipe would wait for its writer.
      let descriptor: Int32 = unsafe Glibc.open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
      guard descriptor >= 0 else { throw error(errno, "a file can't be opened") }
      return try OpenFile(owning: descriptor)
    }
  }

  deinit { if table == .current { close(descriptor) } }

  /// The descriptor, for the calling thread.
  func checkedDescriptor() throws(AloftError) -> Int32 {
    if table == .current { return descriptor }
    throw AloftError(
      .invalidOption, "with privateDescriptors, only the loop that has opened a file can send it")
  }

  /// Reads all bytes of a range, and may wait for the disk.
  /// - Throws: `system`, which is `ENODATA` if the file has shrunk.
  package func read(_ range: Range<Int>) throws(AloftError) -> [UInt8] {
    if range.isEmpty { return [] }
    let descriptor: Int32 = try checkedDescriptor()
    var failure: Int32 = 0
    let bytes = unsafe [UInt8](unsafeUninitializedCapacity: range.count) { buffer, count in
      while count < range.count, failure == 0, let start = buffer.baseAddress {
        let got: Int = unsafe pread(
          descriptor, start + count, range.count - count, range.lowerBound + count)
        if got > 0 { count += got } else { failure = got == 0 ? ENODATA : errno }
      }
    }
    if failure == ENODATA {
      throw AloftError(.system, errno: failure, "a file has shrunk while it was being sent")
    }
    guard failure == 0 else { throw Self.error(failure, "a file can't be read") }
    return bytes
  }

  static func error(_ code: Int32, _ text: String) -> AloftError {
    AloftError(.system, errno: code, "\(text): \(unsafe String(cString: strerror(code)))")
  }
}
