package import Aloft
package import AloftHTTPCodec

/// The rules of a server whose clients include shell scripts and people at `nc`. Such a server
/// - takes a line feed alone as a line end (RFC 9112, 2.2), and so must refuse all bodies;
/// - writes `Content-Length` and `Connection` with capitals, and streams without chunks;
/// - counts `headTimeout` for the first request from the connection's start;
/// - finishes a response, however long it takes, for a client that has finished sending.
///
/// All calls come on the connection's event loop.
package protocol HTTPScriptRules: Sendable {
  func opened(_ connection: Connection)
  func closed(_ connection: Connection)
  /// Why a request is refused before its body is read; nil if it isn't. Methods have any length.
  func refusal(of head: HTTPRequestHead) -> HTTPError?
  /// The response to that, and to what the server refuses by itself.
  func response(to error: HTTPError) -> HTTPResponse
}

extension RawSpan {
  /// The bytes with CR before each LF that has none.
  /// - Parameter last: the byte before these; afterwards their last one.
  package func withWholeLineEnds(after last: inout UInt8) -> [UInt8] {
    var whole: [UInt8] = []
    for at in 0..<byteCount {
      let byte: UInt8 = unsafe unsafeLoad(fromByteOffset: at, as: UInt8.self)
      if byte == UInt8(ascii: "\n"), last != UInt8(ascii: "\r") { whole.append(UInt8(ascii: "\r")) }
      whole.append(byte)
      last = byte
    }
    return whole
  }
}
