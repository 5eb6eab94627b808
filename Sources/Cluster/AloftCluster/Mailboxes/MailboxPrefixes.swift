package import AloftMembership
import Synchronization

/// The top bytes of the IDs by which this process names the mailboxes of a node's peers.
///
/// Any thread may send to an ID, so a prefix has one meaning in the whole process: one process of
/// one peer. The next process of that peer numbers its mailboxes anew, and so gets another prefix.
/// A prefix gets a second meaning only when all 254 have had one.
package struct MailboxPrefixes {
  package struct Table {
    private struct Claim {
      let node: NodeID
      /// Of the peer's process. Nodes of this process that have the same peer share its prefix.
      let life: UInt64
      /// None for a prefix that is retired.
      var holders: Int = 0
      /// The number of its last release, among all releases.
      var releasedAt: UInt64 = 0
    }

    private var claims: [UInt8: Claim] = [:]
    private var releases: UInt64 = 0

    package init() {}

    package mutating func claim(for id: NodeID, life: UInt64) -> UInt8? {
      var prefix: UInt8? = claims.first { $0.value.node == id && $0.value.life == life }?.key
      if prefix == nil, let free: UInt8 = unused(for: id) ?? longestRetired {
        claims[free] = Claim(node: id, life: life)
        prefix = free
      }
      if let prefix { claims[prefix]?.holders += 1 }
      return prefix
    }

    package mutating func release(_ prefix: UInt8) {
      releases += 1
      claims[prefix]?.holders -= 1
      claims[prefix]?.releasedAt = releases
    }

    package func node(of prefix: UInt8) -> NodeID? {
      claims[prefix].flatMap { $0.holders > 0 ? $0.node : nil }
    }

    private func unused(for id: NodeID) -> UInt8? {
      // From the top, for clusters give out their numbers from the bottom.
      let wanted: [UInt8] = [id.rawValue] + (1...254).reversed()
      return wanted.first { claims[$0] == nil }
    }

    private var longestRetired: UInt8? {
      claims.filter { $0.value.holders == 0 }.min { $0.value.releasedAt < $1.value.releasedAt }?.key
    }
  }

  private static let table: Mutex<Table> = Mutex(Table())
  private var held: [NodeID: (prefix: UInt8, life: UInt64)] = [:]

  /// Nil before a claim.
  subscript(id: NodeID) -> UInt8? { held[id]?.prefix }

  /// The process that the peer's prefix stands for.
  func life(of id: NodeID) -> UInt64? { held[id]?.life }

  /// A peer's prefix, which stays the same as long as its `life`; nil if all 254 are taken.
  mutating func claim(for id: NodeID, life: UInt64) -> UInt8? {
    let known: (prefix: UInt8, life: UInt64)? = held[id]
    if let known, known.life == life { return known.prefix }
    let prefix: UInt8? = Self.table.withLock { table in
      if let known { table.release(known.prefix) }
      return table.claim(for: id, life: life)
    }
    held[id] = prefix.map { (prefix: $0, life: life) }
    return prefix
  }

  mutating func releaseAll() {
    let prefixes: [UInt8] = held.values.map { $0.prefix }
    Self.table.withLock { table in
      for prefix in prefixes { table.release(prefix) }
    }
    held = [:]
  }

  /// Any thread: the number, in its cluster, of the node that a prefix stands for.
  package static func number(of prefix: UInt8) -> Int? {
    table.withLock { $0.node(of: prefix) }.map { Int($0.rawValue) }
  }
}
