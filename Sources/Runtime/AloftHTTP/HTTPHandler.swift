public import Aloft
public import AloftHTTPCodec

/// Requests as they arrive: the form for the hot path.
///
/// Each call comes on the connection's own event loop, and must not block. One handler serves all
/// connections of a server. The answer may be given within `received` or later, by any thread;
/// the next request of that connection waits for it.
///
/// ```swift
/// final class Hello: HTTPHandler {
///   let hello = HTTPResponse.text("hello\n")
///   func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
///     exchange.respond(hello)
///   }
/// }
/// ```
public protocol HTTPHandler: AnyObject, Sendable {
  /// Inferred: `Void` if the handler has `writable`, and otherwise `Unimplemented`.
  associatedtype WritableResult = Void

  /// A request has begun.
  func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange)
  /// A part of its body, valid until the call returns.
  func receivedBody(_ exchange: HTTPExchange, _ bytes: RawSpan)
  /// The request is there whole. Not called if it was answered before.
  func requestEnded(_ exchange: HTTPExchange)
  /// There is room again, after `write` has answered `wouldBlock`. Without this method, a write
  /// that finds no room resets the connection, so that the client sees no gap.
  @discardableResult
  func writable(_ exchange: HTTPExchange) -> WritableResult
  /// The connection ends with this answer: the runtime is being shut down, or the client has
  /// finished sending. What has no end by itself should come to one.
  func draining(_ exchange: HTTPExchange)
  /// The connection has ended before the answer did.
  func closed(_ exchange: HTTPExchange)
}

extension HTTPHandler {
  public func receivedBody(_ exchange: HTTPExchange, _ bytes: RawSpan) {}
  public func requestEnded(_ exchange: HTTPExchange) {}
  /// Does nothing. Its result tells Aloft that the handler has no `writable` of its own.
  @discardableResult
  public func writable(_ exchange: HTTPExchange) -> Unimplemented { Unimplemented() }
  public func draining(_ exchange: HTTPExchange) {}
  public func closed(_ exchange: HTTPExchange) {}
}

extension HTTPHandler {
  /// Whether the program hears of `writable`.
  var hearsOfRoom: Bool {
    (self as? any ForwardingHandler)?.hasWritable ?? (WritableResult.self != Unimplemented.self)
  }
}

/// A request that is to be answered.
///
/// Any thread or task may answer. Off the connection's event loop a call is posted, as with
/// `Connection.write`, and its result only says whether the loop will get it. `peer`, `context` and
/// `trailers` trap there. Once the exchange is over, calls do nothing.
public struct HTTPExchange: Sendable {
  let core: HTTPConnection
  let number: UInt32

  /// The connection below. What is written there is no part of an answer.
  public var connection: Connection { core.connection }
  /// The client, as a value that other threads may be given. Made when it is first asked for.
  public var peer: ConnectionPeer {
    _ = connection.requireLoop()
    return core.peer
  }
  /// The loop that it lives on.
  public var eventLoop: EventLoop { core.eventLoop }

  /// Answers with all of a response; one that is a stream or a WebSocket goes on in a task.
  /// - Returns: False if the request has an answer, or its connection has ended.
  @discardableResult
  public func respond(_ response: HTTPResponse) -> Bool {
    guard connection.beginDirectCall() else { return post(response) }
    switch response.content {
    case .bytes:
      if response.isRefusal { core.noteRefusal(number, response.body) }
      return response.withFields {
        core.respond(number, response.status, $0, keeping: response.body)
      }
    case .stream(let length, let kind, let body):
      guard begin(response.status, response.fields, length: length) else { return false }
      core.run(number, kind) { await write(body) }
      return true
    case .pushed(let body):
      guard core.begin(number, response.status, response.fields, length: nil, isPushed: true)
      else { return false }
      core.push(number, body)
      return true
    case .deferred(let deferred): return deferred.respond(to: self, response.fields)
    case .webSocket(let options, let serve):
      return upgrade(options, response.fields, serve)
    }
  }

  /// Answers with a head and a body. What the client doesn't take at once is copied; the body of an
  /// `HTTPResponse` isn't.
  @discardableResult
  public func respond(_ status: HTTPStatus, _ fields: HTTPFields = [:], body: RawSpan) -> Bool {
    guard connection.beginDirectCall() else {
      return post(HTTPResponse(status, fields, body: Array(copying: body)))
    }
    return core.respond(number, status, fields, body)
  }

  /// Begins an answer whose body follows by `write`, and ends with `finish`.
  /// - Parameter length: how many bytes will follow. Without it the body is sent in chunks.
  @discardableResult
  public func begin(_ status: HTTPStatus, _ fields: HTTPFields = [:], length: Int? = nil) -> Bool {
    guard connection.beginDirectCall() else {
      return connection.postResponse(byteCount: 0) { begin(status, fields, length: length) }
        == .accepted
    }
    return core.begin(number, status, fields, length: length)
  }

  /// Writes a part of the body, all of it or nothing. After `wouldBlock`, `writable` follows. If
  /// the handler has no `writable`, or the write was posted, the connection is reset instead.
  @discardableResult
  public func write(_ bytes: RawSpan) -> Connection.WriteResult {
    guard connection.beginDirectCall() else {
      let copy: [UInt8] = Array(copying: bytes)
      return connection.postWrite(byteCount: copy.count) { unsafe write(copy.span.bytes) }
    }
    return core.exchange.isFile ? .closed : core.write(number, bytes, isOffer: false)
  }

  /// Ends the body. If fewer bytes have come than were promised, the connection is reset, so that
  /// nobody takes the answer for whole.
  public func finish() {
    guard connection.beginDirectCall(endsOutput: true) else {
      connection.postControl { finish() }
      return
    }
    if !core.exchange.isFile { core.finish(number) }
  }

  /// Gives up an answer that has begun: the connection is reset.
  public func abort() {
    guard connection.beginDirectCall() else {
      connection.postControl { abort() }
      return
    }
    if !core.exchange.isFile { core.abort(number) }
  }

  /// Stops receiving the body, so that the client's sends come to a stop by and by.
  public func pauseBody() {
    if connection.beginDirectCall() { return core.pauseBody(number) }
    connection.postControl { pauseBody() }
  }

  /// Goes on receiving it.
  public func resumeBody() {
    if connection.beginDirectCall() { return core.resumeBody(number) }
    connection.postControl { resumeBody() }
  }

  /// Has the connection speak WebSocket from here on, if the request asks for it; else answers why
  /// not.
  @discardableResult
  public func upgrade(
    _ options: WebSocketOptions = .init(), _ fields: HTTPFields = [:],
    handler: some WebSocketHandler
  ) -> Bool {
    guard connection.beginDirectCall() else {
      return connection.postResponse(byteCount: 0) { upgrade(options, fields, handler: handler) }
        == .accepted
    }
    return core.upgrade(number, options, fields, handler) != nil
  }

  /// Something of yours, kept until the exchange is over.
  public var context: AnyObject? {
    get { connection.requireLoop() ? core.context(number) : nil }
    nonmutating set { if connection.requireLoop() { core.setContext(number, newValue) } }
  }

  /// What came behind a body in chunks; empty until `requestEnded`.
  public var trailers: HTTPFields { connection.requireLoop() ? core.trailers(number) : [:] }

  @inline(never)
  private func post(_ response: HTTPResponse) -> Bool {
    connection.postResponse(byteCount: response.body.count) { respond(response) } == .accepted
  }
}
