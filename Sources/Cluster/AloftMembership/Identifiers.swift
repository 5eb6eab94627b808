/// A node's number in its cluster: 1...254, assigned by the log, and not reused while another node
/// may still know the previous one. 0 means no node.
@frozen
public struct NodeID: RawRepresentable, Hashable, Comparable, Sendable {
  /// The number itself.
  public let rawValue: UInt8

  /// 254, because 255 marks mailboxes that belong to no node.
  @inlinable public static var max: UInt8 { 254 }

  /// The node with this number.
  @inlinable public init(rawValue: UInt8) { self.rawValue = rawValue }

  /// By number.
  @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// An incarnation of a node: the log index of the entry that admitted it. It increases with each
/// start, and is 0 before the node has joined.
@frozen
public struct Incarnation: RawRepresentable, Hashable, Comparable, Sendable {
  /// The log index.
  public let rawValue: UInt64

  /// The incarnation that began with the entry at this log index.
  @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }

  /// Earlier incarnations first.
  @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The version of the cluster's state: the log index of the last change of members or slots. Used
/// to reject outdated messages.
@frozen
public struct Epoch: RawRepresentable, Hashable, Comparable, Sendable {
  /// The log index.
  public let rawValue: UInt64

  /// The state as of this log index.
  @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }

  /// Earlier states first.
  @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// A term of the replicated log; it has one leader at most.
@frozen
public struct Term: RawRepresentable, Hashable, Comparable, Sendable {
  /// The number of the term.
  public let rawValue: UInt64

  /// The term with this number.
  @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }

  /// Earlier terms first.
  @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// A part of the cluster's sessions, owned by one node at a time: 0..<16,384.
@frozen
public struct Slot: RawRepresentable, Hashable, Comparable, Sendable {
  /// The number of the slot.
  public let rawValue: UInt16

  /// The slot with this number, which is below ``count``.
  @inlinable public init(rawValue: UInt16) { self.rawValue = rawValue }

  /// The number of slots of each cluster.
  @inlinable public static var count: Int { 16_384 }

  /// By number.
  @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}
