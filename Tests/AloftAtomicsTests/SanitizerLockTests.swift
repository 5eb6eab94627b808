import Glibc
import Synchronization
import TestSupport
import Testing

/// Proof that ThreadSanitizer tells a right use of `Mutex` and of continuations from a wrong one,
/// with Tests/Support/ThreadSanitizer linked. `script/sanitize` runs each test by itself: those
/// named `race...` must be reported, and the others must not.
@Suite(.enabled(if: getenv("ALOFT_BROKEN_TWIN") != nil))
struct SanitizerLockTests {
  private final class Shared: @unchecked Sendable {
    // @unchecked: whether `count` is used rightly is the question to the sanitizer.
    let lock: Mutex<Void> = Mutex(())
    let otherLock: Mutex<Void> = Mutex(())
    var count: Int = 0
  }

  @Test("One thread takes the lock and the other forgets it")
  func raceBesideLock() {
    let shared: Shared = Shared()
    runThreads([
      { for _ in 0..<1_000 { shared.lock.withLock { _ in shared.count += 1 } } },
      { for _ in 0..<1_000 { shared.count += 1 } },
    ])
  }

  @Test("Two threads guard one value with a lock each")
  func raceUnderTwoLocks() {
    let shared: Shared = Shared()
    runThreads([
      { for _ in 0..<1_000 { shared.lock.withLock { _ in shared.count += 1 } } },
      { for _ in 0..<1_000 { shared.otherLock.withLock { _ in shared.count += 1 } } },
    ])
  }

  @Test("A thread goes on writing after it has resumed the task that writes next")
  func raceAfterResumption() async {
    let shared: Shared = Shared()
    let isWritten: Atomic<Bool> = Atomic(false)
    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
      Self.detach {
        continuation.resume()
        shared.count += 1
        isWritten.store(true, ordering: .relaxed)
      }
    }
    while !isWritten.load(ordering: .relaxed) { usleep(100) }
    shared.count += 1
  }

  /// Each holder sleeps, so the others wait in the kernel, which hands the lock on.
  @Test("Threads contend for a lock, and all take it")
  func contendedLock() {
    let shared: Shared = Shared()
    let count: @Sendable () -> Void = {
      for _ in 0..<100 {
        shared.lock.withLock { _ in
          shared.count += 1
          usleep(100)
        }
      }
    }
    runThreads([count, count, count])
    #expect(shared.count == 300)
  }

  @Test("A thread resumes a task before that has suspended")
  func earlyResumption() async {
    let shared: Shared = Shared()
    let isResumed: Atomic<Bool> = Atomic(false)
    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
      Self.detach {
        shared.count += 1
        continuation.resume()
        isResumed.store(true, ordering: .relaxed)
      }
      // A relaxed load waits for the thread without ordering anything.
      while !isResumed.load(ordering: .relaxed) { usleep(100) }
    }
    shared.count += 1
    #expect(shared.count == 2)
  }

  /// Starts a thread that nobody joins, for a join would order what it did.
  private static func detach(_ body: @escaping @Sendable () -> Void) {
    typealias Body = Outcome<@Sendable () -> Void>
    var thread: pthread_t = pthread_t()
    let code: Int32 = pthread_create(
      &thread, nil,
      { context in
        if let context { Unmanaged<Body>.fromOpaque(context).takeRetainedValue().value() }
        return nil
      }, Unmanaged.passRetained(Body(body)).toOpaque())
    precondition(code == 0, "no thread: \(code)")
    pthread_detach(thread)
  }
}
