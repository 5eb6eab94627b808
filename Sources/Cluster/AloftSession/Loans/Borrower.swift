import AloftAtomics
package import AloftMembership

/// The copies that owners have lent to this node, which any thread reads while this node's lease
/// runs. Events in; it sends nothing and reads no clock. One thread, as for the owner.
///
/// - A copy is dropped before this node's own write of the session is sent, and before a recall is
///   answered.
/// - A slot's copies are revoked before this node confirms the slot's move, and a loan of a former
///   owner is ignored.
/// - It borrows only once it has owned slots. A new owner of any release waits for the confirmation
///   of such a node, or for the end of its lease, and for no other node's.
package final class Borrower {
  /// Reads behind a write that has given the copy back, whose answer will likely bring another.
  private struct Held {
    let until: UInt64
    var reads: [PendingRequest] = []
  }

  /// Longer than a write takes on a busy node. Then reads go to the owner, which answers them
  /// while storage hangs.
  private static var holdMaxNs: UInt64 { 50_000_000 }
  /// While the cache has no room for states of some size, their loans would only cost recalls.
  private static var fullPauseNs: UInt64 { 1_000_000_000 }
  /// A copy has its loan's number in the place of its last use. With this bit that is later than
  /// any time, so readers leave it alone.
  private static var loanBit: UInt64 { 1 << 63 }
  private static var sweptAtATime: Int { 256 }

  /// For the readers.
  package let cache: ReadCache
  /// The number of copies that it has got.
  @safe @exclusivity(unchecked) package private(set) var loanCount: UInt64 = 0
  private let copies: ReadCacheWriter
  private let store: SessionStore
  @safe @exclusivity(unchecked) private var incarnation: Incarnation = .init(rawValue: 0)
  private var hasOwnedSlots: Bool = false
  @safe @exclusivity(unchecked) private var mayBorrow: Bool = false
  /// By slot: the owner's term for which it has copies.
  @safe @exclusivity(unchecked) private var terms: [UInt64]
  @safe @exclusivity(unchecked) private var held: [LoanKey: Held] = [:]
  /// Until that time it asks for no state that is as large as one that it couldn't keep.
  @safe @exclusivity(unchecked) private var full: (until: UInt64, stateBytes: Int)?
  /// Positions of the cache's index that may have revoked copies.
  private var unswept: Int = 0

  /// Beside this node's owner, which says who serves a session.
  package init(beside owner: SessionOwner, pages: any PageSource = HeapPages()) {
    copies = ReadCacheWriter(bytesMax: owner.limits.memoryBytesMax / 4, pages: pages)
    (cache, store, terms) = (copies.cache, owner.store, owner.store.fence.since)
  }

  /// The number of copies, including some that are revoked.
  package var count: Int { copies.core.count }

  /// The largest state that requests should ask to borrow; nil for none.
  package var wantedBytesMax: Int? { mayBorrow ? bytesMax : nil }

  /// Whether a read of the session may find a copy, or has to wait for one.
  package func mayAnswer(_ id: SessionID) -> Bool {
    count > 0 && copies.core.isCurrent(id) || !held.isEmpty && held[LoanKey(id)] != nil
  }

  // MARK: Events of the node

  /// Copies may be read until this time; 0 suspends all reads.
  package func serve(until time: UInt64) { copies.serve(until: time) }

  /// The owner has applied a change, which hasn't been confirmed to other nodes yet.
  package func clusterChanged(_ state: ClusterState, at owner: SessionOwner) {
    let identity: NodeIdentity = owner.identity
    let isOtherLife: Bool = exchange(&incarnation, with: identity.incarnation) != incarnation
    let (former, present): ([UInt64], [UInt64]) = (terms, store.fence.since)
    terms = present
    if count > 0, isOtherLife || !store.has(.copiesOutliveMove) {
      Slot.forEachNumber { slot in
        guard isOtherLife || former[slot] != present[slot] else { return }
        copies.core.revoke(Slot(rawValue: UInt16(slot)))
        unswept = copies.core.positions
      }
    }
    let ownsSlots: Bool = state.slots.owns(identity.id) || store.has(.holderNotAwaited)
    hasOwnedSlots =
      hasOwnedSlots && !isOtherLife || ownsSlots && state.isCurrent(identity.id, incarnation)
    follow(owner)
  }

  /// Whether it has work for the next tick.
  package var needsEveryTick: Bool { unswept > 0 || !held.isEmpty }

  /// Called at each tick. Returns the reads that have waited long enough.
  package func tick(at owner: SessionOwner, now: UInt64) -> [PendingRequest] {
    if let until: UInt64 = full?.until, now >= until { full = nil }
    follow(owner)
    copies.discardFreeChunks()
    if unswept > 0 {
      let revoked: [SessionID] = copies.core.sweep(positions: Self.sweptAtATime, usedBeforeMs: .max)
        .filter { !copies.core.isCurrent($0) }
      for id in revoked { _ = copies.core.remove(id) }
      // Removals move other copies to positions that were passed.
      unswept = revoked.isEmpty ? unswept - Self.sweptAtATime : copies.core.positions
    }
    return held.filter { $0.value.until <= now }.keys.flatMap { releaseReads(of: $0.id) }
  }

  /// Takes the clock and the right to borrow from the owner.
  private func follow(_ owner: SessionOwner) {
    copies.core.setClock(wallOffsetMs: owner.wallOffsetMs)
    mayBorrow = hasOwnedSlots && owner.isClockSet
  }

  private var bytesMax: Int? {
    guard let full else { return ReadCache.stateBytesMax }
    return full.stateBytes > 0 ? full.stateBytes - 1 : nil
  }

  // MARK: Copies

  /// An owner's answer has brought a loan. Ignoring one is always safe.
  package func take(
    _ loan: SessionLoan, of id: SessionID, _ principal: Principal, _ view: SessionView, now: UInt64
  ) {
    guard loan.holder == incarnation, let slot: Slot = id.slot,
      loan.term == terms[Int(slot.rawValue)] || store.has(.formerOwnerLends)
    else { return }
    _ = drop(id)
    let isKept: Bool = unsafe copies.core.insert(
      id, of: principal, view.summary, state: view.bytes, endsAtMs: loan.endsAtMs,
      usedAtMs: Self.loanBit | loan.number)
    loanCount += isKept ? 1 : 0
    if isKept { return }
    let bytes: Int = unsafe min(view.bytes.count, full?.stateBytes ?? .max)
    full = (full?.until ?? now + Self.fullPauseNs, bytes)
  }

  /// Drops the session's copy. Returns the number of its loan, if that is of the present owner.
  package func drop(_ id: SessionID) -> UInt64? {
    guard count > 0 else { return nil }
    let number: UInt64? = loan(of: id)
    if number != nil || copies.core.contains(id) { _ = copies.core.remove(id) }
    return number
  }

  private func loan(of id: SessionID) -> UInt64? {
    copies.core.usedAtMs(id).map { $0 ^ Self.loanBit }
  }

  /// The same before this node's own write.
  package func giveBack(_ id: SessionID) -> UInt64? {
    store.has(.copyOutlivesWrite) ? loan(of: id) : drop(id)
  }

  // MARK: Reads behind a write

  /// A write that has given the copy back is on its way: ``releaseReads(of:)`` follows its end.
  package func holdReads(of id: SessionID, now: UInt64) {
    let former: Held? = held.updateValue(Held(until: now + Self.holdMaxNs), forKey: LoanKey(id))
    if let former { held[LoanKey(id)] = former }
  }

  /// Returns whether the read waits for such a write.
  package func hold(_ read: PendingRequest, now: UInt64) -> Bool {
    guard !held.isEmpty, !read.wasHeld, read.deadline > now + 2 * Self.holdMaxNs,
      let index = held.index(forKey: LoanKey(read.id))
    else { return false }
    read.wasHeld = true
    held.values[index].reads.append(read)
    return true
  }

  /// Returns the reads that have waited, to be routed again.
  package func releaseReads(of id: SessionID) -> [PendingRequest] {
    held.removeValue(forKey: LoanKey(id))?.reads ?? []
  }
}
