public import Aloft
internal import AloftHTTPCodec
internal import AloftNode
import Synchronization

/// Serves monitoring data over HTTP: `/metrics` in Prometheus' text format, `/health` and `/ready`
/// for supervisors and load balancers, and a live page at `/`.
///
/// ```swift
/// let journal = Journal()
/// let node = try await runtime.join(options) { journal.note($0) }
/// let operations = OperationsServer(Instruments(runtime, node: node), journal: journal)
/// try await operations.listen(on: SocketAddress("127.0.0.1", 9_464))
/// ```
/// It is read-only and has no authentication by itself: bind it to an address that only operators
/// can reach, or have them show certificates.
public final class OperationsServer: Sendable {
  /// A browser opens six connections at a time, and a scraper one. Beyond this number only
  /// `/health` and `/ready` are answered, because a supervisor would otherwise restart a node that
  /// many people look at.
  static let connectionsMax = 64
  /// Each open live page has an event stream. They count apart, so that they keep no scraper out.
  static let streamsMax: Int = 256
  /// How long the node's event loop may take to report its status.
  static let answerMax = Duration.seconds(5)
  /// How long a request's head may take to arrive, and the client to close after the answer.
  static let patience = Duration.seconds(10)
  /// How long a connection is kept after an answer. Clients that send no `Connection: close`, and
  /// yet read up to the end, wait as long.
  static let quietMax = Duration.seconds(2)

  private let instruments: Instruments
  private let runtime: Runtime
  private let journal: Journal
  private let delays: LoopDelays
  private let patience: Duration
  private let connections = Atomic<Int>(0)
  private let streams: Atomic<Int> = Atomic(0)
  private let measuring: Task<Void, Never>

  /// Starts to measure the delays of the loops.
  /// - Parameters:
  ///   - journal: the journal of the node's events.
  ///   - runtime: the runtime that serves the page; nil for the monitored one. A separate one
  ///     answers even while that is busy, and after its end.
  public convenience init(
    _ instruments: Instruments, journal: Journal = Journal(), servedBy runtime: Runtime? = nil
  ) {
    self.init(instruments, journal: journal, patience: Self.patience, servedBy: runtime)
  }

  init(
    _ instruments: Instruments, journal: Journal, patience: Duration,
    servedBy runtime: Runtime? = nil
  ) {
    self.instruments = instruments
    self.runtime = runtime ?? instruments.runtime
    self.journal = journal
    self.patience = patience
    delays = LoopDelays(instruments.runtime.eventLoops)
    measuring = Task { [delays] in await delays.run() }
  }

  deinit { measuring.cancel() }

  /// Serves until the listener is closed or the runtime ends.
  /// - Throws: as `Runtime.listen`.
  @discardableResult
  public func listen(on address: SocketAddress) async throws -> Listener {
    try await runtime.listen(on: address, options: Self.options) { [self] in
      try await serve($0)
    }
  }

  /// Serves encrypted connections: `.tls(server)` of `AloftTLS`. With
  /// `TLSServer.Options.clientAuthorities` only operators who have a certificate are served.
  /// - Throws: as `Runtime.listen`.
  @discardableResult
  public func listen(
    on address: SocketAddress, security: ConnectionSecurity
  ) async throws -> Listener {
    var options = Self.options
    options.security = security
    return try await runtime.listen(on: address, options: options) { [self] in
      try await serve($0)
    }
  }

  /// Serves on a socket that a service manager has opened; see `Runtime.listen`.
  @discardableResult
  public func listen(inherited descriptor: Int32) async throws -> Listener {
    try await runtime.listen(inherited: descriptor, options: Self.options) {
      [self] in try await serve($0)
    }
  }

  static var options: ConnectionOptions {
    var options = ConnectionOptions()
    options.writeStallTimeout = Self.patience
    return options
  }

  // MARK: Connections

  func serve(_ connection: AsyncConnection) async throws {
    let others = connections.add(1, ordering: .relaxed).oldValue
    var isStream: Bool = false
    defer {
      if isStream {
        streams.subtract(1, ordering: .relaxed)
      } else {
        connections.subtract(1, ordering: .relaxed)
      }
    }
    var requests = PageRequests()
    var isFirst = true
    while true {
      var request: HTTPRequestHead?
      let response: PageResponse
      do {
        guard let next = try await next(&requests, of: connection, isFirst) else { return }
        request = next
        if next.page == "/events", next.method == .get {
          try countAsStream()
          isStream = true
        } else if others >= Self.connectionsMax, next.page != "/health", next.page != "/ready" {
          throw HTTPError(
            .serviceUnavailable, "\(Self.connectionsMax) connections are open, the maximum")
        }
        response = await answer(next)
      } catch let refusal as HTTPError {
        response = .text(refusal.status, refusal.reason)
      }
      // Where many are open, none is kept for a client that may not need it any more.
      let closes =
        response.endsConnection || request?.keepsAlive != true || connection.isDraining
        || others >= Self.connectionsMax / 2
      try await connection.write(response.bytes(to: request, closes: closes))
      if case .events = response.body, request?.method != .head { try await sendEvents(connection) }
      if closes { return try await finish(connection) }
      isFirst = false
    }
  }

  /// Moves a connection from the count of connections to that of event streams.
  private func countAsStream() throws(HTTPError) {
    guard streams.add(1, ordering: .relaxed).oldValue < Self.streamsMax else {
      streams.subtract(1, ordering: .relaxed)
      throw HTTPError(
        .serviceUnavailable, "\(Self.streamsMax) live pages are open, the maximum: close some")
    }
    connections.subtract(1, ordering: .relaxed)
  }

  /// Nil when the client has disconnected, or is quiet after an answer.
  private func next(
    _ requests: inout PageRequests, of connection: AsyncConnection, _ isFirst: Bool
  ) async throws -> HTTPRequestHead? {
    if let request = try requests.next() { return request }
    if !isFirst, !requests.isWithinRequest {
      let more = try? await within(min(Self.quietMax, patience)) {
        var messages = connection.messages.makeAsyncIterator()
        return try await messages.next()
      }
      guard let more else { return nil }
      requests.feed(more)
    }
    let before = requests
    let (request, after): (HTTPRequestHead?, PageRequests) = try await within(patience) {
      var requests = before
      if let request = try requests.next() { return (request, requests) }
      for try await bytes in connection.messages {
        requests.feed(bytes)
        if let request = try requests.next() { return (request, requests) }
      }
      return (nil, requests)
    }
    requests = after
    return request
  }

  /// Waits until the client closes the connection, up to a limit: if the server closed it while the
  /// client still sends, that would be a reset, and the response might be lost.
  private func finish(_ connection: AsyncConnection) async throws {
    await connection.finishWriting()
    try? await within(patience) {
      // No client sends more than that by mistake.
      var left = 1 << 20
      for try await bytes in connection.messages {
        left -= bytes.count
        if left < 0 { break }
      }
    }
  }

  private func within<Value: Sendable>(
    _ limit: Duration, _ body: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    try await withThrowingTaskGroup(of: Value.self) { tasks in
      defer { tasks.cancelAll() }
      tasks.addTask(operation: body)
      tasks.addTask {
        try await Task.sleep(for: limit)
        throw HTTPError(.requestTimeout, "no request within \(limit)")
      }
      guard let value = try await tasks.next() else { throw CancellationError() }
      return value
    }
  }

  // MARK: Answers

  private func answer(_ request: HTTPRequestHead) async -> PageResponse {
    if request.method == .options { return PageResponse(status: .noContent, body: .whole([])) }
    return switch request.page {
    case "/":
      PageResponse(
        contentType: "text/html; charset=utf-8", body: .whole(PackageResources.live_html))
    case "/events": PageResponse(contentType: "text/event-stream", body: .events)
    case "/metrics":
      PageResponse(
        contentType: Exposition.contentType, body: .whole(Array(await metrics().utf8)))
    case "/health": await health()
    case "/ready": await readiness()
    default:
      .text(
        .notFound,
        "unknown path; the paths are /, /metrics, /health, /ready and /events")
    }
  }

  /// All figures in Prometheus' text format.
  package func metrics() async -> String {
    var exposition = Exposition()
    exposition.add(await instruments.read())
    if instruments.place != nil {
      exposition.add([
        .total("failovers", journal.failoversCount, "Dead nodes whose slots have new owners.")
      ])
    }
    for (index, histogram) in delays.histograms.enumerated() {
      exposition.add(
        histogram, name: "aloft_loop_delay_seconds",
        help: "How long tasks sent to an event loop wait before they run.",
        labels: [("loop", "\(index)")])
    }
    exposition.add(ProcessFigures.readings())
    return exposition.text
  }

  /// Whether the node should be restarted, which is the case only when it has ended by itself.
  private func health() async -> PageResponse {
    switch instruments.place?.standing {
    case nil: return .text(.ok, "ok")
    case .joining: return .text(.ok, "ok: the node is joining its cluster")
    case .stopping: return .text(.ok, "ok: the node is stopping")
    case .ended(let reason): return .text(.serviceUnavailable, reason)
    case .member(let node):
      guard let status = await Self.status(of: node) else {
        return .text(.serviceUnavailable, Self.stuck)
      }
      return status == nil ? .text(.serviceUnavailable, "the node has ended") : .text(.ok, "ok")
    }
  }

  private static let stuck = "the node's event loop hasn't answered for \(answerMax)"

  /// Nil when its loop doesn't answer; an inner nil when the node has ended.
  private static func status(of node: Node) async -> Node.Status?? {
    await soon(answerMax) { await node.status() }
  }

  /// Whether the node should get requests.
  private func readiness() async -> PageResponse {
    let node: Node
    switch instruments.place?.standing {
    case nil: return .text(.ok, "ready")
    case .joining: return .text(.serviceUnavailable, "not a member yet")
    case .stopping: return .text(.serviceUnavailable, "the node is stopping")
    case .ended(let reason): return .text(.serviceUnavailable, reason)
    case .member(let member): node = member
    }
    guard let answer = await Self.status(of: node) else {
      return .text(.serviceUnavailable, Self.stuck)
    }
    guard let status = answer else { return .text(.serviceUnavailable, "the node has ended") }
    if let reason: String = status.unreadiness { return .text(.serviceUnavailable, reason) }
    return .text(.ok, "ready")
  }

  /// Sends the state as server-sent events, one a second, until the client disconnects or the
  /// runtime ends.
  private func sendEvents(_ connection: AsyncConnection) async throws {
    while !connection.isDraining {
      try await connection.write("data: \(await state())\n\n")
      try await Task.sleep(for: .seconds(1))
    }
  }

  private func state() async -> String {
    var status: Node.Status?
    if let node = instruments.node { status = await Self.status(of: node) ?? nil }
    return LiveState(
      status: status, standing: standing,
      readings: await instruments.read() + ProcessFigures.readings(), delays: delays.recent,
      entries: journal.entries, failovers: journal.failovers, time: Journal.wallClock()
    ).json
  }

  private var standing: String {
    switch instruments.place?.standing {
    case nil, .member: "running"
    case .joining: "not a member yet"
    case .stopping: "the node is stopping"
    case .ended(let reason): reason
    }
  }
}
