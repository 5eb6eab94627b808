import Aloft
import AloftEngine
import AloftHTTP
import AloftHTTPCodec
import AloftQueue
public import CAloft

// The part of `aloft_http.h` about WebSocket.

/// Tells C callbacks what happens on a WebSocket.
@safe
private final class SocketHandler: WebSocketHandler, ForwardingHandler, @unchecked Sendable {
  // @unchecked: immutable.
  private let app: Callbacks<aloft_websocket_callbacks>

  init(
    _ source: UnsafePointer<aloft_websocket_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_websocket_callbacks(), context)
  }

  var hasWritable: Bool { unsafe app.functions.on_writable != nil }

  func opened(_ socket: WebSocket) { unsafe app.functions.on_open?(socket.handle, app.context) }

  func received(_ socket: WebSocket, text: RawSpan) { tell(socket, ALOFT_WEBSOCKET_TEXT, text) }

  func received(_ socket: WebSocket, binary: RawSpan) {
    tell(socket, ALOFT_WEBSOCKET_BINARY, binary)
  }

  private func tell(_ socket: WebSocket, _ kind: Int, _ bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { bytes in
      unsafe app.functions.on_message?(
        socket.handle, Int32(kind), bytes.baseAddress, bytes.count, app.context)
    }
  }

  func receivedPong(_ socket: WebSocket, _ bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { bytes in
      unsafe app.functions.on_pong?(socket.handle, bytes.baseAddress, bytes.count, app.context)
    }
  }

  func writable(_ socket: WebSocket) {
    unsafe app.functions.on_writable?(socket.handle, app.context)
  }

  func draining(_ socket: WebSocket) {
    guard let callback = unsafe app.functions.on_drain else { return socket.awaitAnswers() }
    unsafe callback(socket.handle, app.context)
  }

  func closed(_ socket: WebSocket, code: UInt16) {
    closed(socket.connection, code: code)
  }

  func closed(_ connection: Connection, code: UInt16) {
    unsafe app.functions.on_close?(
      aloft_connection(id: connection.rawValue), Int32(code), app.context)
  }
}

extension WebSocket {
  fileprivate var handle: aloft_connection { aloft_connection(id: connection.rawValue) }
}

@c @implementation
public func aloft_http_upgrade(
  _ exchange: aloft_exchange, _ options: UnsafePointer<aloft_websocket_options>!,
  _ callbacks: UnsafePointer<aloft_websocket_callbacks>!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  let id = ExchangeID(exchange)
  return id.with { exchange in
    let handler = unsafe try SocketHandler(callbacks, context)
    let options = unsafe try readSocketOptions(options)
    guard let exchange else { return postUpgrade(id, options, handler) }
    guard exchange.upgrade(options, handler: handler) else {
      throw AloftError(ALOFT_EREFUSED, "the request was answered with the reason")
    }
    return ALOFT_OK
  }
}

/// The caller can't learn that a posted upgrade has failed. So `on_close` is called then, in which
/// the program frees the socket's context.
private func postUpgrade(
  _ id: ExchangeID, _ options: WebSocketOptions, _ handler: SocketHandler
) -> Int {
  let upgrade: PostedCall.Action = .response(byteCount: 0) {
    id.find()?.upgrade(options, handler: handler) == true
  }
  return PostedCall.send(upgrade, to: ConnectionID(rawValue: id.connection.rawValue)) { result in
    if result != .accepted { handler.closed(id.connection, code: 1006) }
  }.code
}

private func readSocketOptions(
  _ source: UnsafePointer<aloft_websocket_options>?
) throws(AloftError) -> WebSocketOptions {
  let given = unsafe try read(source, or: aloft_websocket_options())
  var options = WebSocketOptions()
  let (flags, most) = unsafe (given.flags, given.message_bytes_max)
  let (ping, close) = unsafe (given.ping_interval_ms, given.close_timeout_ms)
  try AloftError.check(flags, 0...UInt32(ALOFT_WEBSOCKET_ANY_ORIGIN), "flags")
  try AloftError.check(most, 0...1 << 30, "message_bytes_max")
  options.messageBytesMax = most.or(options.messageBytesMax)
  options.pingInterval = ping.limit(or: options.pingInterval)
  if close != 0 { options.closeTimeout = .milliseconds(close) }
  let origins = unsafe try readTexts(given.origins, given.origins_count, "origins")
  if !origins.isEmpty { options.origins = .list(origins) }
  if flags != 0 { options.origins = .all }
  options.subprotocols = unsafe try readTexts(
    given.subprotocols, given.subprotocols_count, "subprotocols")
  return options
}

// MARK: On a socket

/// Runs the body of a C function that any thread may call. On the connection's loop `body` gets its
/// WebSocket, and isn't called if there is none. On another thread it gets nil, and posts the call.
@inline(__always)
private func withSocket(
  _ handle: aloft_connection, _ body: (Connection, WebSocket?) throws -> Int
) -> Int32 {
  returning {
    let connection = Connection(ConnectionID(rawValue: handle.id))
    guard connection.beginDirectCall() else { return try body(connection, nil) }
    guard let socket = WebSocket(connection) else { return ALOFT_ECLOSED }
    return try body(connection, socket)
  }
}

/// What a program can send on a WebSocket.
private enum OutputKind {
  case text, binary, ping

  /// Sends `bytes` on `socket`. Without a socket, it posts a copy to the connection's loop.
  func send(_ bytes: RawSpan, to connection: Connection, _ socket: WebSocket?) -> WriteResult {
    guard let socket else {
      let copy: [UInt8] = Array(copying: bytes)
      return connection.postWrite(byteCount: copy.count) {
        guard let socket = WebSocket(connection) else { return .closed }
        return unsafe send(copy.span.bytes, to: connection, socket)
      }
    }
    return switch self {
    case .text: socket.send(text: bytes)
    case .binary: socket.send(binary: bytes)
    case .ping: socket.ping(Array(copying: bytes))
    }
  }
}

/// Whether a message is a text, which is checked: peers end a socket that sends a wrong one.
private func isText(
  _ kind: Int32, _ bytes: UnsafeRawBufferPointer
) throws(AloftError) -> Bool {
  switch Int(kind) {
  case ALOFT_WEBSOCKET_BINARY: return false
  case ALOFT_WEBSOCKET_TEXT:
    guard unsafe bytes.bindMemory(to: UInt8.self).span.validUTF8Prefix.count == bytes.count else {
      throw AloftError(ALOFT_EINVAL, "the text isn't valid UTF-8")
    }
    return true
  default:
    throw AloftError(
      ALOFT_EINVAL, "kind must be ALOFT_WEBSOCKET_TEXT or ALOFT_WEBSOCKET_BINARY, not \(kind)")
  }
}

@c @implementation
public func aloft_websocket_send(
  _ socket: aloft_connection, _ kind: Int32, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  withSocket(socket) { connection, socket in
    let bytes = unsafe try readBytes(data, length)
    let output: OutputKind = unsafe try isText(kind, bytes) ? .text : .binary
    return unsafe output.send(bytes.bytes, to: connection, socket).code
  }
}

@c @implementation
public func aloft_websocket_frame(
  _ kind: Int32, _ data: UnsafeRawPointer!, _ length: Int,
  _ message: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    guard let message = unsafe message else { throw AloftError.null("message") }
    let bytes = unsafe try readBytes(data, length)
    let frame = unsafe try WebSocket.frame(bytes.bytes, isText: isText(kind, bytes))
    unsafe message.pointee = frame.take().pointer
  }
}

@c @implementation
public func aloft_websocket_ping(
  _ socket: aloft_connection, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  withSocket(socket) { connection, socket in
    let bytes = unsafe try readBytes(data, length, max: 125)
    return unsafe OutputKind.ping.send(bytes.bytes, to: connection, socket).code
  }
}

@c @implementation
public func aloft_websocket_close(
  _ socket: aloft_connection, _ code: Int32, _ reason: UnsafePointer<CChar>!
) -> Int32 {
  withSocket(socket) { connection, socket in
    guard let number = UInt16(exactly: code), WebSocket.canClose(with: number) else {
      throw AloftError(
        ALOFT_EINVAL,
        "code must be 1000 to 1003, 1007 to 1014, or 3000 to 4999, not \(code)")
    }
    let text: String = unsafe reason.map { unsafe String(cString: $0) } ?? ""
    socket?.close(number, reason: text)
    let isAccepted: Bool =
      socket != nil || connection.postControl { WebSocket(connection)?.close(number, reason: text) }
    return isAccepted ? ALOFT_OK : ALOFT_ECLOSED
  }
}
