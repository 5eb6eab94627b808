public import Aloft
internal import AloftHTTP
internal import AloftHTTPCodec
internal import AloftNode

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
  package static let connectionsMax = 64
  /// Each open live page has an event stream. They count apart, so that they keep no scraper out.
  package static let streamsMax: Int = 256
  /// How long the node's event loop may take to report its status.
  static let answerMax = Duration.seconds(5)
  /// How long a request's head may take to arrive, and a client may take nothing of its answer.
  static let patience = Duration.seconds(10)
  /// How long a connection is kept after an answer. Clients that send no `Connection: close`, and
  /// yet read up to the end, wait as long.
  static let quietMax = Duration.seconds(2)

  private let instruments: Instruments
  private let runtime: Runtime
  private let journal: Journal
  private let delays: LoopDelays
  private let rules: PageRules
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

  package init(
    _ instruments: Instruments, journal: Journal, patience: Duration,
    servedBy runtime: Runtime? = nil
  ) {
    self.instruments = instruments
    self.runtime = runtime ?? instruments.runtime
    self.journal = journal
    rules = PageRules(patience: patience)
    delays = LoopDelays(instruments.runtime.eventLoops)
    measuring = Task { [delays] in await delays.run() }
  }

  deinit { measuring.cancel() }

  /// Serves until the listener is closed or the runtime ends.
  /// - Throws: as `Runtime.listen`.
  @discardableResult
  public func listen(on address: SocketAddress) async throws -> Listener {
    try await runtime.listen(on: address, options: Self.options, handler: server)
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
    return try await runtime.listen(on: address, options: options, handler: server)
  }

  /// Serves on a socket that a service manager has opened; see `Runtime.listen`.
  @discardableResult
  public func listen(inherited descriptor: Int32) async throws -> Listener {
    try await runtime.listen(inherited: descriptor, options: Self.options, handler: server)
  }

  static var options: ConnectionOptions {
    var options = ConnectionOptions()
    options.writeStallTimeout = Self.patience
    return options
  }

  private var server: HTTPServer {
    let router = HTTPRouter()
    router.add { [rules] request, next in
      let isCrowded: Bool = rules.others(before: request.connection) >= Self.connectionsMax / 2
      var response: HTTPResponse =
        request.method == .options
        ? HTTPResponse(.noContent, .page(.noContent)) : try await next(request)
      // Where many are open, none is kept for a client that may not need it any more.
      if isCrowded { response.fields.add("Connection", "close") }
      return response
    }
    let limited: HTTPRouter = router.group().add(middleware: rejectIfFull)
    // Some clients add a slash to the path.
    for end in ["", "/"] {
      router.get("/health" + end) { [self] _ in await unlessHung(await health()) }
      router.get("/ready" + end) { [self] _ in await unlessHung(await readiness()) }
      router.get("/events" + end, use: events)
      limited.get("/metrics" + end) { [self] _ in
        let text: String = await metrics()
        return HTTPResponse(.ok, .page(.ok, type: Exposition.contentType), body: Array(text.utf8))
      }
    }
    limited.get("/") { _ in
      HTTPResponse(
        .ok, .page(.ok, type: "text/html; charset=utf-8"), body: PackageResources.live_html)
    }
    limited.get("/*") { _ in
      .line(.notFound, "unknown path; the paths are /, /metrics, /health, /ready and /events")
    }
    return HTTPServer(rules.options, router: router)
  }

  // MARK: Answers

  @Sendable private func rejectIfFull(
    _ request: HTTPRequest, _ next: HTTPRouter.Handler
  ) async throws -> HTTPResponse {
    if rules.others(before: request.connection) < Self.connectionsMax {
      return try await next(request)
    }
    EventLoop.reportLimit("page connections", "the operations server has rejected a request")
    return .line(.serviceUnavailable, "\(Self.connectionsMax) connections are open, the maximum")
  }

  @Sendable private func events(_ request: HTTPRequest) -> HTTPResponse {
    guard request.method == .head || rules.countAsStream(request.connection) else {
      EventLoop.reportLimit("live pages", "the operations server has rejected a stream")
      return .line(
        .serviceUnavailable, "\(Self.streamsMax) live pages are open, the maximum: close some")
    }
    return .endless(fields: .page(.ok, type: "text/event-stream"), write: sendEvents)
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

  /// Whether the node should be restarted, because it has ended by itself or hangs.
  private func health() async -> HTTPResponse {
    switch instruments.place?.standing {
    case nil: return .line(.ok, "ok")
    case .member where instruments.runtime.isShuttingDown:
      return .line(.ok, "ok: the node is stopping")
    case .joining: return .line(.ok, "ok: the node is joining its cluster")
    case .stopping: return .line(.ok, "ok: the node is stopping")
    case .ended(let reason): return .line(.serviceUnavailable, reason)
    case .member(let node):
      guard let status = await Self.status(of: node) else {
        return .line(.serviceUnavailable, Self.stuck)
      }
      return status == nil ? .line(.serviceUnavailable, "the node has ended") : .line(.ok, "ok")
    }
  }

  private func unlessHung(_ response: HTTPResponse) async -> HTTPResponse {
    guard response.status == .ok, let reason: String = await Self.hungLoop(of: instruments.runtime)
    else { return response }
    return .line(.serviceUnavailable, reason)
  }

  /// A sentence about a loop that doesn't answer; nil if all do. Clients are spread over all loops,
  /// so a single one that hangs leaves some unanswered.
  package static func hungLoop(of runtime: Runtime) async -> String? {
    for loop in runtime.eventLoops {
      // A loop that has ended answers at once, with an error.
      let answer: Void? = await soon(answerMax) { _ = try? await loop.run {} }
      if answer == nil { return "event loop \(loop.index) hasn't answered for \(answerMax)" }
    }
    return nil
  }

  private static let stuck = "the node's thread hasn't answered for \(answerMax)"

  /// Nil when its loop doesn't answer; an inner nil when the node has ended.
  private static func status(of node: Node) async -> Node.Status?? {
    await soon(answerMax) { await node.status() }
  }

  /// Whether the node should get requests.
  private func readiness() async -> HTTPResponse {
    let node: Node
    switch instruments.place?.standing {
    case nil where instruments.runtime.isShuttingDown,
      .member where instruments.runtime.isShuttingDown:
      return .line(.serviceUnavailable, "the runtime is shutting down")
    case nil: return .line(.ok, "ready")
    case .joining: return .line(.serviceUnavailable, "not a member yet")
    case .stopping: return .line(.serviceUnavailable, "the node is stopping")
    case .ended(let reason): return .line(.serviceUnavailable, reason)
    case .member(let member): node = member
    }
    guard let answer = await Self.status(of: node) else {
      return .line(.serviceUnavailable, Self.stuck)
    }
    guard let status = answer else { return .line(.serviceUnavailable, "the node has ended") }
    if let reason: String = status.unreadiness { return .line(.serviceUnavailable, reason) }
    // No other node could serve those requests, and without this one the rest would fail, too.
    return .line(.ok, status.degradation.map { "ready, but \($0)" } ?? "ready")
  }

  /// Sends the state as server-sent events, one a second, until the client disconnects or the
  /// runtime ends.
  private func sendEvents(to body: HTTPBodyWriter) async throws {
    while !Task.isCancelled {
      try await body.write("data: \(await state())\n\n")
      try await Task.sleep(for: .seconds(1))
    }
  }

  private func state() async -> String {
    var status: Node.Status?
    // However many pages are open, a loop is asked about once a second.
    let snapshot = await instruments.snapshot(reusingMs: 900)
    if let node = instruments.node {
      status = await soon(snapshot.patience) { await node.status() } ?? nil
    }
    return LiveState(
      status: status, standing: standing, runtime: LiveRuntime(snapshot: snapshot),
      readings: await instruments.read(with: snapshot) + ProcessFigures.readings(),
      delays: delays.recent,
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
