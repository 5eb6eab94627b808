internal import AloftAtomics
public import AloftEngine
public import AloftPool
internal import AloftSystem

/// A task or a callback that waits for a lease. It doesn't know the resource's type, because
/// generic code would look types up at each wait.
@safe
@usableFromInline
final class LeaseWaiter: PoolWaiter, @unchecked Sendable {
  // @unchecked: `body` is set before the waiter is known to any thread that answers, and taken by
  // the one that does. The home, whose handler has `lastError`, lives as long as anybody waits.

  /// What came of waiting.
  @frozen @usableFromInline
  enum Answer {
    /// `isLocked`: by `grantedDirectly`, which only tasks get.
    case granted(UInt64, isLocked: Bool)
    case refused(PoolError)
    case cancelled
  }

  /// In a struct, because an optional closure is wrapped in a second one, on the heap.
  private struct Body { let call: (Answer) -> Void }

  private let home: Unmanaged<PoolCoordinator>
  private let lastError: Unmanaged<Locked<(any Error)?>>
  /// In nanoseconds; 0 for no limit.
  private let timeout: UInt64
  private let isTask: Bool
  /// The waiting task and the pool's record of who holds its leases, if the pool has one.
  private let holder: (holders: LeaseHolders, task: UInt)?
  @safe @exclusivity(unchecked) private var body: Body?

  init(
    _ home: PoolCoordinator, lastError: Locked<(any Error)?>, timeout: UInt64, isTask: Bool,
    holder: (holders: LeaseHolders, task: UInt)?
  ) {
    unsafe self.home = .passUnretained(home)
    unsafe self.lastError = .passUnretained(lastError)
    self.timeout = timeout
    self.isTask = isTask
    self.holder = holder
    super.init()
  }

  /// Released unanswered: its home's loop has ended.
  deinit { body?.call(.refused(PoolError(.closed))) }

  /// Once. `body` is called once: a callback's on the pool's home, a task's on any thread.
  @usableFromInline
  func wait(_ body: @escaping (Answer) -> Void) {
    if isCancelled { return body(.cancelled) }
    self.body = Body(call: body)
    unsafe home._withUnsafeGuaranteedRef { wait(at: $0, timeout: timeout) }
  }

  /// Any thread, once, while the pool lives.
  @usableFromInline
  func cancel() { unsafe home._withUnsafeGuaranteedRef { cancel(at: $0) } }

  private func answer(_ answer: Answer) { body.take()?.call(answer) }

  @usableFromInline
  override func granted(_ lease: UInt64) { answer(.granted(lease, isLocked: false)) }

  @usableFromInline
  override var acceptsDirectGrant: Bool { isTask }

  @usableFromInline
  override func grantedDirectly(_ lease: UInt64) { answer(.granted(lease, isLocked: true)) }

  @usableFromInline
  override func refused(_ refusal: PoolRefusal) {
    if refusal == .cancelled { return answer(.cancelled) }
    let cause = unsafe lastError._withUnsafeGuaranteedRef { $0.value }
    let own = holder.map { $0.holders.count(of: $0.task) } ?? 0
    answer(.refused(PoolError(refusal, cause: cause, own: own)))
  }
}
