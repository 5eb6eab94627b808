import AloftMembership
import Synchronization

/// The top bytes of the IDs by which this process names the mailboxes of a node's peers.
///
/// Any thread may send to an ID, so a prefix has one meaning in the whole process. It is the peer's
/// number, unless the process is in another cluster, too, that has a node of this number.
package struct MailboxPrefixes {
  private struct Claim {
    let node: NodeID
    /// Of the peer's process. Nodes of this process that have the same peer share its prefix.
    var life: UInt64
    var holders: Int = 0
  }

  private static let claims: Mutex<[UInt8: Claim]> = Mutex([:])
  private var held: [NodeID: UInt8] = [:]

  /// Nil before a claim.
  subscript(id: NodeID) -> UInt8? { held[id] }

  /// A peer's prefix, which stays the same until `releaseAll`; nil if all 254 are taken.
  mutating func claim(for id: NodeID, life: UInt64) -> UInt8? {
    let known: UInt8? = held[id]
    held[id] = Self.claims.withLock { claims in
      if let known {
        claims[known]?.life = life
        return known
      }
      let shared: UInt8? = claims.first { $0.value.node == id && $0.value.life == life }?.key
      // From the top, for clusters give out their numbers from the bottom.
      let wanted: [UInt8] = [id.rawValue] + (1...254).reversed()
      guard let prefix = shared ?? wanted.first(where: { claims[$0] == nil }) else { return nil }
      claims[prefix, default: Claim(node: id, life: life)].holders += 1
      return prefix
    }
    return held[id]
  }

  mutating func releaseAll() {
    Self.claims.withLock { claims in
      for prefix in held.values {
        claims[prefix]?.holders -= 1
        if claims[prefix]?.holders == 0 { claims[prefix] = nil }
      }
    }
    held = [:]
  }

  /// Any thread: the number, in its cluster, of the node that a prefix stands for.
  package static func number(of prefix: UInt8) -> Int? {
    claims.withLock { $0[prefix].map { Int($0.node.rawValue) } }
  }
}
