/// Wakes one thread, again and again. A ring that finds nobody waiting is kept.
@safe
package final class Doorbell: @unchecked Sendable {
  // @unchecked: `hasRung` is accessed under the lock.
  private let lock: Lock = .init()
  private let condition: UnsafeMutablePointer<pthread_cond_t>
  private var hasRung: Bool = false

  package init() { unsafe condition = makeMonotonicCondition() }

  deinit {
    unsafe pthread_cond_destroy(condition)
    unsafe condition.deallocate()
  }

  /// Any thread.
  package func ring() {
    lock.lock()
    hasRung = true
    lock.unlock()
    unsafe pthread_cond_signal(condition)
  }

  /// Blocks the thread until the bell has rung or the deadline has passed. Returns whether it rang.
  package func wait(until deadline: Deadline) -> Bool {
    lock.lock()
    defer {
      hasRung = false
      lock.unlock()
    }
    while !hasRung {
      if var end: timespec = deadline.time {
        if unsafe pthread_cond_timedwait(condition, lock.mutex, &end) == ETIMEDOUT { break }
      } else {
        unsafe pthread_cond_wait(condition, lock.mutex)
      }
    }
    return hasRung
  }
}

/// A condition variable whose timed waits use the clock of `Deadline`. The caller frees it.
func makeMonotonicCondition() -> UnsafeMutablePointer<pthread_cond_t> {
  let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
  unsafe condition.initialize(to: pthread_cond_t())
  var attributes = pthread_condattr_t()
  unsafe pthread_condattr_init(&attributes)
  unsafe pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
  unsafe pthread_cond_init(condition, &attributes)
  unsafe pthread_condattr_destroy(&attributes)
  return unsafe condition
}
