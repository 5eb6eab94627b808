import Aloft
import AloftMCP
import AloftNodeProgram
import AloftText
import ArgumentParser

@main
struct AloftMCPCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-mcp",
    abstract: "Serves tools over HTTP that a program offers on standard input and output.",
    discussion: """
      The program speaks the Model Context Protocol. Each session has a process of its own, which \
      is started again when it ends, without its client noticing. Clients without a session share \
      other processes. SIGTERM and SIGINT end the gateway when the calls under way are answered.
      """,
    version: "aloft-mcp \(aloftVersion)")

  @Option(help: "The server's command, as a line for the shell: \"python server.py\".")
  var command: String
  @Option(help: "IP:PORT to listen on; with port 0 the system chooses it.")
  var listen = "127.0.0.1:8080"
  @Option(help: "The endpoint's path.") var path = "/mcp"
  @Flag(help: "All sessions and tokens share processes: for servers that keep nothing of a client.")
  var share = false
  @Option(help: "Processes that are shared, 1 to 100.") var processes = 1
  @Option(help: "Processes that run already and wait for a session, 0 to 100.") var spares = 1
  @Option(help: "Most sessions at a time.") var sessions = 100
  @Option(help: "A session ends when it has not been used for this time.") var idle = "1h"
  @Option(help: "A call fails when the server has said nothing about it for this time.")
  var silence = "15m"
  @Option(help: "How long a process may take to start.") var start = "60s"
  @Option(help: "How long calls may still take when the gateway is ended.") var drain = "10s"
  @Option(
    help: """
      Admits only clients with a bearer token of this file: a line for each client, with its \
      name, a space and the token.
      """)
  var tokenFile: String?
  @Option(help: "Most sessions of one client of the token file.") var clientSessions: Int?
  @Option(help: "A web page's origin that may call, such as https://example.com; repeatable.")
  var origin: [String] = []
  @Option(help: "Serves HTTPS with this certificate and its chain, PEM. SIGHUP reads it again.")
  var certificate: String?
  @Option(help: "The certificate's key, PEM, unless it is in the same file.")
  var privateKey: String?
  @Option(
    help: """
      Keeps sessions in a cluster of gateways, as a node with the options of this file: those of \
      `aloft-node run --config`.
      """)
  var node: String?

  func validate() throws {
    for (name, value, range) in [
      ("processes", processes, 1...100), ("spares", spares, 0...100),
      ("sessions", sessions, 1...10_000),
    ] where !range.contains(value) {
      throw ValidationError(
        "--\(name) must be between \(range.lowerBound) and \(range.upperBound), not \(value)")
    }
    for (name, text) in [("idle", idle), ("silence", silence), ("start", start), ("drain", drain)] {
      _ = try duration(text, name)
    }
    guard clientSessions ?? 1 > 0, clientSessions == nil || tokenFile != nil else {
      throw ValidationError("--client-sessions must be at least 1, and needs --token-file")
    }
    guard privateKey == nil || certificate != nil else {
      throw ValidationError("--private-key needs --certificate")
    }
    guard !command.allSatisfy(\.isWhitespace) else {
      throw ValidationError("--command is empty: give the line that starts the server")
    }
    guard path.hasPrefix("/"), !Routes.reserved.contains(path) else {
      throw ValidationError(
        "--path must begin with / and be none of /health, /metrics and /status: '\(path)'")
    }
    guard SocketAddress(text: listen)?.port != nil else {
      throw ValidationError("--listen must be an address, IP:PORT, not '\(listen)'")
    }
  }

  func run() async throws {
    guard let address = SocketAddress(text: listen) else { return }
    Descriptors.prepare()
    // A session has two for its process, and some connections.
    _ = Descriptors.raise(to: 1_024 + 8 * sessions)
    let http = try http
    let tls = try certificate.map { try CertificateFiles($0, key: privateKey) }
    let node = try node.map { try EmbeddedNode(config: $0) }
    // Not that of the requests, which end before the processes that answer them.
    let servers = try Runtime()
    let launcher = Launcher(
      command, spares: share ? 0 : spares, below: try await servers.supervise())
    let gateway = Gateway(launcher, http, limits: try limits, isShared: share)
    let service = Service(
      gateway: gateway, web: try Runtime(), servers: servers, address: address, path: path,
      tls: tls, node: node)
    try await service.run(processes: processes, drain: duration(drain, "drain"))
  }

  private var limits: Gateway.Limits {
    get throws {
      try Gateway.Limits(start: duration(start, "start"), silence: duration(silence, "silence"))
    }
  }

  /// A time as `aloft-node` takes it: in seconds, unless it has a unit.
  private func duration(_ text: String, _ name: String) throws -> Duration {
    let possible: ClosedRange<Duration> = .milliseconds(1) ... .seconds(1_000_000 * 3_600)
    guard let duration = Written.duration(text, unit: .seconds(1)), possible.contains(duration)
    else {
      throw ValidationError(
        "--\(name) must be a time from 1ms to 1000000h, such as 500ms, 30s or 15m, not '\(text)'")
    }
    return duration
  }

  private var http: ToolServer.HTTPOptions {
    get throws {
      var options = ToolServer.HTTPOptions()
      options.origins = Set(origin)
      if let tokenFile {
        options.authorization = .init(tokens: try Tokens.read(tokenFile))
        options.authorization?.sessionsMax = clientSessions
      }
      var limits = ToolServer.SessionOptions()
      limits.countMax = sessions
      limits.idleTimeout = try duration(idle, "idle")
      options.sessions = limits
      return options
    }
  }
}
