public import Aloft
import AloftHTTPCodec

/// What happens on WebSockets, told as it happens: the form for the hot path.
///
/// One handler may serve many sockets on many loops. Each call comes on the socket's own event
/// loop, and must not block. Pings are answered, and fragments put together, below it.
public protocol WebSocketHandler: AnyObject, Sendable {
  /// Inferred: `Void` if the handler has `writable`, and otherwise `Unimplemented`.
  associatedtype SocketWritableResult = Void

  /// The first call.
  func opened(_ socket: WebSocket)
  /// A text, as correct UTF-8 that is valid until the call returns.
  func received(_ socket: WebSocket, text: RawSpan)
  /// Bytes, valid until the call returns.
  func received(_ socket: WebSocket, binary: RawSpan)
  /// The answer to a ping of yours.
  func receivedPong(_ socket: WebSocket, _ bytes: RawSpan)
  /// There is room again, after `send` has answered `wouldBlock`. Without this method, a message
  /// that finds no room resets the connection, so that the peer sees no gap.
  @discardableResult
  func writable(_ socket: WebSocket) -> SocketWritableResult
  /// The runtime is shutting down. Close the socket with the code 1001 once it is owed nothing. The
  /// default implementation can't know that, so it leaves the socket open and unread for at least
  /// half of the shutdown's limit. It then aborts the socket with code 1012, and counts it in the
  /// shutdown's report.
  func draining(_ socket: WebSocket)
  /// The last call.
  /// - Parameter code: what the peer gave: 1000 and above; 1005 if it gave none, and 1006 if the
  ///   connection broke (RFC 6455, 7.4.1).
  func closed(_ socket: WebSocket, code: UInt16)
}

extension WebSocketHandler {
  public func opened(_ socket: WebSocket) {}
  public func received(_ socket: WebSocket, text: RawSpan) {}
  public func received(_ socket: WebSocket, binary: RawSpan) {}
  public func receivedPong(_ socket: WebSocket, _ bytes: RawSpan) {}
  /// Does nothing. Its result tells Aloft that the handler has no `writable` of its own.
  @discardableResult
  public func writable(_ socket: WebSocket) -> Unimplemented { Unimplemented() }
  public func draining(_ socket: WebSocket) { socket.awaitAnswers() }
  public func closed(_ socket: WebSocket, code: UInt16) {}
}

extension WebSocketHandler {
  /// Whether the program hears of `writable`.
  var hearsOfSocketRoom: Bool {
    (self as? any ForwardingHandler)?.hasWritable
      ?? (SocketWritableResult.self != Unimplemented.self)
  }
}

/// A WebSocket for callback code.
///
/// Any thread or task may use it. Off its event loop a call is posted, as with `Connection.write`.
public struct WebSocket: Hashable, Sendable {
  let core: WebSocketCore

  /// The connection below, as a member of groups: `frame` makes what can be sent to all of them.
  public var connection: Connection { core.connection }
  /// The loop that it lives on.
  public var eventLoop: EventLoop { core.eventLoop }

  /// Sends a text, all of it or nothing. After `wouldBlock`, `writable` follows. If the handler has
  /// no `writable`, or the call was posted, the connection is reset instead.
  @discardableResult
  public func send(_ text: String) -> Connection.WriteResult {
    unsafe send(.text, text.utf8.span.bytes)
  }

  /// The same with bytes.
  @discardableResult
  public func send(_ bytes: [UInt8]) -> Connection.WriteResult {
    unsafe send(.binary, bytes.span.bytes)
  }

  /// Sends a text that is UTF-8 already.
  @discardableResult
  public func send(text: RawSpan) -> Connection.WriteResult { send(.text, text) }

  /// Sends bytes.
  @discardableResult
  public func send(binary: RawSpan) -> Connection.WriteResult { send(.binary, binary) }

  /// Sends a ping with up to 125 bytes, which come back to `receivedPong`; more are cut off.
  @discardableResult
  public func ping(_ bytes: [UInt8] = []) -> Connection.WriteResult {
    unsafe send(.ping, Array(bytes.prefix(WebSocketFrame.controlMax)).span.bytes)
  }

  @inline(__always)
  private func send(_ kind: WebSocketFrame.Kind, _ bytes: RawSpan) -> Connection.WriteResult {
    guard connection.beginDirectCall() else { return post(kind, Array(copying: bytes)) }
    return core.send(kind, bytes, isOffer: kind == .ping)
  }

  @inline(never)
  private func post(_ kind: WebSocketFrame.Kind, _ bytes: [UInt8]) -> Connection.WriteResult {
    connection.postWrite(byteCount: bytes.count) { unsafe send(kind, bytes.span.bytes) }
  }

  /// Says that no more follows, waits for the peer to say so, and ends the connection.
  /// - Parameters:
  ///   - code: 1000 to 1003, 1007 to 1014, and 3000 to 4999 can be sent; any other becomes 1000.
  ///   - reason: a sentence for the peer, of up to 123 bytes; more are cut off.
  public func close(_ code: UInt16 = 1000, reason: String = "") {
    if connection.beginDirectCall(endsOutput: true) {
      return core.close(WebSocketFrame.canSend(code) ? code : 1000, reason)
    }
    connection.postControl { close(code, reason: reason) }
  }

  /// The default `draining`.
  package func awaitAnswers(isTask: Bool = false) {
    core.connection.awaitAnswers(end: core.cutOff, isTask: isTask)
  }

  /// Stops receiving, so that the peer's sends come to a stop by and by.
  public func pauseReading() { core.connection.pauseReading() }

  /// Goes on receiving.
  public func resumeReading() { core.connection.resumeReading() }

  /// Any thread: a text as it is sent to any client, for `Connection.post` and for the broadcast of
  /// a `Registry.Group` whose members are the sockets' connections.
  public static func frame(_ text: String) -> Message {
    unsafe frame(.text, text.utf8.span.bytes)
  }

  /// Any thread: the same with bytes.
  public static func frame(_ bytes: [UInt8]) -> Message {
    unsafe frame(.binary, bytes.span.bytes)
  }

  private static func frame(_ kind: WebSocketFrame.Kind, _ bytes: RawSpan) -> Message {
    var out: [UInt8] = []
    WebSocketFrame.write(kind, bytes, into: &out)
    return Message(copying: out)
  }

  public static func == (a: WebSocket, b: WebSocket) -> Bool { a.core === b.core }

  public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(core)) }
}
