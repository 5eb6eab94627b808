public import AloftEngine
package import AloftLinks
package import AloftLog
import AloftMembership
package import AloftSession
import AloftSystem

/// Options of a node; see ``Node``. Printed options hide the keys and the store.
public struct NodeOptions: Sendable {
  /// 1 to 63 bytes, unique in the cluster.
  public var name: String
  /// The address at which to listen for other nodes; with port 0 the system chooses the port.
  public var listen = SocketAddress.ip(host: "127.0.0.1", port: 0)
  /// The address at which to listen for clients of sessions (`SessionClient`); nil for none.
  /// Clients need tokens, see ``Node/clientToken(for:validFor:)``. Encrypted if links are; like
  /// those, plain text is refused off loopback.
  public var sessionListen: SocketAddress?
  /// The address that other nodes dial, if it is a different one.
  public var advertise: SocketAddress?
  /// Addresses of nodes to join through. Without any, a node on loopback founds a new cluster,
  /// unless the data directory belongs to a former incarnation, or ``founding`` forbids it.
  ///
  /// A host may be a name, `SocketAddress("nodes.example", 7000)`: all addresses that it resolves
  /// to are asked, and it is resolved again, not on an event loop, until the node has joined. A
  /// name that can't be resolved yet is reported by ``Node/Event/refused(address:reason:)``, and
  /// tried again.
  public var seeds: [SocketAddress] = []
  /// Resolves the names of hosts.
  package var hosts = HostNames.shared
  /// Whether a node on loopback founds a new cluster when the data directory belongs to none.
  ///
  /// If ``listen`` or ``advertise`` isn't on loopback, no value lets it: it may have lost its disk.
  /// Prepare the first node's directory with `Node.initializeCluster(in:)`, or set
  /// ``expectedNodes``.
  public var founding = Founding.withoutSeeds
  /// Lets all nodes have the same options: a cluster is founded when this number of nodes with
  /// empty data directories, 2 to 254, have found each other through their ``seeds``, and no
  /// cluster answers. Exactly one of them founds it. Otherwise the node joins.
  ///
  /// It must be more than half of all nodes: two such groups that can't reach each other would
  /// found a cluster each. ``founding`` must keep its default.
  public var expectedNodes: Int?
  /// While this node leads, it forgets members that have been down for this time and have neither
  /// slots nor a vote, as ``Node/forget(_:)`` does; nil for never. For nodes that don't return
  /// under their names: one that was forgotten can only join with an empty data directory. With a
  /// ``store``, nil means ten minutes.
  public var forgetAfter: Duration?
  /// While this node is a member, its cluster switches to no format version above this one, so the
  /// nodes can return to the former release. Set it to ``Node/Status/formatVersion`` for an
  /// upgrade. It never lowers the cluster's format version. 7 to 255; nil for no limit.
  public var formatVersionMax: Int?
  /// The cluster's keys, of at least 16 bytes. The first one is used for proofs, and all are
  /// accepted. To change a key without downtime, see ``Node/setKeys(_:)``.
  public var keys: [[UInt8]] {
    get { hiddenKeys }
    set { hiddenKeys = newValue }
  }
  @Secret private var hiddenKeys: [[UInt8]]
  /// The data directory, with the log and the node's identity. Created if missing; used by one node
  /// at a time.
  public var data: String
  /// A libpq connection string, as a URL or as keywords; nil for the embedded log.
  ///
  /// With a store the cluster is in the schema that has the name ``cluster``, and the first node
  /// creates it. Each node holds only the sessions that it serves, and any number of nodes may die.
  /// ``data`` and ``seeds`` must be empty. libpq is loaded when the node joins.
  public var store: String? {
    get { hiddenStore }
    set { hiddenStore = newValue }
  }
  @Secret private var hiddenStore: String? = nil
  /// Declares that the provider replicates the ``store``'s disk, which SQL can't see. Without that,
  /// sessions of durability `replicated` need a synchronous standby.
  public var isStoreReplicated: Bool = false
  /// The path of a file with the ``store``'s password alone. It is read for each new connection, so
  /// the password can change while the node runs.
  public var storePasswordFile: String?
  /// Whether a ``store`` on another machine may be reached without encryption; with nil,
  /// ``plaintextOffLoopback`` decides.
  public var storeAllowsPlaintext: Bool?
  /// Nodes of clusters with different names refuse each other.
  public var cluster = "aloft"
  /// Nodes that may fail together have the same zone: copies are spread over zones.
  public var zone = ""
  /// Its share of the slots, relative to the others'.
  public var weight: UInt16 = 100
  /// Whether it votes, and whether it has a share of the slots.
  public var role = Role.voter
  /// How soon a silent node counts as dead. It should be the same for all nodes, and may be changed
  /// node by node.
  public var timing = Timing.standard
  /// The engine that keeps the log. There is only one.
  public var logEngine: LogEngine = .aloft
  /// Called on the node's loop.
  package var onDiskSpace: (@Sendable (DiskSpaceNews) -> Void)?
  package var onLinkNews: (@Sendable (LinkNews) -> Void)?
  /// Gets lines for the log, with their particulars, on the node's loop.
  package var onVersions: (@Sendable (String, [(String, String)]) -> Void)?
  package var onOverload: (@Sendable (OverloadNews) -> Void)?
  /// Certificates for encrypted links. Without them links are in plain text, and possible on
  /// loopback only, unless `plaintextOffLoopback` is set.
  public var tls: TLS?
  /// Allows plain-text links to other machines.
  public var plaintextOffLoopback = false
  /// Maximum number of messages that wait for another node; beyond it, sends return `full`.
  public var queueMax: UInt32 = 65_536
  /// Bytes of disk space that are reserved: with less than that, nothing more is accepted.
  public var diskReserve: UInt64 = 32 << 20
  /// A snapshot of the log is made after this number of entries, where its size allows it: for
  /// tests. Nil for the log's default.
  package var snapshotEntries: UInt32?
  /// Seeded by the simulator, which must find them.
  package var faults: Set<SessionFault> = []
  package var simulation: (any NodeSimulation)?

  /// Bytes that all sessions together may have: their states, names and events, and 256 for each.
  /// Beyond it, writes that need more fail as `busy`; reads, closing and other writes go on.
  ///
  /// The process needs up to five times as much, and 128 MiB. With nil the limit follows by that
  /// rule from the memory of its control group or machine. At least 1 MiB. Every node has all
  /// sessions, and applies its own limit to its own slots: give all that of the smallest.
  public var sessionMemoryMax: Int?
  /// The limit that a node with these options has.
  package var sessionMemoryInUse: Int {
    let bytes: Int = sessionMemoryMax ?? MemoryBudget.sessions(within: MemoryBudget.process)
    return max(SessionLimits.memoryBytesMin, bytes)
  }
  /// Connections of clients; nil for the listener's default.
  package var clientsMax: Int?
  /// Whether the node takes a `TokenRequest`, also without ``sessionListen``.
  package var servesTokenRequests: Bool = false

  /// How long writes may wait before the principals that fill a queue get `busy`. From 100 ms to a
  /// minute, and the same for all nodes. Nil allows two thirds of their callers' time limit, and a
  /// thirtieth once that wasn't enough.
  ///
  /// A short time also refuses imports. Choose at least five times a write's usual latency.
  public var writeWaitMax: Duration?

  /// Lends this node's sessions only to nodes that are attached to them, and not to those that keep
  /// reading them. Those reads then take a round trip, but writes at other nodes don't wait for a
  /// recall, or for the lease of a reader that has died. It should be the same for all nodes.
  public var lendsOnlyAttached: Bool = false

  /// Limits for each principal, for the cluster's sessions and this node's clients.
  public var principalLimits = PrincipalLimits()

  /// Limits for one principal. Each node applies its own, so they should be the same for all nodes.
  public struct PrincipalLimits: Sendable, Hashable {
    /// Sessions, including those that were closed less than half a minute ago.
    public var sessions = 1 << 20
    /// Bytes of states, names and events.
    public var bytes = 1 << 30
    /// Connections of clients to this node. When all of the node's connections are in use, a new
    /// client takes the place of a connection of the principal that has most of them.
    public var clients = 1 << 17
    /// Writes under way at this node, and as many other requests. Further ones wait.
    public var requests = 1 << 15
    /// Bytes of those requests.
    public var requestBytes = 4 << 20

    public init() {}
  }

  /// Options with these values, which have no defaults.
  public init(name: String, keys: [[UInt8]], data: String) {
    self.name = name
    hiddenKeys = keys
    self.data = data
  }

  /// A node's role in its cluster.
  public enum Role: Sendable, Hashable {
    /// Votes, and has a share of the slots.
    case voter
    /// Has a share of the slots, and never votes.
    case standby
    /// Votes, and has no share: a tie-breaker in a third zone.
    case witness
  }

  /// Whether a node on loopback whose data directory belongs to no cluster founds one.
  public enum Founding: Sendable, Hashable {
    /// It founds one. It must not have ``NodeOptions/seeds`` then.
    case asked
    /// It founds one if it has no ``NodeOptions/seeds``.
    case withoutSeeds
    /// It never founds one.
    case never
  }

  /// How soon a leader counts as lost, and a silent node as dead.
  public enum Timing: String, Sendable, Hashable, CaseIterable {
    /// Elections after 50 ms: one rack, processors to spare.
    case fast
    /// Elections after 150 ms.
    case standard
    /// Elections after 1 s: several sites, or disks that stall.
    case relaxed
  }

  /// The engine that keeps the replicated log.
  public enum LogEngine: String, Sendable, Hashable, CaseIterable {
    /// Aloft's own.
    case aloft

    /// A node doesn't run libraft, whose directories have to be converted.
    @available(
      *, unavailable,
      message: "stop all nodes, run `aloft-node convert-log` for each, and remove this option"
    )
    public static var libraft: LogEngine { .aloft }
  }

  /// Certificates and a key as PEM texts. Both sides of a link present a certificate that one of
  /// the authorities has issued.
  public struct TLS: Sendable {
    /// The node's certificate, followed by the intermediate certificates.
    public var certificate: [UInt8]
    /// The certificate's key.
    public var privateKey: [UInt8] {
      get { hiddenPrivateKey }
      set { hiddenPrivateKey = newValue }
    }
    @Secret private var hiddenPrivateKey: [UInt8]
    /// Certificates of the authorities that issue the nodes' certificates.
    public var authorities: [UInt8]

    /// All three as the bytes of PEM files.
    public init(certificate: [UInt8], privateKey: [UInt8], authorities: [UInt8]) {
      self.certificate = certificate
      hiddenPrivateKey = privateKey
      self.authorities = authorities
    }

    package var inner: TLSOptions {
      TLSOptions(certificate: certificate, privateKey: privateKey, authorities: authorities)
    }
  }
}

// MARK: For the parts of a node

extension NodeOptions {
  /// Checks the texts that the other nodes get.
  package func checkTexts() throws(NodeError) {
    for (option, text) in [("name", name), ("cluster", cluster)]
    where !(1...63).contains(text.utf8.count) {
      throw NodeError("\(option) must have 1 to 63 bytes, not \(text.utf8.count)")
    }
    guard zone.utf8.count <= 64 else {
      throw NodeError("zone must have at most 64 bytes, not \(zone.utf8.count)")
    }
  }

  package func checkWriteWaitMax() throws(NodeError) {
    guard let writeWaitMax, writeWaitMax < .milliseconds(100) || writeWaitMax > .seconds(60) else {
      return
    }
    throw NodeError(
      "the longest wait of writes must be from 100 ms to a minute, not \(writeWaitMax): most "
        + "clusters need none")
  }

  /// The role as members know it: its number is in the log.
  var memberRole: MemberRole {
    switch role {
    case .voter: .voter
    case .standby: .standby
    case .witness: .witness
    }
  }

  var sessionLimits: SessionLimits {
    var limits: SessionLimits = simulation?.sessionLimits ?? SessionLimits()
    limits.memoryBytesMax = sessionMemoryInUse
    limits.writeWaitMaxNs = writeWaitMax.map { UInt64($0 / .milliseconds(1)) * 1_000_000 }
    if lendsOnlyAttached { limits.timedLoanMaxMs = 0 }
    limits.sessionsPerPrincipalMax = principalLimits.sessions
    limits.bytesPerPrincipalMax = principalLimits.bytes
    return limits
  }

  var clientListener: ClientListenerOptions {
    var options = ClientListenerOptions()
    if let clientsMax { options.connectionsMax = clientsMax }
    options.perPrincipalMax = principalLimits.clients
    options.requestsPerPrincipalMax = max(1, principalLimits.requests)
    options.requestBytesPerPrincipalMax = max(1, principalLimits.requestBytes)
    return options
  }
}

extension NodeOptions.Timing {
  private var settings: (heartbeatMilliseconds: UInt32, raft: RaftTiming, core: ClusterOptions) {
    switch self {
    case .fast: (10, .fast, .fast)
    case .standard: (25, .standard, .default)
    case .relaxed: (100, .relaxed, .relaxed)
    }
  }

  var heartbeatMilliseconds: UInt32 { settings.heartbeatMilliseconds }
  var raft: RaftTiming { settings.raft }
  var core: ClusterOptions { settings.core }
}
