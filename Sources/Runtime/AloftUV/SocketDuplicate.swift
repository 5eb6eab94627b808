internal import CAloftLoop

/// A second descriptor of a connection's socket. It keeps the socket open while a thread sends on
/// it, so that the descriptor's number can't pass to another connection meanwhile.
package final class SocketDuplicate: Sendable {
  private let descriptor: Int32

  /// Takes over the result of `Driver.duplicateSocket`.
  package init(owning descriptor: Int32) { self.descriptor = descriptor }

  deinit { aloft__duplicate_close(descriptor) }

  /// Sends as much of a file's range as the socket takes at once, and returns that number of bytes.
  /// It reports no errors, because the caller meets them when it reads and writes the next bytes.
  /// The calling thread may be blocked, and must itself block `SIGPIPE`.
  package func send(_ range: Range<Int>, ofFile file: Int32) -> Int {
    aloft__send_file(descriptor, file, range.lowerBound, range.count)
  }
}

/// A number that is the same for all threads that share a table of file descriptors.
package func currentDescriptorTable() -> UInt { aloft__descriptor_table() }
