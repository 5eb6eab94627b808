public import AloftMembership

/// A session's ID: 128 bits that can't be guessed, and that say where the session is kept.
///
/// Outside of a cluster it is used as the text that `SessionKeys` makes, with a tag that requires
/// the cluster's secret. So a forged ID is detected without a look-up.
public struct SessionID: Hashable, Sendable {
  /// The upper 64 bits.
  public let high: UInt64
  /// The lower 64 bits.
  public let low: UInt64
  /// A slot if it is below 16,384; otherwise the node whose memory has the session.
  public let place: UInt16

  private static let localBit: UInt16 = 0x4000

  /// A session of this slot. The bits must come from a source that can't be guessed, or from
  /// `SessionKeys`.
  public init(high: UInt64, low: UInt64, slot: Slot) {
    (self.high, self.low) = (high, low)
    place = slot.rawValue & (Self.localBit - 1)
  }

  /// A session that exists only in the memory of this node.
  public init(high: UInt64, low: UInt64, localTo node: NodeID) {
    (self.high, self.low) = (high, low)
    place = Self.localBit | UInt16(node.rawValue)
  }

  /// Nil for a place that isn't possible.
  package init?(high: UInt64, low: UInt64, place: UInt16) {
    guard place < Self.localBit || (Self.localBit + 1...Self.localBit + 255).contains(place) else {
      return nil
    }
    (self.high, self.low, self.place) = (high, low, place)
  }

  /// The slot to which it belongs, whose owner serves it; nil for a session in the memory of one
  /// node.
  public var slot: Slot? { place < Self.localBit ? Slot(rawValue: place) : nil }

  /// The node whose memory has the session; nil for a session that is in the log.
  public var localNode: NodeID? {
    place < Self.localBit ? nil : NodeID(rawValue: UInt8(truncatingIfNeeded: place))
  }

  package var isLocal: Bool { place & Self.localBit != 0 }
}

/// The user to whom a session belongs: 128 bits that `SessionKeys` derives from a name. Other
/// principals can't use the session.
public struct Principal: Hashable, Sendable {
  /// The upper 64 bits.
  public let high: UInt64
  /// The lower 64 bits.
  public let low: UInt64

  /// The principal with these bits.
  public init(high: UInt64, low: UInt64) { (self.high, self.low) = (high, low) }

  /// For a service that doesn't distinguish its users.
  public static let anyone = Principal(high: 0, low: 0)
}
