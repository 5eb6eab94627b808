import Aloft
import AloftMCP
import AloftSystem
import ArgumentParser
import NodeCommands

@main
struct AloftMCPCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-mcp",
    abstract: "Serves stdio and remote MCP servers over HTTP.",
    discussion: """
      Each session has its own server process, which the gateway restarts if it exits. Clients \
      without a session share processes. After SIGTERM or SIGINT the gateway finishes the calls in \
      flight, and exits. SIGHUP reloads the servers, tokens, keys, policy and certificate.
      """,
    version: "aloft-mcp \(aloftVersion)")
  private static let callLogWithConfig: CallLog = .summary

  @Option(help: "Starts the server with this shell command, such as \"python server.py\".")
  var command: String?
  @Option(
    help: """
      Serves the servers in this Claude Desktop, VS Code or Cursor file, each at PATH/NAME and all \
      together at PATH.
      """)
  var config: String?
  @Flag(help: "Validates the files, lists their servers, and exits.") var check = false
  @Flag(help: "Runs --check, and starts each server to compare the rules with its tools.")
  var checkTools = false
  @Option(
    help: "Starts each server, prints which tools this principal may call and why, and exits.")
  var explain: String?
  @Option(help: "Gives the principal of --explain this group:NAME or role:NAME (repeatable).")
  var memberOf: [String] = []
  @Option(help: "Listens on this IP:PORT. Port 0 selects a free port.")
  var listen = "127.0.0.1:8080"
  @Flag(help: "Serves an address other than loopback without --token-file or --jwks.")
  var anonymous = false
  @Option(help: "Serves MCP at this path.") var path = "/mcp"
  @Option(
    help: """
      Serves HTTP and TLS on this many event loops, 1 to 64. Default: one for each core that the \
      process may use, up to 16.
      """)
  var loops: Int?
  @Flag(help: "Shares processes among all clients. Use it only for stateless servers.")
  var share = false
  @Flag(help: "Declares that servers keep nothing between calls, so a restart fails no later call.")
  var stateless = false
  @Flag(
    help: "Offers revision 2026-07-28 for older servers, too. Use it if clients can't fall back.")
  var translate = false
  @Flag(
    help: "Refuses requests of revision 2026-07-28 without Mcp-Method, Mcp-Name or Mcp-Param-*.")
  var requireHeaders = false
  @Option(help: "Sets the number of shared processes, 1 to 100.") var processes = 1
  @Option(help: "Keeps this many processes ready for new sessions, 0 to 100.") var spares = 1
  @Option(help: "Limits the number of open sessions.") var sessions = 100
  @Option(help: "Limits the number of calls in flight.") var calls = 10_000
  @Option(help: "Ends a session that has been idle for this time.") var idle = "1h"
  @Option(help: "Fails a call when its server has sent nothing about it for this time.")
  var silence = "15m"
  @Option(help: "Limits a server's start-up time.") var start = "60s"
  @Option(help: "Limits how long a shutdown waits for calls.") var drain = "10s"
  @Option(
    help: """
      Fails /health for this time after SIGTERM, before the listener closes. Default: \
      \(Service.drainDelaySeconds)s if /health was requested in the last minute, otherwise 0.
      """)
  var drainDelay: String?
  @Option(help: "Limits the size of a client's message.") var requestMax = "4MiB"
  @Option(help: "Limits the size of a request's headers, including the token.")
  var headerMax = "64KiB"
  @Option(help: "Limits the size of a server's message.") var responseMax = "64MiB"
  @Option(
    help: """
      Logs each call to standard output as JSON: none, summary or arguments. Default: \
      \(Self.callLogWithConfig) with --config, otherwise none.
      """)
  var callLog: CallLog?
  @Option(
    help: """
      Requires a bearer token from this file. Each line has a client's name, a space and its \
      token.
      """)
  var tokenFile: String?
  @OptionGroup var jwt: JWTOptions
  @Option(
    help: "Reads each principal's servers, tools, variables, headers and rate from this file.")
  var policy: String?
  @Option(help: "Limits each principal's open sessions. Default: only --sessions applies.")
  var clientSessions: Int?
  @Option(help: "Limits each principal's calls in flight.") var clientCalls = 1_000
  @Option(
    help: """
      Admits web pages of this origin, such as https://example.com (repeatable). Pages of \
      localhost are always admitted.
      """)
  var origin: [String] = []
  @Option(help: "Expects the PROXY protocol from this IP or IP/BITS (repeatable).")
  var trustedProxy: [String] = []
  @Option(help: "Serves HTTPS with the certificate chain in this PEM file.")
  var certificate: String?
  @Option(help: "Reads the private key from this PEM file. Default: the certificate's file.")
  var privateKey: String?
  @Option(
    help: """
      Verifies remote servers and the URL of --jwks with the authorities in this PEM file. \
      Default: CURL_CA_BUNDLE, SSL_CERT_FILE, or the system's authorities.
      """)
  var caFile: String?
  @Option(
    help: "Joins a cluster of gateways. The file has the format of `aloft-node run --config`.")
  var node: String?
  @Option(help: "Joins a cluster of gateways on PostgreSQL, such as postgresql://HOST/DATABASE.")
  var store: String?
  @Option(help: "Reads the cluster's key from this file, for --store or --node.")
  var keyFile: String?

  static func main() async {
    do {
      var command: any ParsableCommand = try await asyncParseAsRoot()
      if let gateway = command as? Self { try await gateway.run() } else { try command.run() }
    } catch {
      exit(withError: withoutPassword(message(for: error)).map(ValidationError.init) ?? error)
    }
  }

  func validate() throws {
    for (name, value, range) in [
      ("processes", processes, 1...100), ("spares", spares, 0...100),
      ("sessions", sessions, 1...10_000), ("calls", calls, 1...1_000_000),
      ("client-calls", clientCalls, 1...1_000_000), ("loops", loops ?? 1, 1...64),
    ] where !range.contains(value) {
      throw ValidationError(
        "--\(name) must be between \(range.lowerBound) and \(range.upperBound), not \(value)")
    }
    for (name, text) in [("idle", idle), ("silence", silence), ("start", start), ("drain", drain)] {
      _ = try duration(text, name)
    }
    guard clientSessions ?? 1 > 0, clientSessions == nil || hasPrincipals else {
      throw ValidationError(
        "--client-sessions must be at least 1, and needs --token-file or --jwks")
    }
    guard privateKey == nil || certificate != nil else {
      throw ValidationError("--private-key needs --certificate")
    }
    _ = try (delay, size(requestMax, "request-max"), size(responseMax, "response-max"))
    _ = try origin.map(Self.normalized)
    _ = try size(headerMax, "header-max")
    guard explain == nil ? memberOf.isEmpty : !check && !checkTools else {
      throw ValidationError("--member-of needs --explain, which goes without --check")
    }
    try validateProxies()
    guard keyFile == nil || isNode else {
      throw ValidationError("--key-file needs --store or --node")
    }
    guard policy == nil || hasPrincipals else {
      throw ValidationError(
        "--policy needs --token-file or --jwks, which say who the principals are")
    }
    guard !anonymous || !hasPrincipals else {
      throw ValidationError("--anonymous goes without --token-file and --jwks")
    }
    guard (command == nil) != (config == nil) else {
      throw ValidationError(
        "give either --command, for one server, or --config, for a file of them")
    }
    guard command?.allSatisfy(\.isWhitespace) != true else {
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

  private func validateProxies() throws {
    var options = ConnectionOptions()
    options.trustedProxies = trustedProxy
    do {
      _ = try options.validated()
    } catch {
      throw ValidationError(error.message.replacing("trustedProxies", with: "--trusted-proxy"))
    }
  }

  /// What the node would refuse in the words of `aloft-node`.
  private func validateNode() throws {
    let named: [(String, String?)] = [("node", node), ("store", store), ("key-file", keyFile)]
    for (name, value) in named where value == "" {
      throw ValidationError("--\(name) is empty: give it a value, or leave it out")
    }
    guard store == nil || keyFile != nil || node != nil || hasNodeVariables else {
      throw ValidationError("--store needs --key-file, with a key from `openssl rand -hex 32`")
    }
  }

  /// Why anybody on the network could call the tools; nil if that is meant, or isn't so.
  private func exposure(at address: SocketAddress) -> String? {
    guard !hasPrincipals, !anonymous, case .ip(let host, _) = address, !Loopback.isHost(host)
    else { return nil }
    return "anybody who reaches \(listen) could call the tools: give --token-file or --jwks, "
      + "or --anonymous if that is meant"
  }

  private func refuseOpenAccess(at address: SocketAddress, _ files: Configuration) throws {
    if let fault = exposure(at: address) { throw ValidationError(fault) }
    if let fault = files.policyFault { throw Complaint("--policy: \(fault)") }
  }

  func run() async throws {
    guard let address = SocketAddress(text: listen) else { return }
    let sources = Configuration.Sources(
      command: command, servers: config, tokens: tokenFile, policy: policy, jwt: jwt.rules)
    let files = try Configuration(sources)
    let tls = try certificate.map { try CertificateFiles($0, key: privateKey) }
    let trust = try TrustStore(file: caFile, environment: ServerDefinition.inherited)
    let explanation = try explain.map { try PolicyExplanation($0, memberships: memberOf, files) }
    let onlyProbes: Bool = checkTools || explanation != nil
    var areServersValid: Bool = true
    if check || checkTools {
      areServersValid = files.check(verdict: checkTools ? "configured" : "ok") {
        config == nil ? path : "\(Routes.trimmed(path))/\($0)"
      }
      if let fault = exposure(at: address) {
        print("the gateway doesn't start: \(fault)")
        areServersValid = false
      }
      guard checkTools else {
        throw files.checkRules() && areServersValid ? ExitCode.success : ExitCode.failure
      }
    }
    if !onlyProbes { try refuseOpenAccess(at: address, files) }
    try validateNode()
    Descriptors.prepare()
    // A process takes six, and a session some connections.
    _ = Descriptors.raise(to: 4_096 + 16 * sessions * max(files.servers.servers.count, 4))
    // Their threads start now, before the servers can have used up the limit of processes.
    let outputs: [Output] = log == .none ? [.error] : [.error, .standard]
    defer { for output in outputs { output.flush(milliseconds: 2_000) } }
    if log != .none { Output.reserveStandard() }
    let joins: Bool = isNode && !onlyProbes
    let node = joins ? try EmbeddedNode(config: node, store: store, keyFile: keyFile) : nil
    let web = try Runtime(.ofGateway(eventLoops: loops ?? ProcessorBudget.defaultLoops))
    let servers = try Runtime()
    let launcher = try await Launcher(
      on: web.eventLoops[0], supervisingOn: servers,
      lineBytesMax: size(responseMax, "response-max"))
    var options: Gateway.Options = try options
    options.trust = trust
    files.prepareRequests(trust)
    options.resource = sources.jwt?.resource
    options.resource?.isAtRoot = path == "/"
    options.headBytesMax = try size(headerMax, "header-max")
    if node?.usesStore ?? isNode { options.withheld = ServerDefinition.variables(ofStore: store) }
    options.onlyProbes = onlyProbes
    options.isAnonymous = anonymous
    let gateway = Gateway(launcher, options)
    let service = Service(
      gateway: gateway, http: try http(gateway.team.tokens), sources: sources, web: web,
      servers: servers, trustedProxies: trustedProxy,
      address: address, path: path, isDiscoverable: jwt.resource != nil, tls: tls, node: node)
    if onlyProbes {
      let areRulesValid: Bool = try await service.checkTools(files, explanation)
      throw areRulesValid && areServersValid ? ExitCode.success : ExitCode.failure
    }
    try await service.run(files, delay: delay, drain: duration(drain, "drain"))
  }

  private var log: CallLog { callLog ?? (config == nil ? CallLog.none : Self.callLogWithConfig) }
  private var isNode: Bool {
    node != nil || store != nil || ServerDefinition.inherited["ALOFT_NODE_STORE"]?.isEmpty == false
  }
  private var hasNodeVariables: Bool {
    ServerDefinition.inherited.keys.contains { $0.hasPrefix("ALOFT_NODE_") }
  }
  private var hasPrincipals: Bool { tokenFile != nil || jwt.jwks != nil }

  private var options: Gateway.Options {
    get throws {
      let idle = try duration(idle, "idle")
      let limits = try LinkCore.Limits(
        start: duration(start, "start"), silence: duration(silence, "silence"), question: idle)
      return Gateway.Options(
        limits: limits, idle: idle, sessions: sessions, calls: calls, clientCalls: clientCalls,
        processes: processes, spares: spares, isShared: share, isStateless: stateless,
        translates: translate,
        isMerged: config != nil, callLog: log)
    }
  }

  private var delay: Duration? {
    get throws {
      try drainDelay.map {
        Written.duration($0, unit: .seconds(1)) == .zero ? .zero : try duration($0, "drain-delay")
      }
    }
  }

  private func size(_ text: String, _ name: String) throws -> Int {
    guard let bytes = Written.bytes(text), (1 << 10)...(512 << 20) ~= bytes else {
      throw ValidationError("--\(name) must be a size from 1KiB to 512MiB, not '\(text)'")
    }
    return bytes
  }

  /// An origin as browsers send it.
  private static func normalized(_ origin: String) throws -> String {
    if origin == "null" { return origin }
    let parts = Routes.trimmed(origin.lowercased()).split(separator: "://")
    guard parts.count == 2, parts[1].allSatisfy({ $0.isASCII && !"/*?#@, ".contains($0) }) else {
      throw ValidationError(
        "--origin must be one scheme and host, such as https://example.com, not '\(origin)'")
    }
    let port: String = ["http": ":80", "https": ":443"][parts[0]] ?? ""
    return "\(parts[0])://\(parts[1].dropLast(parts[1].hasSuffix(port) ? port.count : 0))"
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

  private func http(_ tokens: BearerTokens) throws -> ToolServer.HTTPOptions {
    var options = ToolServer.HTTPOptions()
    options.requiresHeaderFields = requireHeaders
    options.origins = Set(try origin.map(Self.normalized))
    options.messageBytesMax = try size(requestMax, "request-max")
    if let resource = jwt.rules?.resource {
      options.authorization = resource.authorization(at: nil, tokens)
    } else if hasPrincipals {
      options.authorization = .init(principal: tokens.principal)
    }
    options.authorization?.sessionsMax = clientSessions
    var limits = ToolServer.SessionOptions()
    limits.countMax = sessions
    limits.idleTimeout = try duration(idle, "idle")
    options.sessions = limits
    return options
  }
}
