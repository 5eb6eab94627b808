/// The times in which a node could serve no request, so that no session could be used.
struct Outages {
  /// In milliseconds, oldest first. The last one may still grow.
  private(set) var periods: [Range<UInt64>] = []
  private var servedAtMs: UInt64?
  /// The periods are exact from here on.
  private var startedAtMs: UInt64 = 0

  /// Requests outwait shorter ones.
  private static let lengthMinMs: UInt64 = 500
  private static let periodsMax: Int = 32

  /// Called at each tick. A time without ticks is an outage, too: the process was stopped.
  mutating func note(isServing: Bool, nowMs: UInt64) {
    if servedAtMs == nil {
      startedAtMs = nowMs
      servedAtMs = nowMs
    }
    defer { if isServing { servedAtMs = nowMs } }
    guard let start: UInt64 = servedAtMs, nowMs > start + Self.lengthMinMs else { return }
    if periods.last?.lowerBound == start { periods.removeLast() }
    periods.append(start..<nowMs)
    guard periods.count > Self.periodsMax else { return }
    // The oldest one is moved up to the next, which ends no session earlier.
    startedAtMs = periods[1].upperBound
    let length = UInt64(periods.removeFirst().count)
    periods[0] = periods[0].lowerBound - length..<periods[0].upperBound
  }

  mutating func skip(_ milliseconds: UInt64) { servedAtMs? += milliseconds }

  /// The times between them.
  var served: [Range<UInt64>] {
    var ranges: [Range<UInt64>] = []
    var start: UInt64 = startedAtMs
    for period in periods where period.lowerBound >= start {
      ranges.append(start..<period.lowerBound)
      start = period.upperBound
    }
    return ranges + [start..<max(start, servedAtMs ?? 0)]
  }
}

extension SessionOwner {
  /// Whether it answers for the slots that are ready.
  package var isServing: Bool { isAccepting && store.appliedIndex >= servedFrom }

  /// To be called every few milliseconds, before ``tick(now:)``: an outage isn't idle time.
  /// - Parameter intervalMs: for a simulation, the time that it has skipped since the last call.
  package func noteOutages(now: UInt64, intervalMs: UInt64 = 0) {
    if isServing { outages.skip(intervalMs) }
    outages.note(isServing: isServing, nowMs: now / 1_000_000)
  }
}
