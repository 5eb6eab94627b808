internal import AloftMembership

/// A session's record: two cache lines, the first of which has everything that a look-up reads. The
/// variable parts are blocks of the slabs.
@safe
package struct SessionRecord: SlabElement {
  var high: UInt64 = 0
  var low: UInt64 = 0
  var version: UInt64 = 0
  /// The name, followed by the state.
  var block: UnsafeMutableRawPointer?
  var stateLength: UInt32 = 0
  var place: UInt16 = 0
  var phase = SessionPhase.active
  var hasTimer: Bool = false
  /// The principal's number in the store's list.
  var principal: UInt32 = 0
  // Known to the owner only.
  //
  // Operations that are in flight to the log.
  package var inFlight: UInt16 = 0
  var nameLength: UInt8 = 0
  var flags: UInt8 = 0
  /// When it was last used, in milliseconds of the owner's clock. While it is dormant, all nodes
  /// know this, by the cluster's clock.
  var activeAt: UInt64 = 0
  package var idleMs: UInt32 = 0
  /// The most recent one of its writers, which all nodes know.
  var writers: UInt32 = 0

  /// In milliseconds since 1970; 0 for none.
  var deadline: UInt64 = 0
  var keys: UnsafeMutableRawPointer?
  var outbox: UnsafeMutableRawPointer?
  /// The number of the oldest unacknowledged event, or of the next event if there is none.
  var firstEvent: UInt64 = 1
  var eventCount: UInt16 = 0
  package var outboxEventsMax: UInt16 = 0
  package var outboxBytesMax: UInt32 = 0
  package var stateMax: UInt32 = 0
  var keyCount: UInt8 = 0
  package var keysMax: UInt8 = 0
  var hasStrictKeys: Bool = false
  var durability = SessionDurability.replicated
  /// Its chain in ``OpenSessions``.
  var previousOfPrincipal: UInt32 = 0
  var nextOfPrincipal: UInt32 = 0
  /// The first of its attachments.
  var attachment: UInt32 = 0
  /// The last snapshot that contains it.
  var mark: UInt32 = 0

  /// It is in the index.
  static let linked: UInt8 = 1
  /// It isn't in the index any more, and is kept until the operations in flight have come back.
  static let leaving: UInt8 = 2
  /// It was closed by a time-out.
  static let expired: UInt8 = 4
  /// Its owner has put its end or an idle mark into the log, and doesn't know the result yet.
  static let ending: UInt8 = 8
  /// It has no time-out, so it needs no timer.
  static let timeless: UInt8 = 16
  /// The log has the time of its last use.
  static let dormant: UInt8 = 32
  /// Its lifetime ends it even while it is in use.
  static let firm: UInt8 = 64
  /// It has a copy in the ``ReadCache``.
  static let cached: UInt8 = 128

  package init() {}

  package var nextFree: UInt32 {
    get { nextOfPrincipal }
    set {
      nextOfPrincipal = newValue
      flags = 0
    }
  }

  var id: SessionID {
    SessionID(high: high, low: low, place: place)
      ?? SessionID(high: high, low: low, slot: Slot(rawValue: place))
  }

  var blockBytes: Int { Int(nameLength) &+ Int(stateLength) }
  var isLinked: Bool { flags & Self.linked != 0 }
  var isDormant: Bool { flags & Self.dormant != 0 }
  var isFirm: Bool { flags & Self.firm != 0 }
  var isCached: Bool { flags & Self.cached != 0 }
  var nextEvent: UInt64 { firstEvent &+ UInt64(eventCount) }

  @inline(__always)
  func isNamed(_ id: SessionID) -> Bool { high == id.high && low == id.low && place == id.place }
}

/// A principal that has sessions.
struct PrincipalRecord: SlabElement {
  var high: UInt64 = 0
  var low: UInt64 = 0
  /// Of states and events.
  var bytes: UInt64 = 0
  var first: UInt32 = 0
  var sessions: UInt32 = 0

  init() {}

  var nextFree: UInt32 {
    get { first }
    set { first = newValue }
  }

  var open: OpenSessions.Bucket { .init(first: first, count: sessions) }
  var principal: Principal { Principal(high: high, low: low) }
}

/// A connection that is attached to a session.
struct AttachmentRecord: SlabElement {
  var number: UInt64 = 0
  var incarnation: UInt64 = 0
  /// The entry since which its owner had the session's slot when it was attached. Another owner, or
  /// the same one when it gets the slot again, is told about the attachment again, unless that is
  /// over.
  var since: UInt64 = 0
  var next: UInt32 = 0
  var node: UInt8 = 0

  init() {}

  var nextFree: UInt32 {
    get { next }
    set { next = newValue }
  }
}
