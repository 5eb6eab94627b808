import AloftEngine
import AloftPool
import AloftSystem
import CAloft

/// A C function that waits for a lease.
@safe
final class LeasedCall: PoolWaiter, @unchecked Sendable {
  // @unchecked: it is answered once, and `number` is set before it waits.
  private let pool: CPool
  private let leased: aloft_leased
  private let context: UnsafeMutableRawPointer?
  /// By which it can be cancelled; 0 for none.
  fileprivate(set) var number: UInt64 = 0

  init(_ pool: CPool, _ leased: aloft_leased, _ context: UnsafeMutableRawPointer?) {
    self.pool = pool
    unsafe self.leased = unsafe leased
    unsafe self.context = unsafe context
    super.init()
  }

  /// A job's completion may have returned the resource. If each waiter's job counted as begun by
  /// the one before, a close would wait for as long as the pool is busy.
  override func granted(_ lease: UInt64) {
    guard let loop: EventLoop = EventLoop.current else { return answer(ALOFT_OK, lease) }
    loop.blockingJobs.apart { answer(ALOFT_OK, lease) }
  }

  override func refused(_ refusal: PoolRefusal) {
    switch refusal {
    case .queueFull: answer(ALOFT_EFULL)
    case .timedOut: answer(ALOFT_ETIMEDOUT)
    case .upstreamDown: answer(ALOFT_EUPSTREAM)
    case .closed: answer(ALOFT_ECLOSED)
    case .cancelled: answer(ALOFT_ECANCELED)
    }
  }

  func answer(_ code: Int, _ lease: UInt64 = 0) {
    // It leaves the table first: once it is answered there is nothing to cancel.
    if number != 0 { _ = pool.callbacks.waits.take(number) }
    let resource = unsafe lease == 0 ? nil : pool.pointer(of: lease)
    unsafe leased(Int32(code), aloft_lease(id: lease), resource, context)
  }
}

/// The waiting calls of a pool that may be cancelled, by numbers that are never reused. Any thread;
/// a short lock is enough, because leases of idle resources don't come here.
final class WaitTable: @unchecked Sendable {
  // @unchecked: all that is `var` is touched under the lock.
  private let lock = Lock()
  private var calls: [UInt64: LeasedCall] = [:]
  private var last: UInt64 = 0

  func insert(_ call: LeasedCall) -> UInt64 {
    lock.withLock {
      last += 1
      call.number = last
      calls[last] = call
      return last
    }
  }

  /// For the one that answers or cancels it.
  func take(_ number: UInt64) -> LeasedCall? {
    lock.withLock { calls.removeValue(forKey: number) }
  }
}
