import AloftAtomics
import AloftSystem

extension CloseReason {
  /// The connection's error; nil for an end that is no failure.
  /// - Parameter problem: what the connection's encryption has failed at, if it has.
  package func error(_ settings: ConnectionSettings, _ problem: String?) -> AloftError? {
    switch self {
    case .local, .peer: nil
    case .system(errno: ENOBUFS):
      AloftError(
        .system, errno: ENOBUFS,
        """
        connection reset: its queue, of at most \(settings.queuedMax) bytes, had no room for a \
        broadcast, a post, a send by name, or a write of a handler that isn't told when it is \
        writable: wait for room, or raise the limit
        """)
    case .system(errno: EOVERFLOW):
      AloftError(
        .system, errno: EOVERFLOW,
        """
        connection reset: it missed a broadcast, a post or a send by name, because its event \
        loop's inbox was full and \(ParcelBacklog.bytesMax >> 20) MiB waited behind it: wait for \
        room between bursts
        """)
    case .unfinishedMessage: AloftError.unfinishedMessage
    case .system(let errno):
      AloftError(.system, errno: errno, "connection: \(problem ?? describeErrno(errno))")
    case .idleTimeout:
      AloftError(
        .closed,
        "connection closed: no byte passed for the idle time-out of \(settings.idleTimeout) ms")
    case .connectTimeout:
      AloftError(.closed, "connection closed: no answer for \(settings.connectTimeout) ms")
    case .writeStalled:
      AloftError(
        .closed,
        """
        connection reset: the peer took nothing of what was queued for the stall time-out of \
        \(settings.stallTimeout) ms
        """)
    case .frameTooLarge(let bytes):
      AloftError(
        .messageTooLarge,
        "connection reset: the peer announced a message of \(bytes) bytes, above the frame limit")
    case .shutdown: AloftError.runtimeClosed
    }
  }
}

extension AloftError {
  /// The peer has finished within a line or a frame.
  package static let unfinishedMessage: AloftError = AloftError(
    .system, errno: EBADMSG,
    "connection: the peer finished sending within a line or a frame, which was dropped")

  /// The reason why a listener has refused a connection.
  package init(refusal errno: Int32) {
    switch errno {
    case ENOSPC:  // The driver's word for a full table.
      let limit = EventLoop.current?.options.connectionsMax ?? 0
      self.init(
        .connectionLimit, errno: errno,
        "connection refused: \(limit) connections are open, the maximum (connectionsMax)")
    case EMFILE, ENFILE:
      self.init(
        .descriptorLimit, errno: errno,
        "connection refused: no descriptor is left (\(describeErrno(errno)))")
    default:
      self.init(.system, errno: errno, "connection refused: \(describeErrno(errno))")
    }
  }
}

/// The system's description of an errno value.
package func describeErrno(_ errno: Int32) -> String {
  unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 128) { buffer in
    // This is the XSI variant, which fills the buffer.
    guard unsafe strerror_r(errno, buffer.baseAddress!, 128) == 0 else { return "errno \(errno)" }
    return unsafe String(cString: buffer.baseAddress!)
  }
}
