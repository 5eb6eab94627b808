import AloftSystem
import Synchronization

/// Lines for standard output or standard error. Writing one never waits, because a separate thread
/// writes them. While the reader is stuck, lines wait up to a limit; further ones are dropped and
/// counted, and the count is logged as soon as lines can be written again. A command's answer goes
/// to ``CommandOutput`` instead.
package final class Output: Sendable {
  package static let standard = Output(1)
  package static let error = Output(2)

  private static let isStandardReserved = Atomic<Bool>(false)
  /// Where a node says its addresses.
  static var addresses: Output { isStandardReserved.load(ordering: .relaxed) ? error : standard }

  /// Keeps an embedded node's lines off standard output. Call it before the node runs.
  package static func reserveStandard() { isStandardReserved.store(true, ordering: .relaxed) }

  /// Some thousand lines: if more are waiting, the reader has probably ended.
  private static let waitingMax = 1 << 20

  private struct State {
    var waiting: [[UInt8]] = []
    var waitingBytes = 0
    var lost = 0
    var lostTold = 0
    var isWriting = false
  }

  private let file: Int32
  private let state = Mutex(State())
  private let work: Semaphore

  private init(_ file: Int32) {
    self.file = file
    work = Semaphore()
    runOnThread(named: "aloft-output") { [self] in
      while true {
        work.wait()
        while let line = next() { write(line) }
      }
    }
  }

  /// Any thread.
  package func say(_ line: String) {
    let bytes = Array((line + "\n").utf8)
    state.withLock { state in
      if state.waitingBytes + bytes.count > Self.waitingMax {
        state.lost += 1
      } else {
        state.waiting.append(bytes)
        state.waitingBytes += bytes.count
      }
    }
    work.signal()
  }

  /// The number of dropped lines.
  package var lost: Int { state.withLock { $0.lost } }

  /// The number since the last call.
  func takeLost() -> Int {
    state.withLock { state in
      defer { state.lostTold = state.lost }
      return state.lost - state.lostTold
    }
  }

  /// Waits until everything is written, up to a time limit. If there is one, a reader that takes
  /// nothing gets a fifth of a second.
  package func flush(milliseconds limit: Int = .max) {
    var (left, patience) = (limit, min(limit, 200))
    while left > 0, patience > 0, !state.withLock({ $0.waiting.isEmpty && !$0.isWriting }) {
      usleep(1_000)
      guard limit != .max else { continue }
      left -= 1
      var room = pollfd(fd: file, events: Int16(POLLOUT), revents: 0)
      if unsafe poll(&room, 1, 0) == 0 { patience -= 1 }
    }
  }

  private func next() -> [UInt8]? {
    state.withLock { state in
      state.isWriting = !state.waiting.isEmpty
      guard !state.waiting.isEmpty else { return nil }
      let line = state.waiting.removeFirst()
      state.waitingBytes -= line.count
      return line
    }
  }

  private func write(_ line: [UInt8]) {
    if !Descriptors.write(line, to: file) { state.withLock { $0.lost += 1 } }
  }
}

/// A POSIX semaphore, for a thread to wait at. Lives as long as the process.
@safe
private struct Semaphore: @unchecked Sendable {
  // @unchecked: semaphores are made for several threads.
  private let inner: UnsafeMutablePointer<sem_t>

  init() {
    unsafe inner = .allocate(capacity: 1)
    unsafe inner.initialize(to: sem_t())
    let status = unsafe sem_init(inner, 0, 0)
    precondition(status == 0, "no semaphore: \(errno)")
  }

  func signal() { unsafe sem_post(inner) }
  func wait() { while unsafe sem_wait(inner) != 0 {} }
}

/// Starts a thread for a call that blocks.
func runOnThread(named name: String, _ body: @escaping @Sendable () -> Void) {
  let status = startThread(named: name, body)
  guard status == 0 else { fatalError("the system has no further thread (error \(status))") }
}
