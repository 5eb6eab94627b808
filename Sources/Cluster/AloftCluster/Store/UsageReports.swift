import AloftAtomics
import AloftLinks
import AloftMembership
import AloftSession

/// Tells the other owners how many sessions this one has, and what its principals use.
final class UsageReports {
  private let store: SessionStore
  private let links: LinkTable
  private let usage: ClusterUsage
  /// By node, the principals that its next report has to name; no entry if it needs none.
  private var owed: [NodeID: Set<Principal>] = [:]
  /// By node with a new link: the next shard of this node's principals that it hasn't been owed.
  private var nextShards: [NodeID: Int] = [:]
  private var reportedSessions: Int = 0
  private var dueAt: UInt64 = 0

  private static let interval: UInt64 = 100_000_000
  private static let principalsPerMessage: Int = 2_048

  init(_ usage: ClusterUsage, _ store: SessionStore, _ links: LinkTable) {
    self.usage = usage
    self.store = store
    self.links = links
  }

  func linkUp(to node: NodeID) { nextShards[node] = 0 }

  func linkDown(to node: NodeID) {
    owed[node] = nil
    nextShards[node] = nil
    usage.forget(node)
  }

  func tick(now: UInt64) {
    if now >= dueAt {
      dueAt = now + Self.interval
      noteChanges()
    }
    usage.forgetSome()
    for node in Array(nextShards.keys) { oweShards(to: node) }
    for node in Array(owed.keys) { report(to: node) }
  }

  private func oweShards(to node: NodeID) {
    while let shard: Int = nextShards[node], owed[node]?.count ?? 0 < Self.principalsPerMessage {
      owed[node, default: []].formUnion(usage.own.shards[shard].keys)
      nextShards[node] = shard + 1 < usage.own.shards.count ? shard + 1 : nil
    }
  }

  private func noteChanges() {
    let changed: [Principal] = usage.takeChanges(in: store)
    guard !changed.isEmpty || reportedSessions != store.openCount else { return }
    reportedSessions = store.openCount
    for peer in links.linkedPeers where peer.id.rawValue != 0 {
      owed[peer.id, default: []].formUnion(changed)
    }
  }

  private func report(to node: NodeID) {
    let principals: [Principal] = Array((owed[node] ?? []).prefix(Self.principalsPerMessage))
    let message: [UInt8] = ByteWriter.array(capacity: 4 + 28 * principals.count) { writer in
      writer.put(UInt32(clamping: reportedSessions))
      for principal in principals {
        let used: PrincipalUsage = usage.own[principal] ?? .zero
        writer.put(principal.high)
        writer.put(principal.low)
        writer.put(UInt32(clamping: used.sessions))
        writer.put(UInt64(clamping: used.bytes))
      }
    }
    guard links.send(sessions: message, kind: NodeKind.usage, to: node) else { return }
    owed[node]?.subtract(principals)
    if owed[node]?.isEmpty == true { owed[node] = nil }
  }

  func received(_ message: UnsafeRawBufferPointer, from node: NodeID) {
    var reader: ByteReader = unsafe ByteReader(message)
    guard node.rawValue != 0, let count: UInt32 = try? reader.word() else { return }
    usage.set(sessions: Int(count), at: node)
    while let principal = try? Principal(high: reader.long(), low: reader.long()),
      let sessions: UInt32 = try? reader.word(), let bytes: UInt64 = try? reader.long()
    {
      // No node has that much, and sums of it don't overflow.
      let used = PrincipalUsage(sessions: Int(sessions), bytes: Int(min(bytes, 1 << 50)))
      usage.set(used, of: principal, at: node)
    }
  }
}
