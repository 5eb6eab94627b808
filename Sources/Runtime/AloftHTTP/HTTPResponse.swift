import Aloft
import AloftAtomics
public import AloftHTTPCodec

/// An answer: a status, fields, and a body that is there, is still to be made, or is a WebSocket.
///
/// `date`, and whatever says how long the body is, are added to the fields.
public struct HTTPResponse: Sendable {
  /// Whether a stream has an end of its own. For `events`, the request's method decides.
  enum StreamKind: Sendable { case finite, file, endless, events }

  enum Content: Sendable {
    case bytes
    case stream(length: Int?, StreamKind, @Sendable (HTTPBodyWriter) async throws -> Void)
    case pushed(any HTTPPushedBody)
    case deferred(any HTTPDeferredResponse)
    // Its options would make each response, and each frame that holds one, twice as large.
    indirect case webSocket(WebSocketOptions, @Sendable (AsyncWebSocket) async throws -> Void)
  }

  /// What became of the request.
  public var status: HTTPStatus
  /// Header fields.
  public var fields: HTTPFields {
    get { withFields { $0 } }
    _modify {
      if usual != nil { (ownFields, usual) = (fields, nil) }
      yield &ownFields
    }
  }
  // An answer refers to nothing that all loops share, and can be sent without copying a reference:
  // each copy would take the reference count's cache line from the other cores.
  private var ownFields: HTTPFields
  private var usual: UsualFields?
  /// Made of an `HTTPError`, whose sentence is the body.
  private(set) var isRefusal: Bool = false
  let content: Content
  /// That of `Content.bytes`.
  private(set) var body: [UInt8] = []

  package enum UsualFields: Sendable { case plainText, hypertext, json }

  init(_ status: HTTPStatus, _ fields: HTTPFields, _ content: Content) {
    self.status = status
    ownFields = fields
    self.content = content
  }

  package init(_ status: HTTPStatus, as usual: UsualFields, body: [UInt8]) {
    self.init(status, HTTPFields(), body: body)
    self.usual = usual
  }

  @inline(__always)
  func withFields<Result>(_ use: (HTTPFields) -> Result) -> Result {
    switch usual {
    case .plainText: use(Self.plainText)
    case .hypertext: use(Self.hypertext)
    case .json: use(Self.json)
    case nil: use(ownFields)
    }
  }

  /// Whether sending this response may lead to an uncaught error.
  var mayFail: Bool { if case .stream = content { true } else { status.code < 200 } }

  /// An answer whose body is there.
  public init(_ status: HTTPStatus = .ok, _ fields: HTTPFields = [:], body: [UInt8] = []) {
    self.init(status, fields, .bytes)
    self.body = body
  }

  /// A text for people.
  public static func text(_ text: String, _ status: HTTPStatus = .ok) -> HTTPResponse {
    HTTPResponse(status, as: .plainText, body: Array(text.utf8))
  }

  /// Status 503 with a text, and `Retry-After` (RFC 9110, 10.2.3): for a failure that will pass,
  /// such as a session's `busy`.
  public static func unavailable(_ text: String, retryAfterSeconds: UInt32 = 1) -> HTTPResponse {
    var response: HTTPResponse = .text(text, .serviceUnavailable)
    response.fields.add("retry-after", String(retryAfterSeconds))
    return response
  }

  /// A page.
  public static func html(_ page: String, _ status: HTTPStatus = .ok) -> HTTPResponse {
    HTTPResponse(status, as: .hypertext, body: Array(page.utf8))
  }

  // Made once: every answer shares them.
  private static let plainText: HTTPFields = ["content-type": "text/plain; charset=utf-8"]
  private static let hypertext: HTTPFields = ["content-type": "text/html; charset=utf-8"]
  private static let json: HTTPFields = ["content-type": "application/json"]

  /// What an error is answered with: its sentence, as a text.
  public init(_ error: HTTPError) {
    self.init(error.status, as: .plainText, body: Array((error.reason + "\n").utf8))
    isRefusal = true
    // Clients are to learn what they could speak instead (RFC 9110, 15.5.22).
    if error.status == .upgradeRequired {
      fields.add("upgrade", "websocket")
      fields.add("sec-websocket-version", "13")
    }
  }

  /// An answer whose body is made while it's sent.
  ///
  /// ```swift
  /// .stream(fields: ["content-type": "text/csv"]) { body in
  ///   for try await row in rows { try await body.write(row.line) }
  /// }
  /// ```
  /// The connection is reset if `write` throws, so that the client sees that something is missing.
  /// A shutdown waits for the stream until its timeout, and then resets the connection.
  /// - Parameter length: how many bytes `write` writes; without it they are sent in chunks. Any
  ///   other number of bytes resets the connection, and is reported as an uncaught error.
  public static func stream(
    _ status: HTTPStatus = .ok, fields: HTTPFields = [:], length: Int? = nil,
    write: @escaping @Sendable (HTTPBodyWriter) async throws -> Void
  ) -> HTTPResponse {
    HTTPResponse(status, fields, .stream(length: length, .finite, write))
  }

  /// A stream without an end of its own: its task is cancelled when the client goes away, or the
  /// runtime is shut down. So it doesn't hold up a shutdown.
  public static func endless(
    _ status: HTTPStatus = .ok, fields: HTTPFields = [:],
    write: @escaping @Sendable (HTTPBodyWriter) async throws -> Void
  ) -> HTTPResponse {
    HTTPResponse(status, fields, .stream(length: nil, .endless, write))
  }

  /// The same without a task.
  package static func pushed(fields: HTTPFields, _ body: any HTTPPushedBody) -> HTTPResponse {
    HTTPResponse(.ok, fields, .pushed(body))
  }

  package var pushedBody: (any HTTPPushedBody)? {
    if case .pushed(let body) = content { body } else { nil }
  }

  /// Server-sent events, which browsers read by `EventSource`. The task is cancelled when the
  /// client goes away.
  ///
  /// In response to GET the stream is `endless`, because an `EventSource` reconnects: a shutdown
  /// ends it at once. For any other method it is finite, and a shutdown waits as for `stream`.
  ///
  /// ```swift
  /// .events { events in
  ///   while true {
  ///     try await events.send("\(temperature)", event: "temperature")
  ///     try await Task.sleep(for: .seconds(1))
  ///   }
  /// }
  /// ```
  public static func events(
    _ send: @escaping @Sendable (HTTPEventWriter) async throws -> Void
  ) -> HTTPResponse {
    HTTPResponse(
      .ok, eventStream,
      .stream(length: nil, .events) { try await send(HTTPEventWriter(body: $0)) })
  }

  /// Events without a task, whose head waits until their source is ready.
  package static func events(deferred response: any HTTPDeferredResponse) -> HTTPResponse {
    HTTPResponse(.ok, eventStream, .deferred(response))
  }

  /// The last one has nginx pass events on as they come, and not by the page.
  private static let eventStream: HTTPFields = [
    "content-type": "text/event-stream", "cache-control": "no-store", "x-accel-buffering": "no",
  ]

  /// Has the connection speak WebSocket, and runs `serve` with it. A request that doesn't ask for
  /// that is refused with a sentence.
  ///
  /// ```swift
  /// .webSocket { socket in
  ///   for try await message in socket.messages { try await socket.send(message) }
  /// }
  /// ```
  /// The socket is closed when `serve` returns, with code 1000, or 1011 when it throws. When the
  /// socket ends first, the task is cancelled: at once if it doesn't read messages, and otherwise
  /// when it has read none for `closeTimeout`.
  ///
  /// A shutdown ends `messages`, and closes the socket with code 1001 when `serve` returns. If the
  /// program may still be sending at half of the shutdown's timeout, the socket is aborted and
  /// counted in the report. Use `endlessWebSocket` for a feed that has no end.
  public static func webSocket(
    _ options: WebSocketOptions = .init(), fields: HTTPFields = [:],
    serve: @escaping @Sendable (AsyncWebSocket) async throws -> Void
  ) -> HTTPResponse {
    HTTPResponse(.switchingProtocols, fields, .webSocket(options, serve))
  }

  /// A WebSocket without an end of its own, such as a ticker, whose client loses nothing by
  /// reconnecting. A shutdown closes it at once with code 1001 and cancels its task, so it neither
  /// delays the shutdown nor counts as cut off, unless its client doesn't take the queued messages.
  /// In all else it is like `webSocket`.
  ///
  /// ```swift
  /// .endlessWebSocket { socket in
  ///   for await price in prices { try await socket.send(price) }
  /// }
  /// ```
  public static func endlessWebSocket(
    _ options: WebSocketOptions = .init(), fields: HTTPFields = [:],
    serve: @escaping @Sendable (AsyncWebSocket) async throws -> Void
  ) -> HTTPResponse {
    var options: WebSocketOptions = options
    options.isEndless = true
    return webSocket(options, fields: fields, serve: serve)
  }
}

/// What writes an endless body whenever it has something. Without a task, a stream that is quiet
/// costs a third of the memory. All calls come on the connection's event loop.
package protocol HTTPPushedBody: AnyObject, Sendable {
  /// The head has been sent, or there is room again after a write that would have blocked.
  func writable(_ exchange: HTTPExchange)
  /// The runtime is being shut down, or the client sends nothing more: the body has to finish.
  func draining(_ exchange: HTTPExchange)
  /// Nobody is there any more.
  func closed()
  /// In place of all these, on any thread, where the connection is another server's.
  func write(to write: ([UInt8]) async throws -> Void) async throws
}

/// Where the body of a stream goes.
public struct HTTPBodyWriter: Sendable {
  let exchange: HTTPExchange?
  /// In place of an exchange.
  var sink: (@Sendable ([UInt8]) async throws -> Void)?

  /// Writes a part, suspending while the client is slow.
  /// - Throws: `HTTPConnectionClosed` when nobody is there any more; `CancellationError`.
  public func write(_ bytes: [UInt8]) async throws {
    guard let exchange else { return try await sink?(bytes) ?? () }
    let (loop, core, number) = (exchange.eventLoop, exchange.core, exchange.number)
    while true {
      try Task.checkCancellation()
      let result =
        loop.isCurrent
        ? unsafe core.write(number, bytes.span.bytes, isOffer: true)
        : try await loop.run { unsafe core.write(number, bytes.span.bytes, isOffer: true) }
      switch result {
      case .accepted:
        // A client that keeps up would else have the loop to itself.
        if loop.isTimeToPass(afterWriting: bytes.count) { await Task.yield() }
        return
      case .closed: throw HTTPConnectionClosed()
      case .wouldBlock:
        try await loop.reply { exchange.core.whenWritable(exchange.number, $0) }
      }
    }
  }

  /// The same with a text, as UTF-8.
  public func write(_ text: String) async throws { try await write(Array(text.utf8)) }
}

/// Where server-sent events go.
public struct HTTPEventWriter: Sendable {
  let body: HTTPBodyWriter

  /// Sends an event, suspending while the client is slow.
  /// - Parameters:
  ///   - data: a text of any number of lines.
  ///   - event: what the browser dispatches it as; `message` without one.
  ///   - id: what the browser tells in `last-event-id` when it connects again.
  /// - Throws: as `HTTPBodyWriter.write`.
  public func send(_ data: String, event: String? = nil, id: String? = nil) async throws {
    var text = ""
    if let event { text += "event: \(Self.line(event))\n" }
    if let id { text += "id: \(Self.line(id))\n" }
    var bytes: [UInt8] = Array(text.utf8)
    EventFraming.appendData(Array(data.utf8), to: &bytes)
    try await body.write(bytes)
  }

  /// Sends a line that clients ignore. The server sends one by itself when the stream has been
  /// quiet for `HTTPServer.Options.eventKeepAlive`.
  /// - Throws: as `send`.
  public func comment(_ text: String = "") async throws {
    try await body.write(": \(Self.line(text))\n\n")
  }

  /// A line end would begin a field of its own.
  private static func line(_ text: String) -> String {
    guard text.utf8.contains(where: { $0 == 10 || $0 == 13 }) else { return text }
    return String(text.map { $0.isLineEnd ? " " : $0 })
  }
}

extension EventLoop {
  /// Whether a task that is never held up by its peer has had this loop for long enough. A write
  /// takes about as long as copying 2 KiB.
  func isTimeToPass(afterWriting bytes: Int) -> Bool { isTimeToYield(after: bytes + (2 << 10)) }
}

extension Character {
  /// What ends a line of an event stream; CR LF is one character.
  fileprivate var isLineEnd: Bool { self == "\n" || self == "\r" || self == "\r\n" }
}

extension HTTPExchange {
  /// Runs what makes a stream.
  func write(_ body: @Sendable (HTTPBodyWriter) async throws -> Void) async {
    do {
      try await body(HTTPBodyWriter(exchange: self))
      finish()
    } catch {
      core.failed(number, error)
    }
  }
}
