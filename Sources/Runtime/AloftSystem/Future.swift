/// A value that threads wait for. It is set once, and stays.
@safe
package final class Future<Value>: @unchecked Sendable {
  // @unchecked: `value` is accessed under the lock.
  private let lock = Lock()
  private let condition: UnsafeMutablePointer<pthread_cond_t>
  private var value: Value?

  package init() { unsafe condition = makeMonotonicCondition() }

  deinit {
    unsafe pthread_cond_destroy(condition)
    unsafe condition.deallocate()
  }

  /// Any thread.
  package func set(_ value: Value) {
    lock.withLock {
      self.value = value
      unsafe _ = pthread_cond_broadcast(condition)
    }
  }

  /// Blocks the thread until there is a value. Must not be called on an event loop.
  package func wait() -> Value {
    lock.withLock {
      while true {
        if let value { return value }
        unsafe pthread_cond_wait(condition, lock.mutex)
      }
    }
  }

  /// Blocks the thread until there is a value, or until the deadline: then this returns nil.
  package func wait(until deadline: Deadline) -> Value? {
    guard var end = deadline.time else { return wait() }
    return lock.withLock {
      while value == nil {
        if unsafe pthread_cond_timedwait(condition, lock.mutex, &end) == ETIMEDOUT { break }
      }
      return value
    }
  }
}
