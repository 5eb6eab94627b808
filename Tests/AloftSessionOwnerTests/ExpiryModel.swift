/// When the manual allows a session to end, in milliseconds of true time. It knows nothing of
/// owners, marks or reports.
struct ExpiryModel {
  var timeoutMs: UInt64
  /// The end of a firm lifetime, by the cluster's clock.
  var deadlineMs = UInt64.max
  var isAttached: Bool = false
  /// The time in which the cluster has served since the last use, and since the last long outage.
  private var idleMs: UInt64 = 0
  private var sinceLongOutageMs: UInt64 = 0
  private var outagesMs: UInt64 = 0

  init(timeoutMs: UInt64) { self.timeoutMs = timeoutMs }

  mutating func used() {
    idleMs = 0
    sinceLongOutageMs = 0
    outagesMs = 0
  }

  mutating func served(ms: UInt64) {
    idleMs += ms
    sinceLongOutageMs += ms
    if isAttached { used() }
  }

  /// Its length is measured by the cluster's clock.
  mutating func outage(ms: UInt64) {
    outagesMs += ms
    if ms >= timeoutMs / 10 { sinceLongOutageMs = 0 }
  }

  func mayEnd(clockMs: UInt64) -> Bool {
    clockMs >= deadlineMs || sinceLongOutageMs >= timeoutMs || idleMs >= 2 * timeoutMs
  }

  func mustHaveEnded(clockMs: UInt64) -> Bool {
    let limitMs: UInt64 = outagesMs < timeoutMs / 10 ? timeoutMs : 2 * timeoutMs
    return clockMs >= deadlineMs || idleMs > limitMs + timeoutMs / 4 + 10_000
  }
}
