import AloftAtomics
import AloftLinks
import AloftMembership
import AloftSession

/// Lets workers finish when their slots move while their node is well.
///
/// A new owner serves a slot only when the former one has confirmed the change. Ahead of that
/// confirmation, on the same stream, the former owner sends a *hold*: until it is lifted or its
/// time is over, no node starts the entities that it covers.
///
///     [ epoch 8 ] [ milliseconds 4 ] [ the low word of each entity's ID; none means all ]
final class EntityHandovers {
  private struct Hold {
    /// It covers the slots that have moved since.
    var epoch: UInt64
    var end: UInt64
    /// Empty for all entities of those slots.
    var entities: Set<UInt64> = []
  }

  /// Half of a call's default time, so that those who wait for the next owner still succeed.
  static var limitMs: UInt64 { 5_000 }
  /// For the drift of clocks, and for a worker to notice its cancellation.
  private static var marginMs: UInt64 { 100 }
  /// A hold names no more entities than this, in 32 KiB.
  private static var listedMax: Int { 4_096 }

  private let owner: SessionOwner
  private let links: LinkTable
  private let alarms: EntityAlarms
  private var own: Hold?
  /// All workers whose slots have moved are in `own`.
  private var isComplete: Bool = false
  private var isUnsent: Bool = false
  private var others: [NodeID: Hold] = [:]

  init(_ owner: SessionOwner, _ links: LinkTable, _ alarms: EntityAlarms) {
    self.owner = owner
    self.links = links
    self.alarms = alarms
  }

  var needsEveryTick: Bool { own != nil || !others.isEmpty }

  func tick(now: UInt64) {
    sendChanges(now: now)
    for (node, hold) in others where now >= hold.end { lift(node) }
  }

  // MARK: As the former owner

  func begin(after epoch: Epoch, now: UInt64) {
    own = own ?? Hold(epoch: epoch.rawValue, end: 0)
    own?.end = now + Self.limitMs * 1_000_000
    isComplete = false
    for peer in links.linkedPeers { send(to: peer, now: now) }
  }

  /// Returns until when the entity's worker may go on; nil if it may not.
  func add(_ id: SessionID) -> UInt64? {
    guard !isComplete else { return nil }
    own?.entities.insert(id.low)
    return own?.end
  }

  func noteAllAdded(now: UInt64) {
    isComplete = true
    isUnsent = true
    sendChanges(now: now)
  }

  func remove(_ id: SessionID) {
    own?.entities.remove(id.low)
    isUnsent = true
  }

  private func sendChanges(now: UInt64) {
    guard isUnsent, isComplete, let count: Int = own?.entities.count, count <= Self.listedMax else {
      return
    }
    isUnsent = false
    if count == 0 { own?.end = 0 }
    for peer in links.linkedPeers { send(to: peer, now: now) }
    if count == 0 { own = nil }
  }

  /// Also on a new link, before the confirmation.
  func send(to peer: LinkPeer, now: UInt64) {
    guard let own, peer.id.rawValue != 0 else { return }
    var writer = ByteWriter()
    writer.put(own.epoch)
    let leftNs: UInt64 = own.end.saturatingMinus(now)
    writer.put(UInt32(leftNs > 0 ? leftNs / 1_000_000 + Self.marginMs : 0))
    if isComplete, own.entities.count <= Self.listedMax {
      // A peer that reads nothing must keep its room for confirmations.
      if own.end > now, LinkAccount(of: peer, in: links).hasBacklog(on: NodeStream.epochs) {
        isUnsent = true
      } else {
        for low in own.entities { writer.put(low) }
      }
    }
    _ = unsafe writer.withBytes {
      unsafe links.send(to: peer, stream: NodeStream.epochs, kind: NodeKind.hold, $0)
    }
  }

  // MARK: As the next owner

  func received(_ message: UnsafeRawBufferPointer, from node: NodeID, now: UInt64) {
    var reader = unsafe ByteReader(message)
    guard let epoch: UInt64 = try? reader.long(), let leftMs: UInt32 = try? reader.word() else {
      return
    }
    guard leftMs > 0 else { return lift(node) }
    var hold = Hold(epoch: epoch, end: now + UInt64(leftMs) * 1_000_000)
    while let low: UInt64 = try? reader.long() { hold.entities.insert(low) }
    others[node] = hold
  }

  private func lift(_ node: NodeID) {
    let lifted: Hold? = others.removeValue(forKey: node)
    // The former workers may have set alarms.
    if lifted != nil { alarms.rescan() }
  }

  func isHeld(_ id: SessionID, now: UInt64) -> Bool {
    others.values.contains { hold in
      now < hold.end && owner.term(of: id) > hold.epoch
        && (hold.entities.isEmpty || hold.entities.contains(id.low))
    }
  }
}
