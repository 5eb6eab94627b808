internal import AloftEngine
internal import AloftUV

/// Lets a thread that may block send a file on a connection. These calls belong to its loop.
extension Connection {
  /// Sends a range of the file with the given descriptor, as far as the socket takes it at once.
  /// Returns the number of bytes that were sent.
  package typealias FileSender = @Sendable (_ file: Int32, _ range: Range<Int>) -> Int

  /// Whether the kernel has all earlier output. If it hasn't, the handler's `writable` follows.
  package func flush() -> Bool { AloftEngine.EventLoop.owner(of: id)?.writer.flush(id) ?? false }

  /// Returns nil if the file has to be read and written instead, as with TLS. Nothing else may be
  /// written on the connection until the sender has returned.
  package func makeFileSender() -> FileSender? {
    guard let descriptor = AloftEngine.EventLoop.owner(of: id)?.writer.duplicateSocket(of: id)
    else { return nil }
    let socket = SocketDuplicate(owning: descriptor)
    return { file, range in socket.send(range, ofFile: file) }
  }

  /// Counts the bytes that a `FileSender` has sent.
  package func noteSent(_ count: Int) {
    AloftEngine.EventLoop.owner(of: id)?.writer.noteSent(count, on: id)
  }
}
