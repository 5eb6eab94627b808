internal import AloftEngine
internal import AloftPool
import Synchronization

/// A task that waits for a lease.
@safe
final class TaskWaiter<Resource: Sendable>: PoolWaiter, @unchecked Sendable {
  // @unchecked: the continuation is set before the waiter is known to any thread that answers, and
  // taken by the one that does. The pool lives as long as the call of its that waits.
  private let pool: Unmanaged<Pool<Resource>>
  private let task: UInt
  private var continuation: UnsafeContinuation<(UInt64, Resource), any Error>?
  /// Shows ThreadSanitizer the order that the continuation gives: it doesn't see one that is
  /// resumed before its task has suspended, and would report the first use of the resource.
  private let isAnswered = Atomic<Bool>(false)

  init(_ pool: Pool<Resource>, _ task: UInt) {
    unsafe self.pool = .passUnretained(pool)
    self.task = task
    super.init()
  }

  /// Released unanswered: its home's loop has ended.
  deinit { unsafe continuation?.resume(throwing: PoolError(.closed)) }

  func wait(
    _ home: PoolCoordinator, _ timeout: UInt64,
    _ continuation: UnsafeContinuation<(UInt64, Resource), any Error>
  ) {
    if isCancelled { return unsafe continuation.resume(throwing: CancellationError()) }
    unsafe self.continuation = unsafe continuation
    wait(at: home, timeout: timeout)
  }

  /// For the task, when it goes on.
  func acquireAnswer() { _ = isAnswered.load(ordering: .acquiring) }

  private func take() -> UnsafeContinuation<(UInt64, Resource), any Error>? {
    isAnswered.store(true, ordering: .releasing)
    defer { unsafe continuation = nil }
    return unsafe continuation
  }

  /// With the resource: until the task runs, the lease may have been taken back.
  override func granted(_ lease: UInt64) {
    let resource = unsafe pool._withUnsafeGuaranteedRef { $0.store.resource(of: lease) }
    unsafe take()?.resume(returning: (lease, resource))
  }

  override func refused(_ refusal: PoolRefusal) {
    let error: any Error =
      refusal == .cancelled
      ? CancellationError()
      : unsafe pool._withUnsafeGuaranteedRef { $0.error(refusal, task) }
    unsafe take()?.resume(throwing: error)
  }
}

/// The running task, only to be compared; 0 outside of tasks. Counts a reference.
func currentTask() -> UInt {
  unsafe withUnsafeCurrentTask { task in
    guard let task = unsafe task else { return 0 }
    return unsafe unsafeBitCast(task, to: UInt.self)
  }
}
