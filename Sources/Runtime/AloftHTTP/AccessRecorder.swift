import Aloft
import AloftHTTPCodec
import AloftSystem

/// Gathers what is to be said of a connection's present request, and reports it once. Only servers
/// with `onAccess` have any.
final class AccessRecorder {
  private let hook: @Sendable (HTTPAccess) -> Void
  private let peer: ConnectionPeer
  /// Nil between a report and the next request.
  private var access: HTTPAccess?
  private var start: ContinuousClock.Instant?
  /// The first line of a head that isn't whole, or is refused.
  private var line: [UInt8] = []
  /// The response has ended, but some of it waits for room.
  var isEnding: Bool = false

  /// Of a request line that is refused, no more is looked at.
  private static let lineBytesMax: Int = 2 << 10

  init(_ peer: ConnectionPeer, _ hook: @escaping @Sendable (HTTPAccess) -> Void) {
    self.peer = peer
    self.hook = hook
  }

  /// Bytes of a head from which the parser has made no request.
  func sawHead(_ bytes: RawSpan, from first: Int) {
    if start == nil { start = .now }
    for at in first..<bytes.byteCount {
      guard line.count < Self.lineBytesMax, line.last != UInt8(ascii: "\n") else { return }
      let byte: UInt8 = unsafe bytes.unsafeLoad(fromByteOffset: at, as: UInt8.self)
      // Empty lines may come before a request.
      if line.isEmpty, byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n") { continue }
      line.append(byte)
    }
  }

  func began(_ head: HTTPRequestHead) { begin(head.method, head.target) }

  /// A request that is refused before its head has been read.
  func beganUnread() {
    guard access == nil else { return }
    let words: [ArraySlice<UInt8>] = line.split(separator: UInt8(ascii: " "))
    let method: String = String(decoding: words.first ?? [], as: UTF8.self)
    guard words.count >= 3, HTTPFields.isName(method) else { return begin(nil, nil) }
    begin(HTTPMethod(method), words[1].percentEncoded { 0x21...0x7E ~= $0 })
  }

  private func begin(_ method: HTTPMethod?, _ target: String?) {
    access = HTTPAccess(method: method, target: target, peer: peer)
    if start == nil { start = .now }
    line = []
  }

  func refused(_ reason: String) { access?.refusal = reason }

  func responded(_ status: HTTPStatus) { access?.status = status }

  func wrote(_ count: Int) { access?.bodyBytes += count }

  /// Bytes that count as written, but that the connection has ended before it took.
  func lost(_ count: Int) { access?.bodyBytes -= count }

  func report(isComplete: Bool) {
    guard var ended = access, let began = start else { return }
    (access, start, isEnding) = (nil, nil, false)
    ended.bodyBytes = max(0, ended.bodyBytes)
    ended.duration = ContinuousClock.now - began
    ended.isComplete = isComplete
    hook(ended)
  }
}
