import AloftAtomics
package import AloftEngine
import AloftLinks
import AloftMembership
import AloftSystem

/// A client's connection to a node, from the attempt on.
@safe
package final class ClientConnection: ConnectionHandler, @unchecked Sendable {
  // @unchecked: used on the client's loop alone.
  private weak var client: SessionClientCore?
  let address: SocketAddress
  private let loop: EventLoop
  @Secret private var token: ClientToken
  private let connectMs: UInt32
  private var id: ConnectionID?
  private var channel: ClientChannel?
  private let parser = FrameParser(lengthMax: ClientConnection.greetingFrameMax)
  private var binding: [UInt8] = []
  private let nonce = ClientToken.nonce()
  private var timer: TimerID?
  private(set) var isUp = false
  private var isOver = false
  /// When the last bytes arrived, even if they were a part of a frame.
  private(set) var heardAt: UInt64 = 0
  /// A ping has to be answered.
  private var isPinged = false
  private(set) var pingedAt: UInt64 = 0
  /// From the welcome on.
  private(set) var watch: NodeWatch?
  /// Reported in pings that the node may not have read.
  private(set) var refusalsUnconfirmed: UInt64 = 0
  private var isOutputLimited: Bool = false
  /// They end with the connection, because the next one may lead to a cluster that was made anew.
  var namedIDs = NamedIDs()
  /// The node's limit for the wait of writes; nil if it has none.
  private(set) var writeWaitMaxNs: UInt64?

  private static let greetingFrameMax = 512

  init(_ client: SessionClientCore, _ address: SocketAddress, connectMs: UInt32) {
    self.client = client
    self.address = address
    loop = client.loop
    token = client.options.token
    self.connectMs = connectMs
    var settings = ConnectionSettings()
    settings.connectTimeout = connectMs
    // Everything that arrives has to be read, otherwise no request would be answered.
    settings.queuedMax = 4 << 20
    settings.highWater = .max
    settings.lowWater = 1 << 20
    super.init(settings: settings)
  }

  /// The node drops an unfinished request by itself, and a reset could destroy finished ones.
  package override var isOutputComplete: Bool { true }

  /// Starts to connect. Returns a problem if that isn't possible.
  func begin() -> String? {
    do throws(AloftError) {
      id = try loop.connections.connect(to: address, handler: self)
    } catch {
      return error.description
    }
    timer = loop.timers.start(
      afterMilliseconds: UInt64(connectMs)
    ) { [weak self] in
      guard let self, !isUp else { return }
      timer = nil
      lost(.timedOut)
    }
    return nil
  }

  func send(_ frame: [UInt8]) {
    guard let channel, !isOver else { return }
    if !channel.send(frame) { lost(nil) }
  }

  /// Frames have to wait: `SessionClientCore.pump` is called when there is room.
  var isBlocked: Bool { channel?.isBlocked ?? false }

  // MARK: Silence

  func heard(_ now: UInt64) { heardAt = now }

  /// Since when a ping has been waiting, and nothing has arrived; nil if none waits.
  var unansweredSince: UInt64? { isPinged ? max(heardAt, pingedAt) : nil }

  /// Sends one ping at a time, so that nothing piles up for a node that doesn't read.
  func ping() { if !isPinged { report() } }

  /// A ping's number is the count of requests that the client has refused since the last one.
  func report() {
    guard let client else { return }
    isPinged = true
    pingedAt = loop.machine.now()
    var frame = ByteWriter(.ping)
    let count = UInt32(clamping: exchange(&client.refusalsUnreported, with: 0))
    refusalsUnconfirmed += UInt64(count)
    frame.put(count)
    send(frame.finish())
  }

  func ponged(_ number: UInt32) {
    refusalsUnconfirmed = refusalsUnconfirmed.saturatingMinus(UInt64(number))
    isPinged = false
    if isOutputLimited { limitOutput(milliseconds: 0) }
  }

  /// A node's events may go on arriving while nothing reaches it. Only the system can tell that
  /// from a pong behind many events, so it watches the output while a ping is overdue. A node that
  /// holds requests back sends pongs by itself. The time allows for the slowest line of `isSilent`.
  func watchOutput(for limit: UInt32, bytes: Int) {
    if isPinged { limitOutput(milliseconds: Int(limit) + bytes / 16) }
  }

  private func limitOutput(milliseconds: Int) {
    guard let id, !isOver else { return }
    isOutputLimited = milliseconds > 0
    loop.driver.setOption(.outputTimeout(milliseconds: milliseconds), of: id.slot)
  }

  /// Whether the node has sent nothing for the time limit, although it was asked to. If a slow line
  /// is still busy with requests, the node hasn't received the ping yet: `bytes` is the size of the
  /// unanswered requests.
  ///
  /// A line is expected to carry at least 256 bytes a millisecond; or 16, as long as the system
  /// sees that the other side receives some.
  func isSilent(_ now: UInt64, for limit: UInt32, bytes: Int) -> Bool {
    let silence = Int(now.saturatingMinus(heardAt) / 1_000_000)
    if silence <= Int(limit) + bytes / 256 { return false }
    guard silence <= Int(limit) + bytes / 16, let id,
      let since = loop.driver.sinceTaken(by: id.slot)
    else { return true }
    return since > limit
  }

  // MARK: Ends

  /// Closes the connection, without notifying the client.
  func close() {
    if let id = end() { loop.connections.close(id) }
  }

  /// Closes the connection to a silent node. Requests that it hasn't received yet are dropped,
  /// because other nodes will be asked.
  func abandon() {
    if let id = end() { loop.connections.reset(id) }
  }

  private func end() -> ConnectionID? {
    if isOver { return nil }
    isOver = true
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    watch?.stop()
    return id
  }

  private func lost(_ reason: ClientRefusal?, _ problem: String? = nil) {
    if isOver { return }
    close()
    client?.disconnected(self, reason, sentence(reason) ?? problem ?? usualProblem)
  }

  private func sentence(_ reason: ClientRefusal?) -> String? {
    guard reason == .encryption, let why = channel?.problem else { return reason?.sentence }
    return "no encrypted connection could be made: \(why)"
  }

  /// A node that expects an encrypted connection ends one in plain text without an answer.
  private var usualProblem: String {
    isUp || channel == nil || client?.tls != nil
      ? "the connection was lost"
      : "the node ended the connection without an answer: if it has a certificate, give the client "
        + "the authorities' certificates"
  }

  // MARK: Events

  package override func opened(_ id: ConnectionID) {
    guard let client, !isOver else { return loop.connections.reset(id) }
    let session = client.tls?.context.makeSession(isServer: false)
    if client.tls != nil, session == nil { return lost(.encryption) }
    let channel = ClientChannel(loop, id, session: session)
    self.channel = channel
    if let problem = channel.begin({ hello($0) }) { lost(problem) }
  }

  package override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    guard let channel, !isOver else { return }
    heardAt = loop.machine.now()
    let problem = unsafe channel.received(bytes, ready: { hello($0) }) { plain in
      unsafe parser.take(plain) { frame in
        if let problem = unsafe take(frame) { lost(problem) }
        return isOver ? .over : .taken
      }
    }
    if let problem { lost(problem) }
  }

  package override func writable(_ id: ConnectionID) {
    guard let channel, !isOver else { return }
    channel.writable()
    if !channel.isBlocked { client?.pump() }
  }

  package override func ended(_ id: ConnectionID) { lost(nil) }

  package override func draining(_ id: ConnectionID) { client?.close() }

  package override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    if isOver { return }
    self.id = nil
    switch reason {
    case .system(let errno): lost(nil, describeErrno(errno))
    case .connectTimeout: lost(.timedOut)
    default: lost(nil)
    }
  }

  // MARK: Greeting

  private func hello(_ binding: [UInt8]) {
    self.binding = binding
    var frame = ByteWriter(.hello)
    frame.put(ClientFrameKind.magic)
    frame.put(token.sentTag)
    frame.put(token.expiry)
    frame.put(raw: nonce)
    frame.put(UInt8(token.principal.utf8.count))
    frame.put(raw: Array(token.principal.utf8))
    send(frame.finish())
  }

  private func take(_ frame: UnsafeRawBufferPointer) -> ClientRefusal? {
    guard let kind = unsafe frame.first.flatMap(ClientFrameKind.init) else { return .malformed }
    var reader = unsafe ByteReader(UnsafeRawBufferPointer(rebasing: frame.dropFirst()))
    if isUp {
      if kind == .goodbye { return (try? reader.byte()).flatMap(ClientRefusal.init) ?? .malformed }
      return client?.received(kind, &reader) == false ? .malformed : nil
    }
    switch kind {
    case .challenge: return challenge(&reader)
    case .welcome: return welcome(&reader)
    case .refused: return (try? reader.byte()).flatMap(ClientRefusal.init) ?? .malformed
    default: return .malformed
    }
  }

  private func challenge(_ reader: inout ByteReader) -> ClientRefusal? {
    guard let node = try? reader.array(ClientToken.nonceBytes),
      let shown = try? reader.array(ClusterKeys.proofBytes), reader.remaining == 0
    else { return .malformed }
    func proof(_ side: ClientToken.Side) -> [UInt8] {
      ClientToken.proof(of: side, token.secret, binding: binding, client: nonce, node: node)
    }
    guard ClientToken.isEqual(shown, proof(.node)) else { return .badToken }
    var frame = ByteWriter(.proof)
    frame.put(raw: proof(.client))
    send(frame.finish())
    return nil
  }

  private func welcome(_ reader: inout ByteReader) -> ClientRefusal? {
    guard let node: UInt8 = try? reader.number(), let frameMax: UInt32 = try? reader.number(),
      let index: UInt64 = try? reader.number()
    else { return .malformed }
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    isUp = true
    parser.lengthMax = Int(frameMax)
    writeWaitMaxNs = (try? reader.number() as UInt32).map { UInt64($0) * 1_000_000 }
    watch = client.map { NodeWatch(of: NodeID(rawValue: node), for: $0) }
    client?.connected(self, node: node, appliedIndex: index)
    return nil
  }
}
