import AloftClientCore
import AloftEngine
import AloftLinks
import AloftSession
import Synchronization

/// The part of a listener for clients on one loop of the program. It accepts connections
/// there, encrypts, decrypts, and answers reads from the cache. Other bytes go to the home loop,
/// and frames come from there, in order.
@safe
final class SiblingListener: ConnectionHandler, @unchecked Sendable {
  // @unchecked: everything that changes is used on the loop only. The home loop calls the functions
  // for it, which send jobs.
  private let loop: EventLoop
  private let gate: ClientGate
  private let lane: LoopLane
  private let home: ClientSockets.Home
  /// Nil until a client is authenticated.
  private var relay: SessionRelay?
  /// The number of requests that were answered here.
  let cachedReads = Atomic<UInt64>(0)
  private var tls: ClusterTLSContext?
  private var connections: [ConnectionID: Connection] = [:]
  private lazy var handshakes = unsafe HandshakeTurns(
    loop, isServing: { [gate] in gate.isServing }
  ) { [unowned self] in
    if let connection = connections[$0], !connection.isOver { unsafe take($1, from: connection) }
  }
  private var isStopped = false

  /// Maximum number of a connection's bytes that the home loop hasn't processed. With more, nothing
  /// is read from the client.
  static let unprocessedMax = 128 << 10
  /// With this many bytes of answers unsent, further reads go to the home loop.
  private static let answerBytesMax = 64 << 10

  private final class Connection {
    let channel: ClientChannel
    /// Nil until the home loop has authenticated the client.
    var grant: ClientGrant?
    var frames = FrameFilter()
    var unprocessed = 0
    /// The home loop wants no more for now.
    var isPaused = false
    /// The home loop has asked for a report, which has to wait until the client reads.
    var owesReport = false
    var isOver = false

    init(_ channel: ClientChannel) { self.channel = channel }
  }

  init(
    _ lane: LoopLane, _ gate: ClientGate, _ home: ClientSockets.Home,
    _ settings: ConnectionSettings, _ tls: ClusterTLSContext?
  ) {
    (loop, self.lane, self.gate, self.home, self.tls) = (lane.toHome.source, lane, gate, home, tls)
    super.init(settings: settings)
    isInternal = true
  }

  // MARK: For other loops

  /// Replaces the certificates for new connections; nil for plain text.
  func setTLS(_ tls: sending ClusterTLSContext?) {
    loop.executeUnrefused { self.tls = tls }
  }

  /// Begins to listen on a port on which the program loop listens. If that isn't possible, the
  /// other loops get all connections.
  func listen(on address: SocketAddress, listener: UInt16, backlog: Int32) {
    let request = ListenRequest(
      index: listener, address: address, backlog: backlog, first: false, handOver: false)
    loop.executeUnrefused { [self] in _ = try? loop.acceptor.listen(request, handler: self) }
  }

  /// Accepts no more connections. Those that are open are closed by `close`.
  func stop(_ listener: UInt16) {
    EventLoop.withLoop(numbered: loop.number) { [self] loop in
      isStopped = true
      loop.acceptor.close(listener, of: self)
    }
  }

  func admit(_ id: ConnectionID, _ grant: ClientGrant) {
    let relay: SessionRelay? = home.listener?.sessions?.relay
    onConnection(id) { [self] in ($0.grant, self.relay) = (grant, relay) }
  }

  func send(_ frame: [UInt8], to id: ConnectionID) {
    onConnection(id) { $0.channel.send(frame) }
  }

  /// Asks for `ClientListener.reported`, once everything that was sent before is queued.
  func report(_ id: ConnectionID) {
    onConnection(id) { [self] connection in
      connection.owesReport = true
      reportIfOwed(connection)
    }
  }

  /// The home loop has processed bytes of the client.
  func processed(_ bytes: Int, of id: ConnectionID) {
    onConnection(id) { [self] connection in
      connection.unprocessed -= bytes
      readIfPossible(connection)
    }
  }

  func setPaused(_ id: ConnectionID, _ isPaused: Bool) {
    onConnection(id) { [self] connection in
      connection.isPaused = isPaused
      readIfPossible(connection)
    }
  }

  /// Sends what is queued, then closes.
  func close(_ id: ConnectionID) {
    onConnection(id) { [loop] connection in
      connection.isOver = true
      loop.connections.close(id)
    }
  }

  private func onConnection(
    _ id: ConnectionID, _ body: @escaping @Sendable (Connection) -> Void
  ) {
    lane.fromHome.execute { [self] in
      if let connection = connections[id] { body(connection) }
    }
  }

  // MARK: On the loop

  private func atHome(_ body: @escaping @Sendable (ClientListener) -> Void) {
    lane.toHome.execute { [home] in home.listener.map(body) }
  }

  private func readIfPossible(_ connection: Connection) {
    if connection.isPaused || connection.unprocessed >= Self.unprocessedMax {
      loop.reader.pause(connection.channel.id)
    } else {
      loop.reader.resume(connection.channel.id)
    }
  }

  private func reportIfOwed(_ connection: Connection) {
    guard connection.owesReport, !connection.channel.isBlocked else { return }
    connection.owesReport = false
    let id = connection.channel.id
    let queued = loop.writer.queuedBytes(id)
    atHome { $0.reported(queued, by: id) }
  }

  override func opened(_ id: ConnectionID) {
    guard !isStopped else { return loop.connections.reset(id) }
    let accepted = gate.accept(id, on: loop, tls) { reason, address in
      atHome { $0.count(reason, address) }
    }
    guard let channel = accepted else { return }
    connections[id] = Connection(channel)
    let address = loop.connections.address(of: id, peer: true)
    lane.toHome.execute { [self] in
      guard let listener: ClientListener = home.listener else { return close(id) }
      listener.accepted(id, address, by: self)
    }
    var binding: [UInt8]?
    let problem = channel.begin { binding = $0 }
    pass(id, [], binding, problem)
  }

  override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    guard let connection = connections[id], !connection.isOver else { return }
    if connection.channel.isShakingHands { return unsafe handshakes.take(bytes, from: id) }
    unsafe take(bytes, from: connection)
  }

  private func take(_ bytes: UnsafeRawBufferPointer, from connection: Connection) {
    var binding: [UInt8]?
    var plain: [UInt8] = []
    var answers: [UInt8] = []
    // The home loop holds up a client that doesn't read its answers.
    let hasRoom: Bool = connection.channel.hasQueuedLess(than: Self.answerBytesMax)
    let grant: ClientGrant? = hasRoom && !connection.isPaused ? connection.grant : nil
    let problem = unsafe connection.channel.received(bytes) {
      binding = $0
    } _: {
      unsafe connection.frames.filter($0, into: &plain) { frame in
        guard answers.count < Self.answerBytesMax, let grant,
          let answer: [UInt8] = unsafe relay?.answer(frame, of: grant)
        else { return false }
        answers += answer
        cachedReads.add(1, ordering: .relaxed)
        return true
      }
      return true
    }
    if !answers.isEmpty { connection.channel.send(answers) }
    // What follows can't be decrypted. The home loop closes the connection.
    if problem != nil { connection.isOver = true }
    connection.unprocessed += plain.count
    if connection.unprocessed >= Self.unprocessedMax { readIfPossible(connection) }
    pass(connection.channel.id, plain, binding, problem)
  }

  private func pass(
    _ id: ConnectionID, _ plain: [UInt8], _ binding: [UInt8]?, _ problem: ClientRefusal?
  ) {
    if plain.isEmpty, binding == nil, problem == nil { return }
    atHome { $0.received(plain, binding, problem, from: id) }
  }

  override func writable(_ id: ConnectionID) {
    guard let connection = connections[id] else { return }
    connection.channel.writable()
    reportIfOwed(connection)
  }

  override func ended(_ id: ConnectionID) { loop.connections.close(id) }

  override func draining(_ id: ConnectionID) { atHome { $0.draining(id) } }

  override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    handshakes.forget(id)
    if connections.removeValue(forKey: id) != nil { atHome { $0.closed(id, reason) } }
  }
}
