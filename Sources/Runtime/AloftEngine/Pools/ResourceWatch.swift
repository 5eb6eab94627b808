import AloftAtomics
import AloftSystem
import Synchronization

/// Lets one resource of a pool report its state, from its opening until the pool closes it. Any
/// thread may call it at any time: afterwards nothing happens, even if the slot is in use again.
package final class ResourceWatch: Sendable {
  /// Whether the pool's check has the resource, and whether it has messages left to read.
  private enum Check: UInt8, AtomicRepresentable {
    case none, running, behind
  }

  /// Nil once the resource is evicted or closed.
  private let home: Locked<PoolCoordinator?>
  private let slot: Int
  /// The slot's generation before the resource's first lease.
  private let generation: UInt64
  /// How many of the resource's connections have an answer outstanding.
  fileprivate let outstandingCount: Atomic<Int> = .init(0)
  private let interruptions: Locked<[@Sendable () -> Void]> = .init([])
  private let check: Atomic<Check> = .init(.none)

  /// See `PoolStore.watch`.
  init(_ slot: Int, of home: PoolCoordinator) {
    self.home = Locked(home)
    self.slot = slot
    generation = home.table.core.observe(slot).generation
    home.watches.set(self, for: slot)
  }

  /// One of the resource's connections has begun or ceased to have an answer outstanding.
  package func noteOutstanding(_ isOutstanding: Bool) {
    let count: Int = outstandingCount.add(isOutstanding ? 1 : -1, ordering: .releasing).newValue
    assert(count >= 0, "a connection has ceased to be what it never was")
  }

  /// Has `body` called if the resource leaves the pool while a holder may be waiting on it.
  package func onInterruption(_ body: @escaping @Sendable () -> Void) {
    interruptions.withLock { $0.append(body) }
  }

  func interrupt() { for body in interruptions.value { body() } }

  /// A message has arrived that nobody waits for. Evicts the resource, unless a borrower or a check
  /// has it and may still read that. Before the first lease it may be the server's greeting.
  package func arrivedUnawaited() {
    guard !tellCheck(hasUnread: true), let seen = home.value?.table.core.observe(slot) else {
      return
    }
    if !seen.isLent, seen.generation != generation { evict() }
  }

  /// Notes whether messages are unread, if a check is under way. Returns false if none is.
  @discardableResult
  package func tellCheck(hasUnread: Bool) -> Bool {
    let seen: Check = check.load(ordering: .relaxed)
    guard seen != .none else { return false }
    let desired: Check = hasUnread ? .behind : .running
    return check.compareExchange(expected: seen, desired: desired, ordering: .relaxed).exchanged
  }

  /// At home, before the check asks for anything.
  func beginCheck() { check.store(.running, ordering: .relaxed) }

  /// Returns false if the check has left a message to the next borrower that can't be a greeting.
  func endCheck() -> Bool {
    guard check.exchange(.none, ordering: .relaxed) == .behind else { return true }
    return home.value?.table.core.observe(slot).generation == generation
  }

  /// Has the resource closed as soon as it isn't lent. No lease of it begins after this call.
  package func evict() {
    guard let home = home.value else { return }
    home.evict { [self] home in home.watches[slot] === self ? [slot] : [] }
    // Only now: a second caller may rely on the eviction as soon as its own call returns.
    self.home.value = nil
  }

  /// Evicts the resource when the peer of a connection has finished, or the connection has ended.
  package func evict(atEndOf connection: ConnectionID) {
    let watch = EndWatch(
      hearsFailures: true, isMoot: { [self] in home.value == nil }, { [self] _ in evict() })
    EndWatch.monitor(connection, watch)
  }

  fileprivate func detach() { home.value = nil }
}

/// The watches of a pool's resources, by slot. Any thread.
final class ResourceWatches: @unchecked Sendable {
  // @unchecked: the dictionary is touched under the lock.
  private let lock: Lock = .init()
  private var watches: [Int: ResourceWatch] = [:]

  subscript(slot: Int) -> ResourceWatch? { lock.withLock { watches[slot] } }

  fileprivate func set(_ watch: ResourceWatch, for slot: Int) {
    let former: ResourceWatch? = lock.withLock { watches.updateValue(watch, forKey: slot) }
    assert(former == nil, "slot \(slot) has two resources")
  }

  /// At home, when a slot's resource is closed.
  func remove(_ slot: Int) -> ResourceWatch? {
    let watch: ResourceWatch? = lock.withLock { watches.removeValue(forKey: slot) }
    watch?.detach()
    return watch
  }

  /// Whether the resource of a lease has last said that an answer is outstanding.
  func isOutstanding(_ lease: LeaseHandle) -> Bool {
    self[lease.slot]?.outstandingCount.load(ordering: .acquiring) ?? 0 > 0
  }
}
