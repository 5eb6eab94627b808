package import AloftPool
import AloftSystem
import Synchronization

/// The resources of a pool whose program reports what became of a call by the slot alone, at any
/// time and from any thread. Each report is matched with the call that it belongs to, also after
/// the pool has abandoned that.
///
/// Open, and so public, for the reason that `ConnectionHandler` is.
@safe
open class ReportedResources<Resource: Sendable>: ResourceHandler<Resource>, @unchecked Sendable {
  // @unchecked: the calls are atomic, what is counted is guarded by the lock, all else that is
  // `var` is the home's, and set before that starts; subclasses prove their own.

  /// For each slot its `PoolCall`.
  private var calls: UnsafeMutablePointer<Atomic<UInt8>>?
  private let owed = OwedReports()

  deinit { unsafe calls?.deallocate() }

  override open func attach(_ pool: PoolStore<Resource>) {
    super.attach(pool)
    let calls = UnsafeMutablePointer<Atomic<UInt8>>.allocate(capacity: pool.slots)
    for slot in 0..<pool.slots { unsafe (calls + slot).initialize(to: Atomic(0)) }
    unsafe self.calls = unsafe calls
  }

  override public final func begin(_ slot: Int, _ call: PoolCall) {
    unsafe calls![slot].store(call.rawValue, ordering: .releasing)
  }

  /// The last call.
  open func ended() {}

  // MARK: Reports, from any thread

  /// - Throws: `staleReport`, as all reports do. The resource is the program's to close then.
  package final func opened(
    _ slot: UInt32, _ resource: Resource, connection: ConnectionID? = nil,
    of pool: PoolStore<Resource>
  ) throws(PoolError) {
    if let slot = try end(slot, .opening, isResource: true, of: pool) {
      unsafe pool.places[slot] = resource
      if let connection {
        let watch: ResourceWatch = pool.watch(slot)
        // Only the program knows its protocol, and it doesn't say "doubtful" if all was answered.
        watch.answers.store(.outstanding, ordering: .releasing)
        watch.evict(atEndOf: connection)
      }
      return pool.home.opened(slot)
    }
    guard expectLate() else {
      throw PoolError(.staleReport, "the pool has ended: the caller has to close the resource")
    }
    pool.home.loop.executeSurely { self.closeLate(resource, in: Int(slot), of: pool) }
  }

  package final func openFailed(
    _ slot: UInt32, of pool: PoolStore<Resource>
  ) throws(PoolError) {
    if let slot = try end(slot, .opening, of: pool) { pool.home.openFailed(slot) }
  }

  package final func closed(_ slot: UInt32, of pool: PoolStore<Resource>) throws(PoolError) {
    if let slot = try end(slot, .closing, of: pool) { pool.home.closed(slot) }
  }

  package final func checked(
    _ slot: UInt32, isSound: Bool, of pool: PoolStore<Resource>
  ) throws(PoolError) {
    if let slot = try end(slot, .checking, of: pool) { pool.home.checked(slot, isSound: isSound) }
  }

  /// A report counts if it is the first, and about the call that is under way. Nil: it was owed to
  /// a call that was abandoned. `isResource`: it brings one, which is as good whichever call opened
  /// it.
  private func end(
    _ slot: UInt32, _ call: PoolCall, isResource: Bool = false, of pool: PoolStore<Resource>
  ) throws(PoolError) -> Int? {
    guard slot < pool.slots else {
      throw PoolError(
        .staleReport, "slot must be below \(pool.slots), the pool's number of slots, not \(slot)")
    }
    let slot = Int(slot)
    if !isResource, settle(slot, call, of: pool) { return nil }
    if claim(slot, call) { return slot }
    if isResource, settle(slot, call, of: pool) { return nil }
    throw PoolError(
      .staleReport, "slot \(slot) has no such callback under way: report each outcome once")
  }

  private func claim(_ slot: Int, _ call: PoolCall) -> Bool {
    unsafe calls![slot].compareExchange(
      expected: call.rawValue, desired: PoolCall.none.rawValue, ordering: .acquiringAndReleasing
    ).exchanged
  }

  // MARK: Abandoned calls

  override public final func abandon(_ slot: Int) -> Bool {
    guard let pool else { return false }
    let call = unsafe PoolCall(rawValue: calls![slot].load(ordering: .acquiring)) ?? .none
    guard call != .none else { return false }
    // First, so that a report that comes meanwhile finds what it is for.
    owe(slot, call, of: pool)
    if claim(slot, call) { return true }
    _ = settle(slot, call, of: pool)
    return false
  }

  /// A report will come that nobody waits for. Until then the program's pointer to the pool has to
  /// be good.
  private func owe(_ slot: Int, _ call: PoolCall, of pool: PoolStore<Resource>) {
    _ = unsafe Unmanaged.passRetained(pool)
    owed.add(slot, call)
  }

  /// False when none is owed. The caller holds the pool.
  private func settle(_ slot: Int, _ call: PoolCall, of pool: PoolStore<Resource>) -> Bool {
    guard owed.take(slot, call) else { return false }
    unsafe Unmanaged.passUnretained(pool).release()
    return true
  }

  // MARK: Resources that come too late

  /// Resources of abandoned calls, on their way to `closeLate`. `ended` waits for them, because it
  /// is the last call.
  private let lock = Lock()
  private var lateCount = 0
  private var isOver = false
  private var hasDrained = false

  /// Any thread: one more. False after the last call.
  private func expectLate() -> Bool {
    lock.withLock {
      if !isOver { lateCount += 1 }
      return !isOver
    }
  }

  /// At home: nobody will use the resource.
  private func closeLate(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    owe(slot, .closing, of: pool)
    close(resource, in: slot, of: pool)
    lock.withLock { lateCount -= 1 }
    if hasDrained { endUnlessLate() }
  }

  override public final func drained() {
    super.drained()
    hasDrained = true
    endUnlessLate()
  }

  private func endUnlessLate() {
    let isLast = lock.withLock {
      isOver = lateCount == 0
      return isOver
    }
    if isLast { ended() }
  }
}

/// Calls of a pool that were abandoned, and that will be reported all the same.
private final class OwedReports: @unchecked Sendable {
  // @unchecked: the list is touched under the lock; the count is atomic.
  private let lock = Lock()
  private var calls: [(slot: Int, call: PoolCall)] = []
  private let count = Atomic<Int>(0)

  func add(_ slot: Int, _ call: PoolCall) {
    lock.withLock {
      calls.append((slot, call))
      count.store(calls.count, ordering: .releasing)
    }
  }

  /// False when none is owed.
  func take(_ slot: Int, _ call: PoolCall) -> Bool {
    if count.load(ordering: .acquiring) == 0 { return false }
    return lock.withLock {
      guard let index = calls.firstIndex(where: { $0 == (slot, call) }) else { return false }
      calls.swapAt(index, calls.count - 1)
      calls.removeLast()
      count.store(calls.count, ordering: .releasing)
      return true
    }
  }
}
