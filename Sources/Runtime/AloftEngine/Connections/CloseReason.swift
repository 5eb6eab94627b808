import AloftSystem

/// Why a connection has ended.
public enum CloseReason: Hashable, Sendable {
  /// It was closed or reset from this side.
  case local
  /// Both sides have finished.
  case peer
  /// A system error, as a positive errno value: `ECONNRESET`, `ECONNREFUSED`, `EPIPE` …
  ///
  /// Also a reset of a connection that would have missed a write, a broadcast, a post or a send by
  /// name: `ENOBUFS` if its own queue was full, `EOVERFLOW` if its event loop's backlog was. And
  /// `EBADMSG` if the peer has finished within a line or a frame.
  case system(errno: Int32)
  /// No byte was received or sent for `ConnectionOptions.idleTimeout`.
  case idleTimeout
  /// The peer didn't answer within `ConnectionOptions.connectTimeout`.
  case connectTimeout
  /// The peer took none of its queued output for `ConnectionOptions.writeStallTimeout`.
  case writeStalled
  /// The peer announced a message above the limit; the value is its size in bytes.
  case frameTooLarge(Int)
  /// The runtime was shut down.
  case shutdown

  /// The peer has finished within a line or a frame.
  package static var unfinishedMessage: CloseReason { .system(errno: EBADMSG) }
}

/// The result of a write.
public enum WriteResult: Hashable, Sendable {
  /// All bytes were taken. They are sent at the end of this turn of the loop, or queued if the
  /// peer is slow.
  case accepted
  /// Nothing was taken, because the queue is full. `ConnectionHandler.writable` follows.
  case wouldBlock
  /// Nothing was taken, because the connection is closed, closing, or finished for writing. Also
  /// when this write has reset it: the queue was full, and the handler has no `writable`.
  case closed
}
