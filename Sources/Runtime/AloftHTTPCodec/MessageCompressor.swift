/// Compresses the messages of WebSockets (RFC 7692), on one event loop.
package protocol MessageCompressor: AnyObject, Sendable {
  /// Writes a message in its compressed form behind what is in `out`.
  /// - Returns: false if it is to be sent as it is; `out` has not changed then.
  func compress(_ message: RawSpan, into out: inout [UInt8]) -> Bool

  /// What was compressed last hasn't been sent.
  func takeBack()

  /// Replaces a compressed message by what it was, unless that has more than `max` bytes.
  func expand(_ message: inout [UInt8], max: Int) throws(WebSocketFault)
}
