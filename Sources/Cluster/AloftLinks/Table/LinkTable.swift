package import AloftEngine
package import AloftMembership
import AloftQueue

/// The links of one node: authenticated connections to other nodes, which are kept up, and shared
/// by streams of messages and calls.
///
/// It belongs to one event loop, the home, where every call must be made; other threads use
/// `EventLoop.executeUnrefused`. Nothing blocks. The client is not retained: it must call `stop`
/// before its end, and until then the loop's timers keep the table.
@safe
package final class LinkTable: TurnEndHandler, @unchecked Sendable {
  // @unchecked: for closures that go to the loop; it is used there only.
  package let loop: EventLoop
  package let options: LinkOptions
  unowned(unsafe) let client: any LinkClient
  /// Handles calls in place of the client. It outlives the links, or is removed before.
  let taker: UnsafeMutablePointer<Unmanaged<CallTaker>?>
  let handler: LinkHandler
  /// At most one is set: the table shares its links with another one, or uses another one's.
  @safe @exclusivity(unchecked) var splitter: LinkSplitter?
  @safe @exclusivity(unchecked) var proxy: LinkProxy?
  /// A random number of each table: after a restart, the same node has another one.
  package let life: UInt64
  package var keys: ClusterKeys
  var tls: ClusterTLSContext?

  // The node's present identity.
  package internal(set) var id: NodeID
  package internal(set) var incarnation: Incarnation
  package internal(set) var epoch: Epoch
  /// 0 while it belongs to no cluster.
  var clusterID: UInt64 = 0
  /// Processes that are known to belong to other clusters, whether their hellos say so or not.
  var foreignLives: Set<UInt64> = []

  /// 256 places: for each number, the peer with the latest known incarnation.
  let byID: UnsafeMutablePointer<UnsafeMutablePointer<PeerState>?>
  let counts: UnsafeMutablePointer<LinkStatistics>
  /// Behind a pointer, like the peers' states.
  let calls: UnsafeMutablePointer<CallTable>
  /// The states of `peers`, for code that must not retain these.
  let byNumber: UnsafeMutablePointer<PeerNumbers>
  var peers: [LinkPeer?] = []
  var byName: [String: LinkPeer] = [:]
  var dials: [UInt32: Dial] = [:]
  var dialsBegun: UInt32 = 0
  /// Numbers the links of all peers: a late answer doesn't reach a caller on a later link.
  var linksBegun: UInt32 = 0
  /// Dialled connections that wait for the answer to their proof, by the peer's name.
  var proving: [String: LinkConnection] = [:]
  /// Accepted connections whose handshake is under way.
  var handshakes = 0
  /// All connections that haven't ended.
  var connections: [ConnectionID: LinkConnection] = [:]
  /// Peers to which something has to be sent when the turn ends.
  var dirty: [LinkPeer] = []
  /// Addresses and reasons that were reported to the client.
  var told: Set<Refusal> = []
  var heartbeatTimer: TimerID?
  /// The milliseconds that may pass between a peer's heartbeats; 0 if all of them are wanted.
  var heartbeatGapMax: UInt16 = 0
  var callTimer: TimerID?
  var listeners: [UInt16] = []
  var isStopped = false

  /// A refusal that is reported once.
  struct Refusal: Hashable {
    var host: String
    var reason: LinkRefusal
    var why: String?
  }

  /// Beyond this number of addresses, refusals are reported again.
  static let toldMax = 1_024

  package init(
    loop: EventLoop, options: LinkOptions, client: any LinkClient
  ) throws(LinkError) {
    try options.check()
    self.loop = loop
    self.options = options
    handler = LinkHandler(connectTimeout: options.connectTimeout)
    unsafe self.client = client
    keys = try ClusterKeys(options.keys)
    tls = if let given = options.tls { try ClusterTLSContext(given) } else { nil }
    id = options.id
    incarnation = options.incarnation
    epoch = options.epoch
    var life: UInt64 = 0
    unsafe withUnsafeMutableBytes(of: &life) { unsafe options.random($0) }
    self.life = life
    unsafe byID = .allocate(capacity: 256)
    unsafe byID.initialize(repeating: nil, count: 256)
    unsafe counts = .allocate(capacity: 1)
    unsafe counts.initialize(to: LinkStatistics())
    unsafe taker = .allocate(capacity: 1)
    unsafe taker.initialize(to: nil)
    unsafe calls = .allocate(capacity: 1)
    unsafe calls.initialize(to: CallTable(options, now: loop.turnTime))
    unsafe byNumber = .allocate(capacity: 1)
    unsafe byNumber.initialize(to: PeerNumbers())
    super.init()
    unsafe handler.table = self
  }

  deinit {
    unsafe handler.table = nil
    unsafe byID.deallocate()
    unsafe counts.deinitialize(count: 1)
    unsafe counts.deallocate()
    unsafe calls.deinitialize(count: 1)
    unsafe calls.deallocate()
    unsafe taker.deallocate()
    unsafe byNumber.deinitialize(count: 1)
    unsafe byNumber.deallocate()
  }

  package override func turnEnds() { flushDirty() }

  package var statistics: LinkStatistics { unsafe counts.pointee }

  /// Peers with a link, and those that are remembered from one.
  package var knownPeers: [LinkPeer] { peers.compactMap { $0 } }

  /// Peers with a link.
  package var linkedPeers: [LinkPeer] { knownPeers.filter(\.isUp) }

  /// The peer with a link that is found at this address, whichever side has dialled: a peer that
  /// dialled us has connected from another address than it listens at, and our own dial has shown
  /// which node is there.
  package func linkedPeer(at address: SocketAddress) -> LinkPeer? {
    if let peer = linkedPeers.first(where: { $0.address == address }) { return peer }
    let dial = dials.values.first { $0.address == address }
    guard let name = dial?.peerName, let peer = byName[name], peer.isUp else { return nil }
    return peer
  }

  /// The peer with this number, linked or not.
  package func peer(_ id: NodeID) -> LinkPeer? {
    unsafe byID[Int(id.rawValue)]?.pointee.peer?.takeUnretainedValue()
  }

  /// The peer with this name, linked or not.
  package func peer(named name: String) -> LinkPeer? { byName[name] }

  /// Cryptographically secure random bytes.
  func randomBytes(_ count: Int) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    unsafe bytes.withUnsafeMutableBytes { unsafe options.random($0) }
    return bytes
  }

  /// A random word, for back-off.
  func randomWord() -> UInt64 {
    var word: UInt64 = 0
    unsafe withUnsafeMutableBytes(of: &word) { unsafe options.random($0) }
    return word
  }

  // MARK: Keys and identity

  /// Replaces the keys for handshakes from now on. Links that are up stay up.
  package func setKeys(_ keys: [[UInt8]]) throws(LinkError) { self.keys = try ClusterKeys(keys) }

  /// Replaces the certificates for connections from now on. Links that are up stay up.
  package func setTLS(_ options: TLSOptions) throws(LinkError) {
    tls = try ClusterTLSContext(options)
  }

  /// Sets the node's present identity: sends it to linked peers at once, and to others in the
  /// handshake.
  package func setIdentity(id: NodeID, incarnation: Incarnation) {
    self.id = id
    self.incarnation = incarnation
    for peer in linkedPeers { unsafe sendIdentity(peer.state) }
  }

  /// Ahead of all later messages, which the peer would otherwise take for a former incarnation's.
  func sendIdentity(_ state: UnsafeMutablePointer<PeerState>) {
    let header = RecordHeader(.identity, kind: id.rawValue, word: incarnation.rawValue)
    unsafe writeControl(state, header, orElse: { $0.owesIdentity = true })
  }

  /// Sets the node's epoch. The receivers assign it to all messages that are sent from now on.
  package func setEpoch(_ epoch: Epoch) {
    guard epoch != self.epoch else { return }
    self.epoch = epoch
    for peer in linkedPeers {
      // Earlier messages belong to the previous epoch, so this record is sent in order with them.
      unsafe writeControl(
        peer.state, RecordHeader(.epoch, word: epoch.rawValue), orElse: { $0.owesEpoch = true })
    }
  }

  // MARK: The end

  /// Sends a goodbye to all peers and closes everything. The client gets `linkDown` for each.
  package func stop() {
    guard !isStopped else { return }
    isStopped = true
    for index in listeners { loop.acceptor.close(index) }
    for dial in dials.values { forgetTimer(dial) }
    dials = [:]
    if let heartbeatTimer { loop.timers.cancel(heartbeatTimer) }
    heartbeatTimer = nil
    for connection in Array(connections.values) { end(connection, .stopped) }
    failOwnCalls()
    stopCallTimer()
  }

  /// It was stopped, and the last of its sockets is closed.
  package var hasEnded: Bool { isStopped && connections.isEmpty }

  /// Sends a goodbye to a peer and closes the link. Unless it should be dialled again, dials that
  /// led to it end, too.
  package func close(_ peer: LinkPeer, code: UInt8 = 0, redial: Bool = false) {
    if !redial {
      for (number, dial) in dials where dial.peerName == peer.name { forgetDial(number) }
    }
    guard let carrier = unsafe peer.state.pointee.carrier?.takeUnretainedValue() else { return }
    end(carrier, .local(code))
  }

  /// Forgets the counts and messages that were kept for a peer without a link: its node has left
  /// for good.
  package func forget(_ peer: LinkPeer) {
    guard !peer.isUp, byName[peer.name] === peer else { return }
    splitter?.forgot(peer)
    discard(peer)
  }

  /// A peer's process is over: messages that it hasn't received are undelivered.
  func discard(_ peer: LinkPeer) {
    let state = unsafe peer.state
    byName[peer.name] = nil
    peers[Int(unsafe state.pointee.number)] = nil
    unsafe byNumber.pointee.set(state.pointee.number, nil)
    if unsafe byID[Int(peer.id.rawValue)] == state { unsafe byID[Int(peer.id.rawValue)] = nil }
    giveUpMessages(for: peer)
    // Senders that wait for room find out that there won't be any.
    for stream in unsafe state.pointee.awaited where LinkStream.isAcknowledged(stream) {
      unsafe client.writable(peer, stream: stream)
    }
  }

  /// Reports the acknowledged messages that are kept for a peer as undelivered.
  package func giveUpMessages(for peer: LinkPeer) {
    var undelivered: [UInt16: Int] = peer.parked.removeAll()
    unsafe peer.state.pointee.out.forEach { number, stream in
      guard LinkStream.isAcknowledged(number), unsafe !stream.pointee.isClear else { return }
      undelivered[number, default: 0] += unsafe stream.pointee.removeAll()
    }
    for (stream, messages) in undelivered.sorted(by: <) {
      unsafe client.undelivered(peer, stream: stream, messages: messages)
    }
  }
}
