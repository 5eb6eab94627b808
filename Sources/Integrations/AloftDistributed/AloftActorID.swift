/// Identifies a distributed actor: its node, that node's incarnation, and its number there. An ID
/// is never reused for another actor, and doesn't say whether the actor still exists.
public struct AloftActorID: Hashable, Sendable, Codable, CustomStringConvertible {
  /// The node's number, 1 to 254.
  public let node: Int
  /// The incarnation of the node when its actor system was made.
  public let incarnation: UInt64
  /// 1 and up, in the order in which the node's actors were made.
  public let number: UInt64

  public var description: String { "\(node).\(incarnation).\(number)" }

  package init(node: Int, incarnation: UInt64, number: UInt64) {
    self.node = node
    self.incarnation = incarnation
    self.number = number
  }

  public init(from decoder: any Decoder) throws {
    var list = try decoder.unkeyedContainer()
    node = try list.decode(Int.self)
    incarnation = try list.decode(UInt64.self)
    number = try list.decode(UInt64.self)
  }

  public func encode(to encoder: any Encoder) throws {
    var list = encoder.unkeyedContainer()
    try list.encode(node)
    try list.encode(incarnation)
    try list.encode(number)
  }
}
