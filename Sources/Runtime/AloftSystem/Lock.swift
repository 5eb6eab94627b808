/// A lock of the operating system: for state off the hot path, and held for a few instructions.
@safe
package final class Lock: @unchecked Sendable {
  // @unchecked: the pointer is immutable, and the system guards what it points to.
  let mutex: UnsafeMutablePointer<pthread_mutex_t>

  package init() {
    unsafe mutex = .allocate(capacity: 1)
    unsafe mutex.initialize(to: pthread_mutex_t())
    unsafe pthread_mutex_init(mutex, nil)
  }

  deinit {
    unsafe pthread_mutex_destroy(mutex)
    unsafe mutex.deallocate()
  }

  package func withLock<Value>(_ body: () -> Value) -> Value {
    lock()
    defer { unlock() }
    return body()
  }

  // For callers whose borrowed values can't be used in a closure.
  package func lock() { unsafe _ = pthread_mutex_lock(mutex) }
  package func unlock() { unsafe _ = pthread_mutex_unlock(mutex) }
}
