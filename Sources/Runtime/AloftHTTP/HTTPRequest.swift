public import Aloft
import AloftAtomics
public import AloftHTTPCodec
internal import Synchronization

/// A request, for `async` code.
public struct HTTPRequest: Sendable {
  /// Its first line and its header fields.
  public let head: HTTPRequestHead
  /// What follows them, as it arrives.
  public let body: HTTPBody
  /// The connection that it came on. Its calls belong to the connection's event loop, where the
  /// request's task runs, too.
  public let connection: Connection
  /// The client, for any thread: its address, and with the module AloftTLS `peer.tls`.
  public let peer: ConnectionPeer
  /// The route that a router has chosen for this request.
  var route: Route?

  /// The client's address, for any thread.
  public var remoteAddress: SocketAddress? { peer.address }
  /// GET, POST …
  public var method: HTTPMethod { head.method }
  /// The target's path, as it was sent: what is escaped by `%` still is.
  public var path: String { head.path }
  /// What follows the path's question mark, as it was sent; nil without one.
  public var query: String? { head.query }
  /// The header fields.
  public var fields: HTTPFields { head.fields }

  /// The value of the first cookie with this name, as it was sent; nil if there is none. The case
  /// of the name matters.
  public func cookie(named name: String) -> String? { head.cookie(named: name) }
}

/// The body of a request, in parts as they arrive.
///
/// What nobody reads waits in memory up to 64 KiB; then the client is held up. One task at a time
/// may read.
public final class HTTPBody: AsyncSequence, @unchecked Sendable {
  // @unchecked: what changes is touched on the connection's event loop alone. The body of requests
  // that have none is shared, and never changes.
  private let exchange: HTTPExchange?
  private let deferred: DeferredBody?
  private var buffer: [UInt8] = []
  private var hasEnded: Bool
  private var hasFailed = false
  private var reader: Reply<[UInt8]?>?
  /// The limit of `collect`, while the reader waits for the whole body.
  private var collectedMax: Int?
  /// The announced bytes that haven't arrived; 0 if the length isn't known.
  fileprivate var awaitedBytes: Int = 0
  private let isLast = Atomic(false)
  private let kept: Mutex<Result<[UInt8], any Error>?> = .init(nil)
  /// Of a request that takes the server's shortcut once all of this has arrived.
  fileprivate var waitingHead: HTTPRequestHead?
  /// For such a request, which has no task to cancel: called on the loop when its client has gone.
  package var onClose: (() -> Void)?

  fileprivate static let bufferedMax = 64 << 10

  init(_ exchange: HTTPExchange?, _ deferred: DeferredBody? = nil) {
    self.deferred = deferred
    self.exchange = exchange
    hasEnded = exchange == nil
  }

  /// Reads all of it.
  /// - Throws: An `HTTPError` with status 413 if it has more than `max` bytes;
  ///   `HTTPConnectionClosed`; `CancellationError`.
  public func collect(upTo max: Int = 1 << 20) async throws -> [UInt8] {
    if let all = takeWhole(upTo: max) { return all }
    if let exchange {
      let all: [UInt8]? = try await exchange.eventLoop.reply {
        (self.reader, self.collectedMax) = ($0, max)
        self.continueCollecting()
        exchange.resumeBody()
      } cancelled: { _ in
        (self.reader, self.collectedMax) = (nil, nil)
      }
      return all ?? []
    }
    var all: [UInt8] = []
    for try await part in self {
      guard part.count <= max - all.count else {
        throw HTTPError(aboveCollectLimit: max)
      }
      if all.isEmpty { all = part } else { all += part }
    }
    return all
  }

  /// Collects the body, and keeps it, so that both a middleware and a handler can decode it.
  /// A failure is kept, too, because it has consumed the beginning of the body.
  package func collectAndKeep(upTo max: Int) async throws -> [UInt8] {
    if let result: Result<[UInt8], any Error> = kept.withLock({ $0 }) { return try result.get() }
    do {
      let all: [UInt8] = try await collect(upTo: max)
      if !all.isEmpty { kept.withLock { $0 = .success(all) } }
      return all
    } catch {
      kept.withLock { $0 = .failure(error) }
      throw error
    }
  }

  /// All of it, if it has arrived and needs no waiting, as most short ones.
  package func takeWhole(upTo max: Int) -> [UInt8]? {
    guard let exchange else { return deferred == nil ? [] : nil }
    guard exchange.eventLoop.isCurrent, hasEnded, buffer.count <= max, !Task.isCancelled else {
      return nil
    }
    return takeBuffer(exchange)
  }

  private func takeBuffer(_ exchange: HTTPExchange) -> [UInt8] {
    defer {
      buffer = []
      exchange.resumeBody()
    }
    return buffer
  }

  /// Goes on where the body was left.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(body: self) }

  /// Reads part by part.
  public struct AsyncIterator: AsyncIteratorProtocol {
    let body: HTTPBody

    /// The next part; nil at the end.
    public mutating func next() async throws -> [UInt8]? { try await body.next() }
  }

  private func next() async throws -> [UInt8]? {
    guard let exchange else { return try await deferred?.next() }
    // The request's task runs on the loop, and mostly behind the arrival of a short body.
    if exchange.eventLoop.isCurrent, !Task.isCancelled {
      if !buffer.isEmpty { return takeBuffer(exchange) }
      if hasEnded { return nil }
    }
    return try await exchange.eventLoop.reply {
      self.answer($0, exchange)
    } cancelled: { _ in
      self.reader = nil
    }
  }

  /// Any thread: whether nothing can follow this request on its connection. The client may have
  /// gone, which shows only once something is written to it.
  package var isLastRequest: Bool {
    deferred?.original?.isLastRequest ?? isLast.load(ordering: .relaxed)
  }

  // MARK: On the loop

  func markLast() { isLast.store(true, ordering: .relaxed) }

  private func answer(_ reply: Reply<[UInt8]?>, _ exchange: HTTPExchange) {
    if !buffer.isEmpty {
      reply.complete(.success(buffer))
      buffer = []
    } else if hasFailed {
      reply.complete(.failure(HTTPConnectionClosed()))
    } else if hasEnded {
      reply.complete(.success(nil))
    } else {
      (reader, collectedMax) = (reply, nil)
    }
    exchange.resumeBody()
  }

  /// Ends the wait of `collect` if the body is complete, too large, or broken.
  private func continueCollecting() {
    guard let max: Int = collectedMax, buffer.count > max || hasEnded || hasFailed else { return }
    let all: [UInt8] = buffer
    (buffer, collectedMax) = ([], nil)
    if all.count > max {
      reader.take()?.complete(.failure(HTTPError(aboveCollectLimit: max)))
    } else {
      reader.take()?.complete(hasEnded ? .success(all) : .failure(HTTPConnectionClosed()))
    }
  }

  func received(_ bytes: RawSpan) {
    if let max: Int = collectedMax {
      buffer.reserve(bytes.byteCount, ofAnnounced: Swift.min(awaitedBytes, max - buffer.count))
    }
    awaitedBytes = Swift.max(0, awaitedBytes - bytes.byteCount)
    buffer.append(bytes, 0..<bytes.byteCount)
    if collectedMax != nil { return continueCollecting() }
    if let reader {
      self.reader = nil
      reader.complete(.success(buffer))
      buffer = []
    }
    if buffer.count >= Self.bufferedMax { exchange?.pauseBody() }
  }

  func end() {
    hasEnded = true
    continueCollecting()
    reader?.complete(.success(nil))
    reader = nil
  }

  func fail() {
    onClose.take()?()
    hasFailed = !hasEnded
    continueCollecting()
    reader?.complete(.failure(HTTPConnectionClosed()))
    reader = nil
  }
}

extension HTTPError {
  private static let collectLimitSuffix: String = " bytes aren't taken here"

  fileprivate init(aboveCollectLimit max: Int) {
    self.init(.contentTooLarge, "more than \(max)" + Self.collectLimitSuffix)
  }

  /// Whether `HTTPBody.collect` has thrown this error.
  fileprivate var isAboveCollectLimit: Bool {
    status == .contentTooLarge && reason.hasSuffix(Self.collectLimitSuffix)
  }
}

/// Runs a task for each request.
final class TaskHandler: HTTPHandler {
  private let respond: @Sendable (HTTPRequest) async throws -> HTTPResponse
  private let shortcut: (any HTTPShortcut)?
  /// The routes of a server with a router, which answer in place of `respond`.
  let routes: RouteTable?

  init(
    _ respond: @escaping @Sendable (HTTPRequest) async throws -> HTTPResponse,
    shortcut: (any HTTPShortcut)? = nil, routes: RouteTable? = nil
  ) {
    self.shortcut = shortcut
    self.respond = respond
    self.routes = routes
  }

  func received(_ head: HTTPRequestHead, _ exchange: HTTPExchange) {
    if let shortcut, case .length(..<HTTPBody.bufferedMax) = head.framing, !head.hasExpectation,
      shortcut.accepts(head)
    {
      let body = HTTPBody(exchange)
      body.waitingHead = head
      exchange.context = body
      return
    }
    let route: Route? = routes?.route(for: head)
    var body = exchange.core.share.noBody
    if head.framing != .none {
      if let route, !exchange.core.limitBody(to: route.bodyBytesMax) { return }
      body = HTTPBody(exchange)
      if case .length(let count) = head.framing { body.awaitedBytes = count }
      exchange.context = body
      // The client is asked for its body when the program reads it.
      if head.hasExpectation { exchange.pauseBody() }
    }
    let request = HTTPRequest(
      head: head, body: body, connection: exchange.connection, peer: exchange.peer, route: route)
    guard exchange.core.isCurrent(exchange.number) else { return }
    // `??` is generic, and would wrap the closure in two async thunks.
    let respond: HTTPRouter.Handler = if let route { route.respond } else { respond }
    let task = exchange.core.share.tasks.start(on: exchange.eventLoop) {
      do {
        let response: HTTPResponse = try await respond(request)
        if response.mayFail { exchange.core.keepName(exchange.number, of: request.head) }
        TaskHandler.succeed(exchange, response)
      } catch {
        exchange.core.keepName(exchange.number, of: request.head)
        TaskHandler.fail(exchange, error)
      }
    }
    exchange.core.exchange.task = task
  }

  static func succeed(_ exchange: HTTPExchange, _ response: HTTPResponse) {
    exchange.core.forgetTask(exchange.number)
    exchange.respond(response)
  }

  @inline(never)
  static func fail(_ exchange: HTTPExchange, _ error: any Error) {
    exchange.core.forgetTask(exchange.number)
    guard let error = error as? HTTPError else {
      if exchange.core.server.hasRouter, let response: HTTPResponse = .retry(after: error) {
        exchange.respond(response)
        return
      }
      return exchange.core.failed(exchange.number, error)
    }
    if error.isAboveCollectLimit { exchange.core.noteRejection(error, for: .collect) }
    exchange.respond(HTTPResponse(error))
  }

  func receivedBody(_ exchange: HTTPExchange, _ bytes: RawSpan) {
    (exchange.context as? HTTPBody)?.received(bytes)
  }

  func requestEnded(_ exchange: HTTPExchange) {
    guard let body = exchange.context as? HTTPBody else { return }
    body.end()
    guard let shortcut, let head: HTTPRequestHead = body.waitingHead.take() else { return }
    let request = HTTPRequest(
      head: head, body: body, connection: exchange.connection, peer: exchange.peer)
    shortcut.answer(request, exchange)
    exchange.core.keepName(exchange.number, of: head)
  }

  func writable(_ exchange: HTTPExchange) {
    (exchange.context as? any HTTPPushedBody)?.writable(exchange)
  }

  func draining(_ exchange: HTTPExchange) {
    if let body = exchange.context as? any HTTPPushedBody { return body.draining(exchange) }
    (exchange.context as? HTTPBody)?.markLast()
  }

  func closed(_ exchange: HTTPExchange) {
    if let body = exchange.context as? any HTTPPushedBody { return body.closed() }
    (exchange.context as? HTTPBody)?.fail()
  }
}
