import Aloft
import AloftHTTP
import AloftMCP
import AloftNode
import AloftSystem
import AloftTLS
import NodeCommands
import UnixSignals

/// A gateway from its start to its end.
struct Service: Sendable {
  /// How long the servers that are ready wait for the others before the listener opens.
  private static let stragglerTime: Duration = .seconds(10)
  private static let pause: Duration = .milliseconds(10)
  /// The default of `--drain-delay` while a balancer checks `/health`.
  static let drainDelaySeconds: Int = 2

  let gateway: Gateway
  let http: ToolServer.HTTPOptions
  let sources: Configuration.Sources
  /// Serves HTTP on all its loops, of which the first is the gateway's.
  let web: Runtime
  /// Has the supervisor, and outlives `web`.
  let servers: Runtime
  let trustedProxies: [String]
  let address: SocketAddress
  let path: String
  /// It tells clients where to get a token.
  let isDiscoverable: Bool
  let tls: CertificateFiles?
  let node: EmbeddedNode?

  /// Runs until a signal ends it, or its node has ended.
  func run(_ files: Configuration, delay: Duration?, drain: Duration) async throws {
    // As under nohup.
    let ignoresHangUp: Bool = signal(SIGHUP, SIG_IGN) != nil
    let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint, .sighup)
    // The node once it has joined; the stream ends with it.
    let (members, member) = AsyncStream.makeStream(of: Node.self)
    let life = node.map { node in
      Task {
        defer { member.finish() }
        try await node.run { member.yield($0) }
      }
    }
    let exit = TunnelExit(on: servers)
    let outcome = await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        let last = await follow(signals, files, ignoresHangUp: ignoresHangUp)
        try await leave(after: last == .sigterm ? delay : .zero)
      }
      group.addTask {
        try await start(files)
        if node == nil { try await listen(nil) }
        for await node in members { try await listen(GatewayCluster(gateway, http, node, exit)) }
      }
      defer { group.cancelAll() }
      return await group.nextResult()
    }
    await shutDown(exit, within: drain)
    // A node's data tolerates any end, and the reason for this one must not get lost.
    try outcome?.get()
    node?.stop()
    try await life?.value
  }

  /// Starts each server to learn its tools, and ends it. `--start` limits the wait.
  /// - Returns: whether all have started, and no rule is an error.
  func checkTools(_ files: Configuration, _ explanation: PolicyExplanation?) async throws -> Bool {
    let isStarting: @Sendable () -> Bool = {
      gateway.servers.values.contains(where: \.isStarting)
        || gateway.team.tokens.fetcher?.isStarting == true
    }
    try await gateway.loop.run { try gateway.apply(files) }
    while try await gateway.loop.run(isStarting) { try await Task.sleep(for: Self.pause) }
    let isValid: Bool = try await gateway.loop.run {
      for line in explanation?.lines(gateway) ?? [] { print(Redaction.apply(to: line)) }
      let hasErrors: Bool =
        gateway.hasRuleErrors || gateway.team.tokens.fetcher?.warnings.isEmpty == false
        || gateway.servers.values.contains { $0.isRemote && $0.lists.problem != nil }
      return (explanation != nil || !hasErrors)
        && gateway.servers.values.allSatisfy { $0.profile != nil }
    }
    await shutDown(TunnelExit(on: servers), within: .zero)
    return isValid
  }

  /// Returns when the servers have been probed.
  /// - Throws: if none of them starts.
  private func start(_ files: Configuration) async throws {
    // An early reload has newer files.
    try await gateway.loop.run { if gateway.configuration == nil { try gateway.apply(files) } }
    while try await !gateway.loop.run(hasStarted) { try await Task.sleep(for: Self.pause) }
  }

  private func hasStarted() throws -> Bool {
    let isLate: Bool = gateway.now > Self.stragglerTime
    if gateway.team.tokens.fetcher?.isStarting == true, !isLate { return false }
    let all: [Upstream] = gateway.sortedServers
    gateway.startProgress.report(all, now: gateway.now)
    let isSettled: Bool = all.allSatisfy { !$0.isStarting }
    // A restart would help neither against a rate limit nor against a restriction in the file.
    if all.contains(where: { $0.profile != nil || $0.health.isLimited })
      || gateway.refused.contains(where: \.isWithheld)
    {
      return isSettled || isLate
    }
    guard isSettled else { return false }
    let merged: String? = sources.servers.map { "\($0) has no server that can be started" }
    throw Complaint(merged ?? Redaction.apply(to: all.first?.problem ?? ""))
  }

  private func listen(_ cluster: GatewayCluster?) async throws {
    let endpoints =
      try await cluster?.open(on: web) ?? Endpoints(gateway, http, keeper: nil, cluster: nil)
    let routes = Routes(
      gateway, cluster, endpoints, path: path, isDiscoverable: isDiscoverable, on: web)
    var options = ConnectionOptions()
    options.security = tls.map { .tls($0.server) }
    options.trustedProxies = trustedProxies
    let shortcut = SessionShortcut(gateway, endpoints[endpoints.mainTarget], path: path)
    let server = HTTPServer(endpoints.serverOptions, shortcut: shortcut) {
      do { return try await routes.respond(to: $0) } catch { return try Routes.response(to: error) }
    }
    let listener = try await web.listen(on: address, options: options, handler: server)
    say("serving on \(tls == nil ? "http" : "https")://\(listener.address)\(path)")
  }

  /// Returns a signal to end. Without files to read again SIGHUP is one.
  private func follow(
    _ signals: UnixSignalsSequence, _ initial: Configuration, ignoresHangUp: Bool
  ) async -> UnixSignal? {
    var files: Configuration = initial
    let reloads: Bool = sources.hasFiles || tls != nil || node != nil
    for await signal in signals {
      guard signal == .sighup, reloads || ignoresHangUp else {
        say("shutting down after \(signal)")
        return signal
      }
      tls?.reload()
      node?.reload()
      guard sources.hasFiles else { continue }
      do {
        files.reload()
        files.prepareRequests(gateway.options.trust)
        try await gateway.loop.run { [files] in try gateway.apply(files) }
        await gateway.streams.check()
        if files.stale.isEmpty { say("the configuration has been read again") }
      } catch {
        gateway.onLoop { gateway.report("the former configuration stays: \(error)", of: "reload") }
      }
    }
    return nil
  }

  /// Fails `/health` and goes on serving, until a balancer has noticed.
  private func leave(after delay: Duration?) async throws {
    let (isWatched, cluster): (Bool, GatewayCluster?) = try await gateway.run {
      gateway.isLeaving = true
      let isWatched = gateway.lastHealthCheck.map { gateway.now - $0 < .seconds(60) } ?? false
      return (isWatched, gateway.cluster)
    }
    await cluster?.announceLeaving()
    try await Task.sleep(for: delay ?? (isWatched ? .seconds(Self.drainDelaySeconds) : .zero))
  }

  private func shutDown(_ exit: TunnelExit, within drain: Duration) async {
    let end = ContinuousClock.now + drain
    // For the responses to calls that are cut off.
    let lastWords: Duration = .seconds(1)
    async let closed: Void = web.shutdown(within: drain + lastWords)
    let isBusy: @Sendable () -> Bool = {
      gateway.loop.acceptsClients || web.statistics.open > gateway.launcher.pipeCount
        || !exit.isEmpty
    }
    repeat {
      try? await Task.sleep(for: Self.pause)
    } while (try? await gateway.loop.run(isBusy)) == true && .now < end
    let isClosed: Bool = (try? await gateway.loop.run { gateway.close() }) != nil
    await closed
    // Another thread may touch an ended loop's timers only when its own thread has left it.
    if !isClosed { gateway.loop.executeSurely { gateway.close() } }
    await exit.drain(until: end + lastWords)
    await gateway.launcher.wait()
    await servers.shutdown(within: Launcher.patience)
  }
}
