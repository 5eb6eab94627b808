public import CAloftSystem

/// The task that runs on the calling thread.
@usableFromInline
package enum CurrentTask {
  /// Only to be compared; 0 outside of tasks. Swift's public calls give only a hash of it, which is
  /// no job's address.
  @inlinable @inline(__always)
  package static var address: UInt {
    #if ALOFT_PUBLIC_TASK_API
      unsafe withUnsafeCurrentTask { task in
        guard let task = unsafe task else { return 0 }
        return unsafe UInt(bitPattern: task.hashValue) | 1
      }
    #else
      aloft__current_task()
    #endif
  }

  /// As `Task.isCancelled`, but counts no reference.
  @inlinable @inline(__always)
  package static var isCancelled: Bool {
    #if ALOFT_PUBLIC_TASK_API
      Task.isCancelled
    #else
      aloft__task_is_cancelled()
    #endif
  }

  /// Call it behind the wait for a continuation. Swift's runtime shows ThreadSanitizer a release of
  /// the task at each resumption, but the acquire only if the task had suspended by then. Without
  /// this one, the first use of a value that came quickly is reported as a race.
  @inlinable @inline(__always)
  package static func acquireResumption() {
    #if !ALOFT_PUBLIC_TASK_API
      if aloft__has_thread_sanitizer() { aloft__sanitizer_acquire(address) }
    #endif
  }
}

extension UnownedJob {
  /// The address of the default actor whose waiting calls it runs; 0 for any other job.
  @inlinable @inline(__always)
  package var defaultActor: UInt { aloft__job_actor(unsafe unsafeBitCast(self, to: UInt.self)) }
}
