internal import Aloft
public import AloftHTTPCodec
internal import Synchronization

// Requests and responses without a connection: for tests, and for routes of other web frameworks.

extension HTTPRequest {
  /// A request that came on none of Aloft's connections: its `connection` is closed, and it has no
  /// `remoteAddress`.
  /// - Parameters:
  ///   - method: GET, POST …
  ///   - target: the path, with its query if it has one.
  ///   - fields: the headers.
  ///   - body: all of it.
  public init(_ method: HTTPMethod, _ target: String, fields: HTTPFields = [:], body: [UInt8] = [])
  {
    self.init(method, target, fields: fields) { body }
  }

  /// The same with a body that is fetched when it is first read.
  package init(
    _ method: HTTPMethod, _ target: String, fields: HTTPFields,
    fetch: @escaping @Sendable () async throws -> [UInt8]
  ) {
    self.init(
      head: HTTPRequestHead(method: method, target: target, fields: fields),
      body: HTTPBody(nil, DeferredBody(nil, fetch)), connection: .closed,
      peer: ConnectionPeer(.closed))
  }

  /// Lends the request to `use`, and keeps what that reads of the body for the next reader.
  package mutating func peeking<Value>(
    upTo max: Int, _ use: (HTTPRequest) async throws -> Value
  ) async rethrows -> Value {
    let lent: DeferredBody = DeferredBody(body) { [body] in try await body.collect(upTo: max) }
    let value: Value = try await use(with(lent))
    if let read = lent.result { self = with(DeferredBody(body) { try read.get() }) }
    return value
  }

  /// The same request with other header fields.
  package func with(fields: HTTPFields) -> HTTPRequest {
    let head = HTTPRequestHead(method: method, target: head.target, fields: fields)
    return HTTPRequest(head: head, body: body, connection: connection, peer: peer, route: route)
  }

  /// The same request with a body that has been read.
  package func with(body bytes: [UInt8]) -> HTTPRequest { with(DeferredBody(nil) { bytes }) }

  func with(_ body: DeferredBody) -> HTTPRequest {
    HTTPRequest(
      head: head, body: HTTPBody(nil, body), connection: connection, peer: peer, route: route)
  }
}

/// A body of one part, which a closure fetches.
final class DeferredBody: Sendable {
  /// The one that it stands for.
  let original: HTTPBody?
  private let fetch: @Sendable () async throws -> [UInt8]
  private let fetched: Mutex<Result<[UInt8], any Error>?> = Mutex(nil)

  init(_ original: HTTPBody?, _ fetch: @escaping @Sendable () async throws -> [UInt8]) {
    self.original = original
    self.fetch = fetch
  }

  var result: Result<[UInt8], any Error>? { fetched.withLock { $0 } }

  func next() async throws -> [UInt8]? {
    guard result == nil else { return nil }
    do {
      let bytes: [UInt8] = try await fetch()
      fetched.withLock { $0 = .success(bytes) }
      return bytes.isEmpty ? nil : bytes
    } catch {
      fetched.withLock { $0 = .failure(error) }
      throw error
    }
  }
}

extension HTTPResponse {
  /// The body, unless it is a stream or a WebSocket.
  public var bytes: [UInt8]? { if case .bytes = content { body } else { nil } }

  /// Hands the body to `write`, part by part, not to a connection. Call it once. A stream waits
  /// for each write, and is cancelled when that throws or the task is cancelled.
  /// - Throws: what `write` or the stream throws; an `HTTPError` for a WebSocket.
  public func writeBody(_ write: ([UInt8]) async throws -> Void) async throws {
    switch content {
    case .bytes: if !body.isEmpty { try await write(body) }
    case .pushed(let events): try await events.write(to: write)
    case .deferred(let events): try await events.write(to: write)
    case .stream(_, let kind, let produce):
      try await Self.relay(produce, to: write)
      // A stream may return normally because it was cancelled, and its body is then incomplete.
      if kind == .finite || kind == .file { try Task.checkCancellation() }
    case .webSocket: throw HTTPError(.notImplemented, "a WebSocket needs a connection of Aloft's")
    }
  }

  /// `write` can't escape into a writer, so the stream runs in a child task.
  private static func relay(
    _ produce: @escaping @Sendable (HTTPBodyWriter) async throws -> Void,
    to write: ([UInt8]) async throws -> Void
  ) async throws {
    typealias Part = (bytes: [UInt8], done: AsyncStream<Void>.Continuation)
    let (parts, sink) = AsyncStream.makeStream(of: Part.self)
    let writer: HTTPBodyWriter = HTTPBodyWriter(exchange: nil) { bytes in
      let (written, done) = AsyncStream.makeStream(of: Void.self)
      guard case .enqueued = sink.yield((bytes, done)) else { throw HTTPConnectionClosed() }
      for await _ in written { return }
      throw HTTPConnectionClosed()
    }
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        defer { sink.finish() }
        try await produce(writer)
      }
      do {
        for await part in parts {
          defer { part.done.finish() }
          try await write(part.bytes)
          part.done.yield()
        }
      } catch {
        // Also for writers in tasks that the cancellation doesn't reach.
        sink.finish()
        for await part in parts { part.done.finish() }
        throw error
      }
      try await group.waitForAll()
    }
  }
}
