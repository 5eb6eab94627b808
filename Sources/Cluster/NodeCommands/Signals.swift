import AloftSystem
import Synchronization

/// SIGTERM, SIGINT and SIGHUP, and `stop`, as a stream of requests.
final class Signals: Sendable {
  enum Request { case stop, leave, reload }

  let requests: AsyncStream<Request>
  private let continuation: AsyncStream<Request>.Continuation
  /// It was asked to leave, so its end isn't a failure.
  let isLeaving = Atomic<Bool>(false)
  private let isOver = Atomic<Bool>(false)
  private let isToStop = Atomic<Bool>(false)
  private let whenLate = Mutex<(@Sendable () -> Void)?>(nil)

  /// The limit for stopping after a signal. Its sender waits, and the data on disk tolerates any
  /// end.
  private static let patienceMicroseconds: UInt32 = 900_000

  init() { (requests, continuation) = AsyncStream.makeStream() }

  /// Only once in a process. It uses handlers, because blocked signals can't be waited for: Swift's
  /// main thread waits in a call that lets them through.
  /// - Parameter leavesFirst: the first SIGTERM or SIGINT is a request to leave.
  func trap(leavesFirst: Bool = false) throws {
    var pipes: [Int32] = [0, 0]
    guard unsafe pipe(&pipes) == 0 else { throw UserError("no pipe is left") }
    unsafe pipeEnd = pipes[1]
    for number in [SIGTERM, SIGINT, SIGHUP] {
      var action = sigaction()
      unsafe action.__sigaction_handler.sa_handler = { number in
        let before = errno
        var byte = UInt8(truncatingIfNeeded: number)
        _ = unsafe write(pipeEnd, &byte, 1)
        errno = before
      }
      action.sa_flags = SA_RESTART
      unsafe sigaction(number, &action, nil)
    }
    // The parent process may have blocked them.
    var all = sigset_t()
    unsafe sigfillset(&all)
    unsafe pthread_sigmask(SIG_UNBLOCK, &all, nil)
    let end = pipes[0]
    runOnThread(named: "aloft-signals") { [self] in
      var byte: UInt8 = 0
      var leaves: Bool = leavesFirst
      while true {
        let count = unsafe read(end, &byte, 1)
        if count == 1, Int32(byte) == SIGHUP {
          reload()
        } else if count == 1 {
          if leaves { continuation.yield(.leave) } else { stop() }
          leaves = false
        }
        if count == 0 || count < 0 && errno != EINTR { return }
      }
    }
  }

  /// The node must end in time: if something delays its end, `body` is called, on a thread of its
  /// own, and doesn't return.
  func onLate(_ body: @escaping @Sendable () -> Void) { whenLate.withLock { $0 = body } }

  func leave() { continuation.yield(.leave) }

  func reload() { continuation.yield(.reload) }

  /// Any thread; idempotent.
  func stop() {
    guard !isToStop.exchange(true, ordering: .acquiringAndReleasing) else { return }
    continuation.yield(.stop)
    runOnThread(named: "aloft-signals") { [self] in
      usleep(Self.patienceMicroseconds)
      whenLate.withLock { $0 }?()
    }
  }

  /// Whether the node has to stop.
  var isStopping: Bool { isToStop.load(ordering: .acquiring) }

  /// The node has ended.
  var hasEnded: Bool { isOver.load(ordering: .sequentiallyConsistent) }

  /// The node has ended by itself; the request that asked it to leave is answered first.
  func ended() {
    isOver.store(true, ordering: .sequentiallyConsistent)
    if !isLeaving.load(ordering: .sequentiallyConsistent) { stop() }
  }
}

/// The descriptor to which the handler writes: set before the handler is installed, and never
/// again.
private nonisolated(unsafe) var pipeEnd: Int32 = -1
