public import Aloft
import AloftHTTPCodec

/// Serves HTTP/1.1 and WebSocket on the connections of any listener.
///
/// ```swift
/// let server = HTTPServer { request in
///   switch (request.method, request.path) {
///   case (.get, "/"): .text("hello\n")
///   case (.post, "/echo"): HTTPResponse(body: try await request.body.collect())
///   default: throw HTTPError(.notFound, "there are / and /echo")
///   }
/// }
/// let listener = try await runtime.listen(on: .init("127.0.0.1", 8080), handler: server)
/// ```
/// Each request runs in a task on its connection's event loop, and must not block. The task may
/// have run earlier requests, but has no task-local value or cancellation of theirs. It is
/// cancelled when the client goes away. An `HTTPError` that it throws becomes the answer; any other
/// error becomes 500, and is reported as uncaught: see `Options.onUncaughtError`.
///
/// `init(_:router:)` chooses a closure by method and path. For the hot path there is
/// `init(_:handler:)`, whose handler is called without a task.
public final class HTTPServer: ConnectionHandler, Sendable {
  /// Limits and time-outs.
  public struct Options: Sendable {
    /// Most bytes of a request line and its header fields: 431 beyond it, or 414 if the line alone
    /// is longer.
    public var headBytesMax = 16 << 10
    /// Most header fields of a request: 431 beyond it.
    public var fieldsMax = 100
    /// Most bytes of a request's body: 413 beyond it. Bodies are streams, so this is no memory.
    public var bodyBytesMax = 16 << 20
    /// Most requests on one connection, whose last answer says that it closes. Nil for any number.
    public var requestsMax: Int?
    /// For so long at most a head may take from its first byte on: 408 beyond it.
    public var headTimeout: Duration = .seconds(10)
    /// For so long at most nothing may come of a body that is waited for: 408 beyond it.
    public var bodyTimeout: Duration = .seconds(30)
    /// For so long a connection may be quiet between two requests. It ends without a word. It is
    /// also how long a client that has finished sending, or gone, waits for more of its response.
    /// Keep it longer than that of a load balancer in front, which is commonly 60 s.
    public var idleTimeout: Duration = .seconds(75)
    /// An event stream (`text/event-stream`) that has been quiet for so long is sent a comment, so
    /// that proxies keep it open. Never within an event. Nil for never.
    public var eventKeepAlive: Duration? = .seconds(15)
    /// Whether a request is cancelled at once when its client finishes sending. That is how a
    /// client that has gone looks; a few, such as `nc -N`, still expect their response.
    public var cancelsOnHalfClose: Bool = false
    /// Told of each error that a request's task throws and that is no `HTTPError`, and of those of
    /// a stream or a WebSocket. Called on an event loop; must not block. Without it they go to
    /// `Runtime.Options.onUncaughtError`, with the request's method and path, and so by default to
    /// the service's log or to standard error.
    public var onUncaughtError: (@Sendable (any Error) -> Void)?
    /// Called once for each request, when its response or its connection has ended: also for those
    /// that the server refuses by itself, and for upgrades. On an event loop; must not block.
    /// Without it, the server logs the limits for which it rejects requests.
    public var onAccess: (@Sendable (HTTPAccess) -> Void)?
    /// At a shutdown the first request of a new connection may be on its way, and its client
    /// wouldn't send it again. The server waits for it until the connection has this age.
    package var newcomerTimeout: Duration = .seconds(1)
    /// Those of the operators' server.
    package var scriptRules: (any HTTPScriptRules)?

    public init() {}
  }

  let options: Options
  let handler: any HTTPHandler
  let hasWritable: Bool
  /// Whether the handler is a `TaskHandler`, which keeps the heads of its requests.
  let runsTasks: Bool
  let hasRouter: Bool
  package let limits: HTTPRequestParser.Limits
  let headMilliseconds: Int
  let bodyMilliseconds: Int
  let idleMilliseconds: Int
  let newcomerMilliseconds: Int
  /// 0 for never.
  let eventMilliseconds: Int
  /// One for each event loop that a process can have; the connection's number says which.
  private let shares = (0..<256).map { _ in LoopShare() }

  /// A server whose requests are told to `handler` as they arrive.
  public init(_ options: Options = Options(), handler: some HTTPHandler) {
    for (name, value) in [
      ("headBytesMax", options.headBytesMax), ("fieldsMax", options.fieldsMax),
      ("requestsMax", options.requestsMax ?? 1),
    ] where !(1...1 << 30 ~= value) {
      fatalError("HTTPServer: \(name) is \(value); 1 to \(1 << 30) are possible")
    }
    guard options.bodyBytesMax >= 0 else {
      fatalError("HTTPServer: bodyBytesMax is \(options.bodyBytesMax); 0 and more are possible")
    }
    self.options = options
    self.handler = handler
    hasWritable = handler.hearsOfRoom
    runsTasks = handler is TaskHandler
    hasRouter = (handler as? TaskHandler)?.routes != nil
    var limits = HTTPRequestParser.Limits()
    limits.headBytes = options.headBytesMax
    limits.fields = options.fieldsMax
    // With a router, the limit is applied when the request's route is known.
    limits.bodyBytes = hasRouter ? .max : options.bodyBytesMax
    if options.scriptRules != nil { limits.methodBytes = .max }
    self.limits = limits
    headMilliseconds = options.headTimeout.wholeMilliseconds
    bodyMilliseconds = options.bodyTimeout.wholeMilliseconds
    idleMilliseconds = options.idleTimeout.wholeMilliseconds
    newcomerMilliseconds = options.newcomerTimeout.wholeMilliseconds
    eventMilliseconds = options.eventKeepAlive?.wholeMilliseconds ?? 0
  }

  /// A server that runs `respond` in a task for each request.
  public convenience init(
    _ options: Options = Options(),
    respond: @escaping @Sendable (HTTPRequest) async throws -> HTTPResponse
  ) {
    self.init(options, handler: TaskHandler(respond))
  }

  // MARK: For the runtime

  /// Takes a new connection over.
  public func opened(_ connection: Connection) {
    guard let loop = EventLoop.current else { return }
    // The number of the loop, as `rawValue` has it.
    let share = shares[Int(connection.rawValue >> 48 & 0xFF)]
    let http = HTTPConnection(self, connection, on: loop, share)
    connection.setHandler(http)
    http.opened(connection)
  }

  /// Never called: a connection has a handler of its own from `opened` on.
  public func received(_ connection: Connection, _ bytes: RawSpan) {}
}

extension HTTPServer {
  /// Inlined, it would count a reference to the handler, which all loops share.
  @inline(never)
  func callHandler(_ head: HTTPRequestHead, _ exchange: HTTPExchange) {
    handler.received(head, exchange)
  }

  /// Any thread: passes an uncaught error to the server's hook, or else to the runtime's.
  func report(
    _ error: any Error, of request: RequestName?, on connection: Connection, _ loop: EventLoop,
    isWebSocket: Bool
  ) {
    if let hook = options.onUncaughtError { return hook(error) }
    loop.reportUncaught(error, ofRequest: request?.text, on: connection, isWebSocket: isWebSocket)
  }
}

extension Duration {
  /// From one to as many as a timer can have.
  var wholeMilliseconds: Int {
    let (seconds, attoseconds) = components
    let limit = Int64(Int32.max) / 1_000
    guard seconds < limit else { return Int(limit * 1_000) }
    return max(1, Int(max(seconds, 0) * 1_000 + attoseconds / 1_000_000_000_000_000))
  }
}
