import AloftSystem

/// Asks the kernel whether a thread gets a processor, to tell a starved loop from a blocked one.
package struct ThreadProbe: Sendable {
  /// The thread at one moment.
  package struct Sample {
    private let timeNs: UInt64
    private let processorNs: UInt64
    /// It runs, or waits for nothing but a processor.
    package let isRunnable: Bool

    /// Both times count from any fixed moment.
    package init(timeNs: UInt64, processorNs: UInt64, isRunnable: Bool) {
      self.timeNs = timeNs
      self.processorNs = processorNs
      self.isRunnable = isRunnable
    }

    /// The percentage of the time for which the thread ran, if it wanted a processor at both
    /// moments, and had one for less than half of the time between them.
    package func starvedPercent(since earlier: Sample?) -> Int? {
      guard let earlier, earlier.isRunnable, isRunnable else { return nil }
      let elapsed: UInt64 = timeNs &- earlier.timeNs
      let ran: UInt64 = processorNs &- earlier.processorNs
      return ran < elapsed / 2 ? Int(100 * ran / elapsed) : nil
    }
  }

  private let path: [CChar]
  private var clock: clockid_t = 0

  /// For the calling thread.
  package init?() {
    path = Array("/proc/self/task/\(currentThreadID())/stat".utf8CString)
    guard unsafe pthread_getcpuclockid(pthread_self(), &clock) == 0 else { return nil }
  }

  /// Any thread. Nil without `/proc`, without a free descriptor, and after the thread's end.
  package func sample() -> Sample? {
    var used = timespec()
    guard unsafe clock_gettime(clock, &used) == 0, let state: UInt8 = state() else { return nil }
    return Sample(
      timeNs: BootClock.now(), processorNs: UInt64(used.tv_sec * 1_000_000_000 + used.tv_nsec),
      isRunnable: state == UInt8(ascii: "R"))
  }

  /// The file begins like `812 (name) R`, and the name, of at most 15 bytes, may have brackets.
  private func state() -> UInt8? {
    let file: Int32 = unsafe open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { close(file) }
    var text: SIMD32<UInt8> = .init()
    var index: Int = unsafe read(file, &text, text.scalarCount) - 3
    while index >= 0, text[index] != UInt8(ascii: ")") { index -= 1 }
    return index >= 0 ? text[index + 2] : nil
  }
}
