import Aloft
import AloftCluster
import AloftLog
import AloftNode
import AloftPostgres
import AloftSystem

/// All options of a node, checked; nothing is opened or looked up yet.
struct RunOptions: Sendable {
  var node: NodeOptions
  let secrets: Secrets
  let loops: Int
  var metrics: SocketAddress?
  var sessionHTTP: SessionHTTPOptions?
  let control: SocketAddress?
  let log: Log
  /// How long it tries to join.
  let joinLimit: Duration
  /// It leaves the cluster at SIGTERM and SIGINT.
  let leavesAtStop: Bool
  /// Options that were ignored or corrected.
  let notices: [String]
  /// The file of options, if that names the store.
  let storeFile: String?

  /// Reads the keys, the certificates and the store's connection string again.
  func reload(_ running: Node) async throws {
    let certificates: NodeOptions.TLS? = try await secrets.reload(running)
    try sessionHTTP?.replace(certificates)
    guard let storeFile, !OperatorFile.isPipe(storeFile) else { return }
    guard let store: String = try Settings(file: storeFile, environment: [:])["store"] else {
      throw UserError("\(storeFile) names no store any more: the node keeps the one that it has")
    }
    var changed: NodeOptions = node
    changed.store = String(PlainText.Line.trimmed(store))
    try await running.setStore(of: changed)
  }

  /// The same with IP addresses for the node's own names. Those of seeds are looked up by the node,
  /// again and again.
  func resolved() throws -> RunOptions {
    func resolved(_ address: SocketAddress, _ option: String) throws -> SocketAddress {
      do throws(NodeError) {
        return try NodeAddress.resolved(address)
      } catch {
        throw UserError("\(option): \(error)")
      }
    }
    var options = self
    options.node.listen = try resolved(node.listen, "listen")
    options.node.sessionListen = try node.sessionListen.map { try resolved($0, "session-listen") }
    options.node.advertise = try node.advertise.map { try resolved($0, "advertise") }
    options.metrics = try metrics.map { try resolved($0, "metrics-listen") }
    if let http: SessionHTTPOptions = sessionHTTP {
      let address: SocketAddress = try resolved(http.address, SessionHTTPOptions.option)
      try http.checkEncryption(at: address)
      options.sessionHTTP?.address = address
    }
    return options
  }

  /// One line for each relevant option, without secrets.
  var lines: [String] {
    var rows: [(String, String)] = []
    rows.append(("name", node.name))
    rows.append(("cluster", node.cluster))
    if let store: StoreLocation = try? node.storeLocation() {
      rows.append(("store", store.database.description.replacing(" ", with: ";")))
      rows.append(("store-replicated", node.isStoreReplicated ? "yes" : "no"))
      if let path: String = node.storePasswordFile { rows.append(("store-password-file", path)) }
      let isPlain: Bool = node.storeAllowsPlaintext ?? node.plaintextOffLoopback
      rows.append(("store-plaintext", isPlain ? "yes" : "no"))
    } else {
      rows.append(("data", node.data))
    }
    rows.append(("listen", node.listen.description))
    rows.append(("advertise", node.advertise?.description ?? ""))
    rows.append(("seeds", node.seeds.map(\.description).joined(separator: ",")))
    if let count: Int = node.expectedNodes { rows.append(("expect", String(count))) }
    if let limit: Int = node.formatVersionMax { rows.append(("format-version-max", "\(limit)")) }
    if leavesAtStop { rows.append(("leave-at-stop", "yes")) }
    if let time: Duration = node.forgetAfter {
      let isWhole: Bool = time.components.attoseconds == 0
      let text: String = isWhole ? "\(time.components.seconds)s" : "\(time / .milliseconds(1))ms"
      rows.append(("forget-after", text))
    }
    rows.append(("session-listen", node.sessionListen?.description ?? ""))
    if let sessionHTTP { rows.append((SessionHTTPOptions.option, "\(sessionHTTP.address)")) }
    rows.append(("metrics-listen", metrics?.description ?? ""))
    rows.append(("control", control?.host ?? ""))
    rows.append(("zone", node.zone))
    rows.append(("weight", String(node.weight)))
    rows.append(("role", "\(node.role)"))
    rows.append(("timing", node.timing.rawValue))
    if node.store == nil { rows.append(("log-engine", node.logEngine.rawValue)) }
    rows.append(("loops", String(loops)))
    rows.append(("connections", String(node.clientsMax ?? ConnectionBudget.clientsUsual)))
    rows.append(("session-memory", "\(node.sessionMemoryInUse >> 20)MiB"))
    if let time: Duration = node.writeWaitMax {
      rows.append(("write-wait-max", "\(Int(time / .milliseconds(1)))ms"))
    }
    if node.lendsOnlyAttached { rows.append(("lend-only-attached", "yes")) }
    rows.append(("keys", String(node.keys.count)))
    rows.append(("encrypted", node.tls == nil ? "no" : "yes"))
    rows.append(("plaintext-off-loopback", node.plaintextOffLoopback ? "yes" : "no"))
    rows.append(("log", log.format.rawValue))
    rows.append(("log-level", log.level.name))
    let (seconds, rest) = joinLimit.components
    rows.append(
      (
        "join-within", rest == 0 ? "\(seconds)s" : "\(joinLimit / .milliseconds(1))ms"
      ))
    return Terminal.table(rows.map { [$0.0, Terminal.word($0.1)] })
  }
}
