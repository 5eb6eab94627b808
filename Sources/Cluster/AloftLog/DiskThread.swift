package import AloftEngine
import AloftSystem
import Synchronization

/// Runs blocking jobs one after the other: a ``DiskThread``, or a simulated one.
package protocol JobThread: Sendable {
  /// Runs `work`, and then `done` on `loop`.
  func run<Value: Sendable>(
    _ work: @escaping @Sendable () -> Value, thenOn loop: EventLoop,
    _ done: @escaping @Sendable (Value) -> Void)
  /// It ends when all its jobs are done.
  func end()
}

/// A thread that runs jobs one after the other, for a loop that can't wait for a disk.
@safe
package final class DiskThread: JobThread, @unchecked Sendable {
  // @unchecked: `mutex` protects everything that the threads share.
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  private let changed = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
  private var waiting: [() -> Void] = []
  private var isEnding = false

  package init(named name: String = "aloft-disk") throws(RaftLogError) {
    unsafe mutex.initialize(to: pthread_mutex_t())
    unsafe changed.initialize(to: pthread_cond_t())
    unsafe pthread_mutex_init(mutex, nil)
    unsafe pthread_cond_init(changed, nil)
    // No thread joins it: its last job reports its end.
    let status = startThread(named: name) { [self] in live() }
    guard status == 0 else {
      throw RaftLogError(errno: status, message: "No thread can be made for the log.")
    }
  }

  deinit {
    unsafe pthread_cond_destroy(changed)
    unsafe pthread_mutex_destroy(mutex)
    unsafe changed.deallocate()
    unsafe mutex.deallocate()
  }

  /// Any thread.
  package func run(_ body: sending @escaping () -> Void) {
    unsafe pthread_mutex_lock(mutex)
    waiting.append(body)
    unsafe pthread_mutex_unlock(mutex)
    unsafe pthread_cond_signal(changed)
  }

  /// The loop takes `done` away from this thread, which may be preempted after its report, and must
  /// not keep a stopped owner alive meanwhile.
  package func run<Value: Sendable>(
    _ work: @escaping @Sendable () -> Value, thenOn loop: EventLoop,
    _ done: @escaping @Sendable (Value) -> Void
  ) {
    let pending = Mutex(Optional(done))
    run { @Sendable in
      let value: Value = work()
      loop.executeUnrefused { @Sendable in pending.withLock { $0.take() }?(value) }
    }
  }

  package func end() {
    unsafe pthread_mutex_lock(mutex)
    isEnding = true
    unsafe pthread_mutex_unlock(mutex)
    unsafe pthread_cond_signal(changed)
  }

  private func live() {
    while let bodies = next() {
      for body in bodies { body() }
    }
  }

  private func next() -> [() -> Void]? {
    unsafe pthread_mutex_lock(mutex)
    defer { unsafe pthread_mutex_unlock(mutex) }
    while waiting.isEmpty {
      if isEnding { return nil }
      unsafe pthread_cond_wait(changed, mutex)
    }
    defer { waiting = [] }
    return waiting
  }
}
