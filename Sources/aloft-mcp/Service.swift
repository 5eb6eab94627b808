import Aloft
import AloftHTTP
import AloftNode
import AloftNodeProgram
import AloftTLS
import UnixSignals

/// A gateway from its start to its end.
struct Service: Sendable {
  let gateway: Gateway
  /// Has the clients' connections.
  let web: Runtime
  /// Has the processes.
  let servers: Runtime
  let address: SocketAddress
  let path: String
  let tls: CertificateFiles?
  let node: EmbeddedNode?

  /// Runs until a signal ends it, or its node has ended.
  func run(processes: Int, drain: Duration) async throws {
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
      group.addTask { await follow(signals) }
      group.addTask {
        try await gateway.start(processes: processes)
        if node == nil { try await listen(nil) }
        for await node in members { try await listen(GatewayCluster(gateway, node, exit, on: web)) }
      }
      defer { group.cancelAll() }
      return await group.nextResult()
    }
    let end = ContinuousClock.now + drain
    await web.shutdown(within: drain)
    await exit.drain(until: end)
    gateway.close()
    await gateway.launcher.wait()
    await servers.shutdown(within: Launcher.patience)
    // A node's data tolerates any end, and the reason for this one must not get lost.
    try outcome?.get()
    node?.stop()
    try await life?.value
  }

  /// Returns at a signal to end. Without files to read again SIGHUP is one.
  private func follow(_ signals: UnixSignalsSequence) async {
    for await signal in signals {
      guard signal == .sighup, tls != nil || node != nil else { return }
      tls?.reload()
      node?.reload()
    }
  }

  private func listen(_ cluster: GatewayCluster?) async throws {
    let routes = Routes(gateway, cluster, path: path)
    var options = ConnectionOptions()
    options.security = tls.map { .tls($0.server) }
    let server = HTTPServer { try await routes.respond(to: $0) }
    let listener = try await web.listen(on: address, options: options, handler: server)
    say("serving on \(tls == nil ? "http" : "https")://\(listener.address)\(path)")
  }
}
