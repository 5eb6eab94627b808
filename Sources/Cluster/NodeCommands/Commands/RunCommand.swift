import Aloft
import AloftCluster
import AloftLog
import AloftNode
import AloftSystem
import ArgumentParser

/// Runs a node until it is told to stop.
struct RunCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "run",
    abstract: "Runs a node until SIGTERM, SIGINT or `leave`. SIGHUP does the same as `reload`.")

  @OptionGroup var arguments: RunArguments

  func run() async throws {
    let (options, signals) = (try arguments.checked().resolved(), Signals())
    try signals.trap(leavesFirst: options.leavesAtStop)
    let process = try NodeProcess(options, signals)
    process.limitTimeToStop()
    try await process.run()
  }
}

/// The options of `run` and `check-config`. A command that included the other would be taken for
/// its subcommand in the help.
struct RunArguments: ParsableArguments {
  @Option(help: "Reads options from this file.") var config: String?
  @Option(
    help: "Sets the node's unique name. Default with --store: the host name and a random suffix.")
  var name: String?
  @Option(
    help: """
      Listens for other nodes on this HOST:PORT. Port 0 selects a free port. Default: \
      \(RunDefaults.node.listen).
      """)
  var listen: String?
  @Option(help: "Listens for session clients on this HOST:PORT. Default: none.")
  var sessionListen: String?
  @Option(
    help: "Serves sessions over HTTP on this HOST:PORT, with TLS unless on loopback. Default: none."
  )
  var sessionHttpListen: String?
  @Option(help: "Tells other nodes to connect to this HOST:PORT. Default: derived from --listen.")
  var advertise: String?
  @Option(
    help: """
      Joins through these comma-separated HOST:PORT addresses. By default a new node on loopback \
      without seeds founds a cluster.
      """)
  var seeds: String?
  @Flag(
    help: """
      Founds a cluster on loopback unless the data directory has one. At other addresses, use \
      `init` or --expect.
      """)
  var found = false
  @Flag(help: "Never founds a cluster in an empty data directory.") var joinOnly = false
  @Option(help: "Founds a cluster when this many new nodes see each other and find no cluster.")
  var expect: String?
  @Flag(help: "Leaves the cluster permanently on SIGTERM or SIGINT.")
  var leaveAtStop = false
  @Option(
    help: """
      Removes members that have been down for this time and have no slots or vote. Default: 10m \
      with --store, otherwise never.
      """)
  var forgetAfter: String?
  @Option(
    help: """
      Defers the cluster's switch to a format version above this one, so that an upgrade can be \
      undone. At least 8. Default: no limit.
      """)
  var formatVersionMax: String?
  @Option(
    help: """
      Reads the cluster's keys from this file, one per line. The node uses the first, and accepts \
      all.
      """)
  var keyFile: String?
  @Option(help: "Keeps the node's data in this directory.") var data: String?
  @Option(
    help: """
      Keeps the cluster in PostgreSQL, at a connection string such as postgresql://db/aloft. The \
      node then has no data directory or seeds, and leaves when it stops.
      """)
  var store: String?
  @Flag(
    help: "Declares that the provider replicates the database's disk, so no standby is needed.")
  var storeReplicated = false
  @Option(help: "Reads the database's password from this file for each new connection.")
  var storePasswordFile: String?
  @Option(
    help: """
      Allows (yes) or forbids (no) unencrypted connections to a remote database. The default \
      follows --plaintext-off-loopback.
      """)
  var storePlaintext: String?
  @Option(help: "Names the cluster and its database schema. Default: \(RunDefaults.node.cluster).")
  var cluster: String?
  @Option(help: "Names the node's failure domain. Default: none.") var zone: String?
  @Option(help: "Sets the node's relative share of the slots. Default: \(RunDefaults.weight).")
  var weight: String?
  @Option(
    help: """
      Makes the node a voter, a standby (no vote) or a witness (no slots). Default: \
      \(RunDefaults.role).
      """)
  var role: String?
  @Option(
    help: """
      Sets how soon failures are detected: fast, standard or relaxed. Default: \
      \(RunDefaults.timing).
      """)
  var timing: String?
  @Option(help: LogEngineOption.help)
  var logEngine: String?
  @Option(
    help: """
      Opens the control socket at this path. Default: in the service's or user's runtime \
      directory.
      """)
  var control: String?
  @Option(help: "Sets the number of event loops. Default: one for each usable core, up to 16.")
  var loops: String?
  @Option(help: "Enables TLS with the certificate in this PEM file.") var certificate: String?
  @Option(help: "Reads the private key from this PEM file.") var privateKey: String?
  @Option(help: "Verifies other nodes with the certificate authorities in this PEM file.")
  var authorities: String?
  @Option(
    help: """
      Serves the status page, /metrics, /health and /ready on this HOST:PORT or unix:PATH. \
      Default: none.
      """)
  var metricsListen: String?
  @Option(help: "Sets each principal's limits. Default: \(RunDefaults.principalLimits).")
  var principalLimits: String?
  @Option(
    help: """
      Limits client connections. Default: \(ConnectionBudget.clientsUsual), or what the descriptor \
      limit allows.
      """)
  var connections: String?
  @Option(
    help: """
      Limits the total size of sessions, such as 512MiB. Default: about a fifth of the container's \
      or machine's memory.
      """)
  var sessionMemory: String?
  @Option(
    help: """
      Refuses the writes of those who fill a queue once they have waited this long, such as 500ms. \
      Default: two thirds of their time limit, and a thirtieth once that wasn't enough.
      """)
  var writeWaitMax: String?
  @Flag(help: "Lends sessions only to attached nodes, and not to those that keep reading them.")
  var lendOnlyAttached: Bool = false
  @Option(help: "Logs to standard error as text or json. Default: \(RunDefaults.log).")
  var log: String?
  @Option(
    help: """
      Sets the log level: debug, info, notice, warning, error or critical. Default: \
      \(RunDefaults.logLevel).
      """)
  var logLevel: String?
  @Option(
    help: "Exits if the node hasn't joined within this time. Default: \(RunDefaults.joinWithin).")
  var joinWithin: String?
  @Flag(help: "Allows unencrypted connections with other machines.") var plaintextOffLoopback =
    false

  /// - Throws: ``UserError`` for an invalid option, with its name.
  func checked(
    timingOnStore: NodeOptions.Timing? = nil, defaultLoops: Int = ProcessorBudget.defaultLoops
  ) throws -> RunOptions {
    let settings = try Settings(file: config)
    let secrets = try self.secrets(settings)
    var options = try nodeOptions(settings, secrets)
    if let timingOnStore, options.store != nil, timing == nil, settings["timing"] == nil {
      options.timing = timingOnStore
    }
    try secrets.check()
    _ = try telling { () throws(NodeError) in try options.storeLocation() }
    let loopsMax: Int = options.clientsMax.map(ConnectionBudget.loopsMax) ?? defaultLoops
    let loops: Int = try number(
      self.loops ?? settings["loops"] ?? "\(min(defaultLoops, loopsMax))", "loops", 1...256)
    let log = Log(
      format: try choice(self.log ?? settings["log"] ?? RunDefaults.log, "log", Log.Format.allCases)
      {
        $0.rawValue
      },
      level: try choice(
        Log.Level.name(logLevel ?? settings["log-level"] ?? RunDefaults.logLevel), "log-level",
        Log.Level.allCases
      ) { $0.name }, node: options.name)
    let limit = joinWithin ?? settings["join-within"] ?? RunDefaults.joinWithin
    guard let joinLimit = Written.duration(limit, unit: .seconds(1)), joinLimit > .zero else {
      throw UserError("join-within must be a time such as 30s or 5m, not `\(limit)`")
    }
    let http: SessionHTTPOptions? = try sessionHTTP(settings, options.tls)
    options.servesTokenRequests = http != nil
    return RunOptions(
      node: options, secrets: secrets, loops: loops,
      metrics: try (metricsListen ?? settings["metrics-listen"]).map {
        try address($0, "metrics-listen", orPath: true)
      },
      sessionHTTP: http, control: controlPath(settings).map { SocketAddress(unixPath: $0) },
      log: log, joinLimit: joinLimit,
      leavesAtStop: try leaveAtStop || flag(settings, "leave-at-stop") || options.store != nil,
      notices: settings.notices, storeFile: store == nil ? settings.source(of: "store") : nil)
  }

  private func sessionHTTP(
    _ settings: Settings, _ certificates: NodeOptions.TLS?
  ) throws -> SessionHTTPOptions? {
    let option: String = SessionHTTPOptions.option
    guard let text: String = sessionHttpListen ?? settings[option] else { return nil }
    let http = try SessionHTTPOptions(address(text, option), certificates)
    // A host name is checked once it is resolved.
    if Self.isIP(http.address.host) { try http.checkEncryption(at: http.address) }
    return http
  }

  private func controlPath(_ settings: Settings) -> String? {
    if let path = control ?? settings["control"] {
      return path.hasPrefix("unix:") ? String(path.dropFirst(5)) : path
    }
    // The service manager has made a directory for the lifetime of the service.
    return ControlPlace.runtimeDirectory.map { $0 + "/control.sock" }
  }

  private func number<Value: FixedWidthInteger>(
    _ text: String, _ name: String, _ range: ClosedRange<Value>
  ) throws -> Value {
    guard let value = Written.whole(text).flatMap({ Value(exactly: $0) }), range.contains(value)
    else {
      throw UserError(
        "\(name) must be between \(range.lowerBound) and \(range.upperBound), not `\(text)`")
    }
    return value
  }

  private func choice<Value>(
    _ text: String, _ name: String, _ values: [Value], _ word: (Value) -> String
  ) throws -> Value {
    let written = PlainText.Line.trimmed(text).lowercased()
    guard let value = values.first(where: { word($0) == written }) else {
      let words = values.map(word)
      throw UserError(
        "\(name) must be \(words.dropLast().joined(separator: ", ")) or \(words.last ?? ""), "
          + "not `\(text)`")
    }
    return value
  }

  private func address(
    _ text: String, _ name: String, orPath: Bool = false
  ) throws -> SocketAddress {
    let written = String(PlainText.Line.trimmed(text))
    guard let address = SocketAddress(text: written), orPath || address.port != nil else {
      let forms = orPath ? "IP:PORT, HOST:PORT or unix:PATH" : "IP:PORT or HOST:PORT"
      throw UserError("\(name) must be an address, \(forms), not `\(text)`")
    }
    if address.port != nil, !Self.isIP(address.host),
      let problem = NodeAddress.problem(ofHost: address.host)
    {
      throw UserError("\(name): `\(text)` is no address: \(problem)")
    }
    return address
  }

  private static func isIP(_ host: String) -> Bool {
    var (four, six) = (in_addr(), in6_addr())
    // The network interface of a link-local address follows the %.
    let literal = String(host.prefix { $0 != "%" })
    return unsafe inet_pton(AF_INET, host, &four) == 1 || inet_pton(AF_INET6, literal, &six) == 1
  }

  /// The name, the keys, and where the cluster is kept.
  private func basicOptions(_ settings: Settings, _ secrets: Secrets) throws -> NodeOptions {
    if let store: String = store ?? settings["store"] {
      var options = NodeOptions(
        keys: try secrets.keys(), store: String(PlainText.Line.trimmed(store)))
      options.name = name ?? settings["name"] ?? options.name
      options.data = data ?? settings["data"] ?? ""
      try NodeName.check(options.name, isKnown: false)
      return options
    }
    let name = try wanted(name ?? settings["name"], "name")
    let data = try wanted(data ?? settings["data"], "data")
    try DataDirectory.checkPath(data)
    try NodeName.check(name, isKnown: DataDirectory.isKnown(data) && !NodeStore.isUnused(data))
    return NodeOptions(name: name, keys: try secrets.keys(), data: data)
  }

  private func nodeOptions(_ settings: Settings, _ secrets: Secrets) throws -> NodeOptions {
    var options = try basicOptions(settings, secrets)
    options.isStoreReplicated = try storeReplicated || flag(settings, "store-replicated")
    options.storePasswordFile = storePasswordFile ?? settings["store-password-file"]
    if let text: String = storePlaintext ?? settings["store-plaintext"] {
      guard let isAllowed: Bool = Written.flag(text) else {
        throw UserError("store-plaintext must be yes or no, not `\(text)`")
      }
      options.storeAllowsPlaintext = isAllowed
    }
    if let text = listen ?? settings["listen"] { options.listen = try address(text, "listen") }
    options.sessionListen = try (sessionListen ?? settings["session-listen"]).map {
      try address($0, "session-listen")
    }
    options.advertise = try (advertise ?? settings["advertise"]).map {
      try address($0, "advertise")
    }
    options.founding = try founding(settings)
    options.seeds = try seedAddresses(
      settings, options.data, options.store == nil ? options.founding : .asked)
    try readMembership(settings, into: &options)
    options.cluster = cluster ?? settings["cluster"] ?? options.cluster
    options.zone = zone ?? settings["zone"] ?? ""
    options.weight = try number(
      weight ?? settings["weight"] ?? RunDefaults.weight, "weight", 0...UInt16.max)
    options.role = try choice(
      role ?? settings["role"] ?? RunDefaults.role, "role", [.voter, .standby, .witness]
    ) { "\($0)" }
    options.timing = try choice(
      timing ?? settings["timing"] ?? RunDefaults.timing, "timing", NodeOptions.Timing.allCases
    ) { $0.rawValue }
    if let name = logEngine ?? settings["log-engine"] { try LogEngineOption.check(name) }
    options.plaintextOffLoopback =
      try plaintextOffLoopback || flag(settings, "plaintext-off-loopback")
    options.tls = try secrets.tls()
    try readLimits(settings, into: &options)
    options.lendsOnlyAttached = try lendOnlyAttached || flag(settings, "lend-only-attached")
    let limits = principalLimits ?? settings["principal-limits"]
    if let limits {
      do {
        options.principalLimits = try .init(text: limits)
      } catch {
        throw UserError("principal-limits: \(error)")
      }
    }
    return options
  }

  private func readLimits(_ settings: Settings, into options: inout NodeOptions) throws {
    if let text: String = connections ?? settings["connections"] {
      options.clientsMax = try number(text, "connections", 1...1_000_000)
    }
    if let text: String = writeWaitMax ?? settings["write-wait-max"] {
      options.writeWaitMax = Written.duration(text, unit: .seconds(1))
      guard options.writeWaitMax != nil, (try? options.checkWriteWaitMax()) != nil else {
        throw UserError(
          "write-wait-max must be a time from 100ms to 1m, such as 500ms, not `\(text)`")
      }
    }
    guard let text: String = sessionMemory ?? settings["session-memory"] else { return }
    guard let bytes: Int = Written.bytes(text), bytes >= 1 << 20 else {
      throw UserError(
        "session-memory must be a size of at least 1MiB, such as 512MiB or 2GiB, not `\(text)`")
    }
    options.sessionMemoryMax = bytes
  }

  private func flag(_ settings: Settings, _ name: String) throws -> Bool {
    let text = settings[name] ?? "no"
    guard let value = Written.flag(text) else {
      throw UserError("\(name) must be yes or no, not `\(text)`")
    }
    return value
  }

  private func readMembership(_ settings: Settings, into options: inout NodeOptions) throws {
    if let text: String = forgetAfter ?? settings["forget-after"] {
      guard let time: Duration = Written.duration(text, unit: .seconds(1)), time > .zero else {
        throw UserError("forget-after must be a time such as 10m or 24h, not `\(text)`")
      }
      options.forgetAfter = time
    }
    if let text: String = formatVersionMax ?? settings["format-version-max"] {
      options.formatVersionMax = try number(
        text, "format-version-max", NodeOptions.formatVersionLimits)
    }
    guard let text: String = expect ?? settings["expect"] else { return }
    options.expectedNodes = try number(text, "expect", 2...254)
    do throws(NodeError) {
      try options.checkMembership()
    } catch {
      throw UserError("expect: \(error)")
    }
  }

  private func founding(_ settings: Settings) throws -> NodeOptions.Founding {
    let asked = try found || flag(settings, "found")
    let never = try joinOnly || flag(settings, "join-only")
    if asked, never { throw UserError("found and join-only exclude each other: use one") }
    return asked ? .asked : never ? .never : .withoutSeeds
  }

  private func wanted(_ value: String?, _ name: String) throws -> String {
    guard let value, !value.isEmpty else {
      throw UserError(
        "a node needs --name, --data and --key-file, but \(name) is missing: it can also be given "
          + "in \(Settings.variable(name)), or as `\(name) = ...` in the file that --config names. "
          + "With --store it needs only the key file")
    }
    return value
  }

  private func seedAddresses(
    _ settings: Settings, _ data: String, _ founding: NodeOptions.Founding
  ) throws -> [SocketAddress] {
    var text = PlainText.Line.trimmed(seeds ?? settings["seeds"] ?? "")
    // As in JSON and YAML. An IPv6 address in brackets has a port behind them.
    if text.first == "[", text.last == "]" { text = text.dropFirst().dropLast() }
    let all = try Written.list(text).map {
      try address($0, "seeds")
    }
    // An empty list of seeds is probably a mistake, and not meant to found a cluster.
    if all.isEmpty, founding != .asked, seeds != nil || settings.empty.contains("seeds"),
      !DataDirectory.isKnown(data)
    {
      throw UserError(
        "seeds is empty: name a node to join through, or found a cluster with `aloft-node init`")
    }
    return all
  }

  private func secrets(_ settings: Settings) throws -> Secrets {
    try Secrets(
      keyFile: wanted(keyFile ?? settings["key-file"], "key-file"),
      certificates: [
        certificate ?? settings["certificate"], privateKey ?? settings["private-key"],
        authorities ?? settings["authorities"],
      ])
  }
}

/// Prints a node's options, or what is wrong with them, and starts nothing.
struct CheckConfigCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check-config",
    abstract: "Reads the options as `run` does, prints the resulting settings, and starts nothing.")

  @OptionGroup var options: RunArguments

  func run() throws {
    let checked = try options.checked()
    for notice in checked.notices + checked.secrets.warnings { Output.error.say("Note: \(notice)") }
    for line in checked.lines { try CommandOutput.say(line) }
  }
}

/// Checks the names of nodes.
enum NodeName {
  /// - Parameter isKnown: the node has used this name before, so it stays allowed.
  static func check(_ name: String, isKnown: Bool) throws {
    guard (1...63).contains(name.utf8.count) else {
      throw UserError(
        "a name must have 1 to 63 bytes; \(Terminal.word(name)) has \(name.utf8.count)")
    }
    guard isKnown || name.unicodeScalars.allSatisfy(Terminal.isPlain) && !name.hasPrefix("-") else {
      throw UserError(
        "the name \(Terminal.word(name)) contains a space, a backslash or an invisible character, "
          + "or begins with a dash: it has to be one word, for tables and commands")
    }
  }
}
