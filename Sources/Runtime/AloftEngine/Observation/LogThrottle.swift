import AloftSystem

/// Bounds the rate of a log's lines, separately for each key, so that a flood of one kind of event
/// hides no other kind. Any thread may use it.
///
/// A key's first event is written at once. Further events within the interval are added to a
/// summary, which is written when the interval is over.
final class LogThrottle<Key: Hashable & Sendable, Summary: Sendable>: Sendable {
  private struct Entry {
    var nextLineMs: UInt64 = 0
    var hasTimer: Bool = false
    var summary: Summary?
  }

  private let entries: Locked<[Key: Entry]> = .init([:])
  private let intervalMs: UInt64
  private let clockNs: @Sendable () -> UInt64
  private let write: @Sendable (Key, Summary) -> Void

  init(
    intervalMs: UInt64, clockNs: @escaping @Sendable () -> UInt64,
    write: @escaping @Sendable (Key, Summary) -> Void
  ) {
    self.intervalMs = intervalMs
    self.clockNs = clockNs
    self.write = write
  }

  deinit { flush() }

  /// Records an event.
  ///
  /// - Parameters:
  ///   - key: The kind of the event.
  ///   - loop: The calling thread's loop, whose timer writes a summary. Without a loop, the summary
  ///     is written with the key's next event, or by `flush()`.
  ///   - summarize: Adds the event to the summary of the events since the key's last line.
  func record(_ key: Key, timedBy loop: EventLoop?, _ summarize: (Summary?) -> Summary) {
    let nowMs: UInt64 = clockNs() / 1_000_000
    let waitMs: UInt64? = entries.withLock { entries in
      var entry: Entry = entries[key] ?? Entry()
      entry.summary = summarize(entry.summary)
      let hadTimer: Bool = exchange(&entry.hasTimer, with: true)
      entries[key] = entry
      return hadTimer ? nil : max(entry.nextLineMs, nowMs) - nowMs
    }
    guard let waitMs else { return }
    guard waitMs > 0 else { return writeSummary(of: key, nowMs: nowMs) }
    let timer: TimerID? = loop?.timers.start(afterMilliseconds: waitMs) { [self] in
      writeSummary(of: key, nowMs: nowMs + waitMs)
    }
    if timer == nil { entries.withLock { $0[key]?.hasTimer = false } }
  }

  /// Writes all pending summaries. A loop calls this when it ends, because its timers end with it.
  func flush() {
    for (key, entry) in entries.withLock({ exchange(&$0, with: [:]) }) {
      if let summary: Summary = entry.summary { write(key, summary) }
    }
  }

  private func writeSummary(of key: Key, nowMs: UInt64) {
    let next = Entry(nextLineMs: nowMs + intervalMs)
    let summary: Summary? = entries.withLock { $0.updateValue(next, forKey: key) }?.summary
    if let summary { write(key, summary) }
  }
}
