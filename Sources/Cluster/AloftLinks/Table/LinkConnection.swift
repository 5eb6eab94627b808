import AloftEngine
import AloftQueue

/// One socket of a table: it performs the handshake, and then carries a link's records or its
/// heartbeats.
@safe
final class LinkConnection {
  enum Phase { case connecting, encrypting, handshaking, up, over }

  let id: ConnectionID
  let role: Hello.Role
  var channel: Hello.Channel
  let address: SocketAddress?
  /// The dial to which it belongs; 0 for an accepted connection, or one for heartbeats.
  let dial: UInt32
  var phase = Phase.connecting
  var handshake: Handshake?
  var session: ClusterTLSSession?
  var timer: TimerID?
  var peer: LinkPeer?
  /// The reason why this side has decided to end it.
  var end: LinkEnd?
  /// A hello has arrived and was answered with a proof: the peer's answer decides.
  var hasProved = false
  /// When the last heartbeat was sent; nil if the next one must not be skipped.
  var heartbeatSentAt: UInt64?
  /// The milliseconds between heartbeats that the peer accepts; 0 if it wants every one.
  var heartbeatGapMax: UInt16 = 0
  /// Heartbeats that were due here since the last one arrived on this connection.
  var silentHeartbeats: UInt32 = 0
  /// Parses records once the link is up. Behind a pointer, because handlers may end the connection
  /// while a record is being reported.
  let parser: UnsafeMutablePointer<RecordParser>

  init(
    _ id: ConnectionID, role: Hello.Role, channel: Hello.Channel, address: SocketAddress?,
    dial: UInt32, lengthMax: UInt32
  ) {
    self.id = id
    self.role = role
    self.channel = channel
    self.address = address
    self.dial = dial
    unsafe parser = .allocate(capacity: 1)
    unsafe parser.initialize(to: RecordParser(lengthMax: lengthMax))
  }

  deinit {
    unsafe parser.deinitialize(count: 1)
    unsafe parser.deallocate()
  }

  /// Whether its handshake is under way.
  var isPending: Bool { phase != .up && phase != .over }
}

/// Passes a connection's events to its table.
final class LinkHandler: ConnectionHandler, @unchecked Sendable {
  // @unchecked: set before the first event, and used on the table's loop only.
  //
  // Nil when the table has ended. Not `weak`: weak references make every retain of their object
  // slower.
  unowned(unsafe) var table: LinkTable?

  /// Maximum number of bytes in the connection's output queue. Small, because streams take turns
  /// before it, not in it.
  static let queuedMax: UInt32 = 512 << 10

  init(connectTimeout: UInt32) {
    var settings = ConnectionSettings()
    settings.queuedMax = Self.queuedMax
    settings.lowWater = Self.queuedMax / 4
    // A link always reads: two sides that waited for each other to read would wait for ever. Credit
    // limits what arrives.
    settings.highWater = .max
    settings.connectTimeout = connectTimeout
    // The failure detector decides about silence, not the connection.
    settings.stallTimeout = 0
    super.init(settings: settings)
    isInternal = true
  }

  override func opened(_ id: ConnectionID) { unsafe table?.opened(id) }
  override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    guard let table = unsafe table else { return }
    unsafe table.receivedBytes(id, bytes)
  }
  override func ended(_ id: ConnectionID) { unsafe table?.peerEnded(id) }
  override func writable(_ id: ConnectionID) { unsafe table?.connectionWritable(id) }
  override func draining(_ id: ConnectionID) {}
  override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    unsafe table?.closed(id, reason)
  }
}
