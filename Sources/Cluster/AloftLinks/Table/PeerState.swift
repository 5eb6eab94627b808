import AloftEngine
public import AloftMembership
import AloftQueue

/// Peers' states by their numbers in the table.
@safe
struct PeerNumbers: ~Copyable {
  private var places: UnsafeMutablePointer<UnsafeMutablePointer<PeerState>?>
  private var capacity = 16

  init() {
    unsafe places = .allocate(capacity: 16)
    unsafe places.initialize(repeating: nil, count: 16)
  }

  deinit { unsafe places.deallocate() }

  @inline(__always)
  func find(_ number: UInt32) -> UnsafeMutablePointer<PeerState>? {
    Int(number) < capacity ? unsafe places[Int(number)] : nil
  }

  mutating func set(_ number: UInt32, _ state: UnsafeMutablePointer<PeerState>?) {
    while Int(number) >= capacity { grow() }
    unsafe places[Int(number)] = unsafe state
  }
}

extension PeerNumbers {
  private mutating func grow() {
    let larger = UnsafeMutablePointer<UnsafeMutablePointer<PeerState>?>.allocate(
      capacity: capacity * 2)
    unsafe larger.update(from: places, count: capacity)
    unsafe (larger + capacity).initialize(repeating: nil, count: capacity)
    unsafe places.deallocate()
    unsafe places = unsafe larger
    capacity *= 2
  }
}

/// Everything that a message to or from a peer uses, in one place behind one pointer: each access
/// to a class's properties would be checked for exclusivity.
@safe
@usableFromInline
package struct PeerState: ~Copyable {
  /// Its number in the table, and that of its link: names of calls contain both.
  let number: UInt32
  var link: UInt32 = 0
  /// The peer's object, which owns this.
  var peer: Unmanaged<LinkPeer>?
  /// The data connection while the link is up.
  var connection = ConnectionID(rawValue: 0)
  var carrier: Unmanaged<LinkConnection>?
  var isUp = false
  /// It belongs to another cluster.
  @usableFromInline var isForeign: Bool = false
  /// See `LinkAccount`.
  var admission = LinkAccount.Admission.open
  var refusesInput: Bool = false
  /// See `BlockedCalls`.
  var hasBlockedCalls: Bool = false
  var progress: LinkProgress = .init()

  // Sending.
  //
  // Records of small messages are gathered here, and sent when it is full or the turn ends.
  var staging: MessageBlock?
  var staged = 0
  /// Room in `staging`; 0 while nothing can be sent, so that one comparison is enough.
  var stagingMax = 0
  // The record of posts that is open for more messages. It is the last one in `staging` as long as
  // `staged` is where it ends.
  var openEnd = 0
  var openStart = 0
  /// The place where it has to end; 0 when there is none.
  var openMax = 0
  var openStream: UInt16 = 0
  /// The mailbox of its last message.
  var openMailbox: UInt64 = 0
  /// The last block of posts that was begun, as long as it waits; and its last mailbox.
  var waitingPosts: Waiting?
  var waitingMailbox: UInt64 = 0
  /// It is in the list of peers that send when the turn ends.
  var isDirty = false
  /// Blocks for which the connection had no room.
  var outbox: [MessageBlock] = []
  var isBlocked = false
  /// The bytes of a `LinkProxy` of which it hasn't been told that the connection has them.
  var proxyBytes: Int = 0
  /// The agreed limits: payload bytes of a record, bytes of a message, and the peer's room.
  var frameMax = 0
  /// Maximum number of bytes of a record that is written into the staging block completely.
  var wholeMax = 0
  var messageMax = 0
  var windowOut = 0
  var assemblyRoom = 0
  /// Bytes of fragments under way.
  var fragmentBytes = 0
  package var out = StreamPages<OutStream>(OutStream())
  /// Streams that have something to send, in turn, from the head on.
  var active: [UInt16] = []
  var activeHead = 0
  /// Streams whose large message waits until others of this link have made room.
  var starved: [UInt16] = []
  /// Streams on which a send returned `wouldBlock`.
  var awaited: [UInt16] = []
  /// The identity or the epoch has to be sent.
  var owesIdentity = false
  var owesEpoch = false

  // Receiving.
  package var inward = StreamPages<InStream>(InStream())
  var due: [UInt16] = []
  /// Bytes that are allocated for large messages under way.
  var assembling = 0
  var lastHeard: UInt64 = 0

  // The node's identity.
  @usableFromInline var id: NodeID
  @usableFromInline var incarnation: Incarnation
  var epoch: Epoch
  /// See `Handshake.Memory`.
  var memory = Handshake.Memory()
  var linkNumber: UInt64 = 0
  /// Whether this side began the link.
  var isDialledHere = false

  init(number: UInt32, id: NodeID, incarnation: Incarnation, epoch: Epoch) {
    self.number = number
    self.id = id
    self.incarnation = incarnation
    self.epoch = epoch
  }

  /// Releases everything to which it refers, before its end.
  func releaseAll() {
    if let staging { MessageBlock.release(staging) }
    for block in outbox { MessageBlock.release(block) }
    unsafe out.forEach { _, stream in _ = unsafe stream.pointee.removeAll() }
    unsafe inward.forEach { _, stream in
      if let assembly = unsafe stream.pointee.assembly { MessageBlock.release(assembly) }
    }
    out.deallocate()
    inward.deallocate()
  }
}
