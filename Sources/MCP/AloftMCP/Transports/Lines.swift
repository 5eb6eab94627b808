internal import AloftSystem
internal import Synchronization

/// Reads lines of a descriptor, and blocks meanwhile.
package struct LineReader {
  /// Longer lines are no messages: arguments with a large file in them stay below it.
  static let lengthMax = 64 << 20

  let descriptor: Int32

  package init(descriptor: Int32) { self.descriptor = descriptor }

  /// Calls `body` for each line that has something in it, without its end (LF or CRLF), and
  /// `tooLong` for each that is longer than allowed. Returns at the end of the input.
  package func forEach(tooLong: () -> Void, _ body: ([UInt8]) -> Void) {
    var line: [UInt8] = []
    var isTooLong = false
    func end() {
      if line.last == UInt8(ascii: "\r") { line.removeLast() }
      if isTooLong { tooLong() } else if !line.isEmpty { body(line) }
      line = []
      isTooLong = false
    }
    while let part = read() {
      var rest = part[...]
      while let newline = rest.firstIndex(of: UInt8(ascii: "\n")) {
        line += rest[..<newline]
        end()
        rest = rest[(newline + 1)...]
      }
      line += rest
      if line.count > Self.lengthMax {
        isTooLong = true
        line = []
      }
    }
    end()
  }

  /// What has arrived; nil at the end.
  private func read() -> [UInt8]? {
    while true {
      var failure: Int32 = 0
      let part = unsafe [UInt8](unsafeUninitializedCapacity: 1 << 16) { buffer, count in
        count = unsafe Glibc.read(descriptor, buffer.baseAddress, buffer.count)
        if count < 0 { (count, failure) = (0, errno) }
      }
      if !part.isEmpty { return part }
      guard mayRetry(descriptor, POLLIN, after: failure) else { return nil }
    }
  }
}

/// Writes lines to a descriptor on a thread of its own, so that a peer that doesn't read holds up
/// nobody else.
@safe
package final class LineWriter: @unchecked Sendable {
  private struct State {
    var waiting: [UInt8] = []
    /// Those of its lines that are signals.
    var signals: Set<[UInt8]> = []
    var isFinished = false
    var isBroken = false
  }

  /// Above this the reader of requests pauses.
  private static let waitingMax = 16 << 20

  private let descriptor: Int32
  private let state = Mutex(State())
  // @unchecked: semaphores are made for several threads, and stay where they are until `deinit`.
  private let work = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
  private let ended = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)

  package init(descriptor: Int32) {
    self.descriptor = descriptor
    unsafe sem_init(work, 0, 0)
    unsafe sem_init(ended, 0, 0)
    runThread { self.run() }
  }

  deinit {
    unsafe sem_destroy(work)
    unsafe sem_destroy(ended)
    unsafe work.deallocate()
    unsafe ended.deallocate()
  }

  /// The peer has closed its end.
  var isBroken: Bool { state.withLock { $0.isBroken } }

  /// - Parameter isSignal: it says that something has changed, and is left out while the same line
  ///   waits. So a peer that doesn't read costs no more the more changes.
  package func write(_ line: [UInt8], isSignal: Bool = false) {
    state.withLock { state in
      if state.isBroken || isSignal && !state.signals.insert(line).inserted { return }
      state.waiting += line
      state.waiting.append(UInt8(ascii: "\n"))
    }
    unsafe sem_post(work)
  }

  /// The peer is far behind with reading.
  package var isFull: Bool {
    state.withLock { $0.waiting.count > Self.waitingMax && !$0.isBroken }
  }

  func waitForRoom() {
    while isFull { usleep(1_000) }
  }

  /// Waits until all is written, for a second at most.
  package func finish() {
    state.withLock { $0.isFinished = true }
    unsafe sem_post(work)
    var end = timespec()
    unsafe clock_gettime(CLOCK_REALTIME, &end)
    end.tv_sec += 1
    while unsafe sem_timedwait(ended, &end) != 0, errno == EINTR {}
  }

  private func run() {
    // SIGPIPE is blocked on this thread: a peer that is gone is reported by EPIPE.
    while true {
      while unsafe sem_wait(work) != 0 {}
      let (bytes, isFinished) = state.withLock { state in
        defer { (state.waiting, state.signals) = ([], []) }
        return (state.waiting, state.isFinished)
      }
      if !writeAll(bytes) { state.withLock { $0.isBroken = true } }
      if isFinished, state.withLock({ $0.waiting.isEmpty || $0.isBroken }) { break }
    }
    unsafe sem_post(ended)
  }

  private func writeAll(_ bytes: [UInt8]) -> Bool {
    var written = 0
    while written < bytes.count {
      let count = unsafe bytes.withUnsafeBytes { all in
        unsafe Glibc.write(descriptor, all.baseAddress! + written, all.count - written)
      }
      guard count > 0 || mayRetry(descriptor, POLLOUT, after: errno) else { return false }
      written += max(count, 0)
    }
    return true
  }
}

/// Waits until a descriptor is ready that the parent process has made non-blocking.
private func mayRetry(_ descriptor: Int32, _ event: Int32, after failure: Int32) -> Bool {
  guard failure == EAGAIN else { return failure == EINTR }
  var wanted = pollfd(fd: descriptor, events: Int16(event), revents: 0)
  return unsafe poll(&wanted, 1, -1) >= 0 || errno == EINTR
}

/// Runs `body` on a thread of its own, which ends with it.
package func runThread(_ body: @escaping @Sendable () -> Void) {
  let status = startThread(named: "aloft-mcp-io", body)
  guard status == 0 else { fatalError("the system starts no further thread (error \(status))") }
}
