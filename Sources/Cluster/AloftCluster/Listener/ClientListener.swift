import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
package import AloftSession
import AloftSystem
import Synchronization

/// Limits for the clients of a node.
package struct ClientListenerOptions: Hashable, Sendable {
  /// Authenticated connections; and connections that aren't authenticated yet, at a time.
  package var connectionsMax = 1 << 17
  package var greetingsMax = 1_024
  /// Maximum number of a principal's connections.
  package var perPrincipalMax = 1 << 17
  /// Maximum number of unanswered requests of one connection and of a ``PrincipalQueue``, and the
  /// latter's bytes. Further ones wait. Half of what a node accepts, and of what an owner may have
  /// waiting for the log.
  package var requestsMax = 1_024
  package var requestsPerPrincipalMax = 1 << 15
  package var requestBytesPerPrincipalMax = 4 << 20
  /// Maximum number of bytes of expected answers, estimated by earlier ones, that a connection
  /// hasn't been sent yet. Beyond it, its next requests wait.
  package var answerBytesMax = 4 << 20
  /// Maximum number of sessions to which one connection is attached.
  package var subscriptionsMax = 4_096
  /// Milliseconds for a client to authenticate.
  package var greetingMs: UInt32 = 5_000
  /// Bytes of a frame: a state of 1 MiB, and its overhead.
  package var frameMax = 2 << 20
  /// Milliseconds without any message from a client. It sends one about once a second.
  package var idleMs: UInt32 = 60_000
  /// How long a node that may not accept requests keeps its clients while it is connected to the
  /// others, which may be about to elect a leader. Then, or as soon as it is cut off, clients are
  /// told to use other nodes.
  package var waitMs: UInt64 = 1_000

  package init() {}
}

/// The listener for clients of sessions: each node has one, and answers requests for any session.
///
/// Used on the node's home loop only, where the sessions are. The program's loops serve the
/// connections: see `ClientSockets`.
@safe
package final class ClientListener: @unchecked Sendable {
  // @unchecked: used on the home loop only.
  let loop: EventLoop
  let options: ClientListenerOptions
  /// Nil once the node has stopped.
  private(set) weak var node: ClusterNode?
  package internal(set) var statistics = ClientListenerStatistics()
  let gate: ClientGate
  private let sockets: ClientSockets
  var connections: [ConnectionID: ListenerConnection] = [:]
  /// Authenticated connections, in no order.
  var members: [ListenerConnection] = []
  var shares: [Principal: PrincipalShare] = [:]
  /// Connections whose requests wait, and those of them that are about to continue.
  var held: [ConnectionID: ListenerConnection] = [:]
  var ready: [ListenerConnection] = []
  var assuredAt: UInt64 = 0
  /// Of all connections' ``ParkedWrites``.
  var parkedBytes: Int = 0
  /// Kinds of refusals that were reported.
  private var told: Set<ClientRefusal> = []
  /// The cluster's keys when they were last read, and the tag of each.
  @Secret private var keys: [[UInt8]] = []
  private(set) var keyTags: [UInt32] = []
  /// What this node knew at its last two ticks. A request that was just read from a connection may
  /// have been sent long ago, if this process was stopped, but not before the earlier of them.
  private(set) var ticks: (earlier: (at: UInt64, index: UInt64), last: (at: UInt64, index: UInt64))
  private var acceptedUntil: UInt64 = 0
  private var living: (epoch: Epoch, members: LivingMembers)?
  private(set) var isStopped = false

  static let greetingFrameMax = 512
  /// No client leaves a silent node sooner: see `ClientOptions.silenceMs`.
  static let clientStaysNs: UInt64 = 200_000_000

  init(_ node: ClusterNode, _ sockets: ClientSockets) {
    (self.node, self.sockets, gate) = (node, sockets, sockets.gate)
    (options, loop) = (node.options.clientListener, node.loop)
    let now: UInt64 = loop.machine.now()
    ticks = ((now, 0), (now, 0))
    sockets.home.listener = self
    acceptedUntil = now + options.waitMs * 1_000_000
    keys = node.links.keys.keys
    keyTags = keys.map { ClientToken.tag(of: $0) }
  }

  var sessions: ClusterSessions? { isStopped ? nil : node?.sessions }

  /// With the requests that the program's loops have answered.
  package func currentStatistics() -> ClientListenerStatistics {
    for sibling in sockets.listeners {
      let reads: UInt64 = sibling.cachedReads.exchange(0, ordering: .relaxed)
      statistics.cachedReads += reads
      statistics.requests += reads
    }
    return statistics
  }

  func stop() {
    guard !isStopped else { return }
    isStopped = true
    for connection in members + connections.values { leave(connection, .notReady) }
  }

  // MARK: Connections

  /// A client has connected, and has a limited time to authenticate.
  func enter(_ channel: ListenerChannel) -> ListenerConnection {
    statistics.accepted += 1
    let connection = ListenerConnection(channel)
    if let id: ConnectionID = channel.id { connections[id] = connection }
    connection.timer = loop.timers.start(
      afterMilliseconds: UInt64(options.greetingMs)
    ) { [weak self, weak connection] in
      guard let self, let connection, !connection.isUp else { return }
      connection.timer = nil
      refuse(connection, .timedOut)
    }
    return connection
  }

  /// Handles plain bytes; returns false if they aren't well-formed.
  func take(_ bytes: UnsafeRawBufferPointer, of connection: ListenerConnection) -> Bool {
    // On a slow loop, a ping may wait behind requests until the client takes the node for dead.
    if bytes.count >= 1 << 10, connection.isUp, node?.core.forecast.needMs != 0 {
      assure(connection)
    }
    return unsafe connection.parser.take(bytes) { unsafe show(connection, $0) }
  }

  /// Handles a frame that has just arrived, or had to wait.
  func show(
    _ connection: ListenerConnection, _ frame: UnsafeRawBufferPointer
  ) -> FrameParser.Step {
    let queue: PrincipalQueue? = unsafe connection.share?.queue(for: frame)
    if let queue, let step = unsafe holdOrRefuse(connection, frame, in: queue) { return step }
    let arrival = RequestArrival(queue: queue, wait: connection.pause)
    unsafe take(frame, of: connection, arrival)
    return connection.isOver ? .over : .taken
  }

  /// Handles a frame whose turn it is.
  func take(
    _ frame: UnsafeRawBufferPointer, of connection: ListenerConnection, _ arrival: RequestArrival
  ) {
    guard let kind = unsafe frame.first.flatMap(ClientFrameKind.init) else {
      return refuse(connection, .malformed)
    }
    var reader = unsafe ByteReader(UnsafeRawBufferPointer(rebasing: frame.dropFirst()))
    let problem: ClientRefusal? =
      connection.isUp
      ? request(connection, kind, &reader, arrival) : greeting(connection, kind, &reader)
    if let problem { refuse(connection, problem) }
  }

  /// The client has read some of what was sent to it.
  func hasMoreRoom(_ connection: ListenerConnection) {
    if !connection.channel.isBlocked, connection.waits == .forItself { goOnSoon(connection) }
  }

  func draining(_ id: ConnectionID) {
    if let connection = connections[id] { leave(connection, .notReady) }
  }

  func closed(_ id: ConnectionID, _ reason: CloseReason) {
    guard let connection = connections.removeValue(forKey: id) else { return }
    if case .writeStalled = reason { count(.overrun) }
    end(connection)
  }

  // MARK: Ends

  /// Counts a refusal, and reports the first one with this reason.
  func count(_ reason: ClientRefusal, _ address: SocketAddress? = nil) {
    statistics.refused["\(reason)", default: 0] += 1
    if reason == .tooMany {
      loop.limits.report("session clients", "a client was rejected: \(reason.sentence)")
    }
    guard told.insert(reason).inserted else { return }
    let place = address.map { "\($0)" } ?? "an unknown address"
    node?.report(.clientRefused(address: place, reason))
  }

  /// Sends the reason, counts it, and closes the connection.
  func refuse(_ connection: ListenerConnection, _ reason: ClientRefusal) {
    guard !connection.isOver else { return }
    // The address is only read if it will be reported.
    count(reason, told.contains(reason) ? nil : connection.channel.address)
    leave(connection, reason)
  }

  /// Sends the reason, and closes the connection.
  func leave(_ connection: ListenerConnection, _ reason: ClientRefusal) {
    guard !connection.isOver else { return }
    var frame = ByteWriter(connection.isUp ? .goodbye : .refused)
    frame.put(reason.rawValue)
    if reason != .encryption { connection.channel.send(frame.finish()) }
    end(connection)
    connection.channel.close()
  }

  /// The connection isn't needed any more.
  func end(_ connection: ListenerConnection) {
    guard !connection.isOver else { return }
    connection.isOver = true
    if let timer = connection.timer { loop.timers.cancel(timer) }
    connection.timer = nil
    if connection.isUp { leaveShare(connection) } else { gate.leave() }
    for follower in exchange(&connection.subscriptions, with: [:]).values {
      node?.sessions.followers.unsubscribe(follower)
    }
  }

  // MARK: Time

  /// Called at each tick of the node.
  func tick() {
    guard let node, !isStopped else { return }
    let now = loop.machine.now()
    ticks = (ticks.last, (now, node.sessions.owner.knownIndex))
    if node.core.isAccepting {
      acceptedUntil = now + options.waitMs * 1_000_000
      gate.served(at: now)
    } else if node.core.isCutOff {
      acceptedUntil = 0
    }
    if !isAccepting { for connection in members { leave(connection, .notReady) } }
    checkKeys(node)
    assure(now)
  }

  /// Ends the connections whose token was made with a key that was removed: a token for another key
  /// is another token.
  private func checkKeys(_ node: ClusterNode) {
    if node.links.keys.keys == keys { return }
    keys = node.links.keys.keys
    keyTags = keys.map { ClientToken.tag(of: $0) }
    for connection in Array(connections.values) where !connection.isOver {
      if let greeting = connection.greeting, !keyTags.contains(greeting.keyTag) {
        refuse(connection, .badToken)
      }
    }
  }

  /// The key with this tag, if it is one of the cluster's.
  func key(tag: UInt32) -> [UInt8]? {
    if let node { checkKeys(node) }
    return keyTags.firstIndex(of: tag).map { keys[$0] }
  }

  /// For pongs, so that the clients of a silent node can learn here that it is down.
  func livingMembers() -> LivingMembers? {
    guard let node, !node.sessions.owner.store.has(.membersUntold) else { return nil }
    let epoch: Epoch = node.core.state.epoch
    if living?.epoch != epoch { living = (epoch, LivingMembers(node.core.state.living.map(\.id))) }
    return living?.members
  }

  /// Whether this node may answer requests, or could a moment ago.
  var isAccepting: Bool { loop.machine.now() < acceptedUntil }
}
