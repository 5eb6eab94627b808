import AloftQueue
import AloftSystem

/// Reports a queue's water marks to the program, one call at a time, however many threads cross
/// them.
final class QueuePressure: @unchecked Sendable {
  // @unchecked: the lock guards all that changes.
  private let call: @Sendable (Bool) -> Void
  private let lock = Lock()
  private var isReporting = false
  private var hasChanged = false
  private var reported = false

  init(_ call: @escaping @Sendable (Bool) -> Void) { self.call = call }

  /// Reports that a mark was crossed. If another thread is reporting already, it reports this
  /// change as well.
  func report(_ queue: borrowing MPMCQueue) {
    let isMine = lock.withLock { () -> Bool in
      hasChanged = true
      if isReporting { return false }
      isReporting = true
      return true
    }
    guard isMine else { return }
    while true {
      let level = queue.counters.isAboveHighWater
      let next = lock.withLock { () -> Bool? in
        if level == reported && !hasChanged {
          isReporting = false
          return nil
        }
        hasChanged = false
        return level
      }
      guard let next else { return }
      if next != reported {
        reported = next
        call(next)
      }
    }
  }
}
