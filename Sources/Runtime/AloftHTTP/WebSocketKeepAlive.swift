/// Decides when a WebSocket is pinged, and when its silent peer counts as gone.
struct WebSocketKeepAlive {
  /// What the socket does when its timer has fired.
  enum Action: Equatable {
    /// The peer has sent something during the interval, so the timer is started for the rest.
    case wait(ms: UInt32)
    /// The peer has been silent for a whole interval.
    case ping
    /// The peer is silent, but its answer to a ping couldn't be expected in time.
    case probe
    /// The peer has been silent for another interval after a ping.
    case reset
  }

  /// 0 if the socket is never pinged.
  let intervalMs: UInt32
  /// The low bits of the clock, which suffice because an interval is less than 2^31 ms.
  private var receivedAtMs: UInt32
  private var hasPinged: Bool = false

  init(interval: Duration?, nowMs: Int) {
    intervalMs = UInt32(interval?.wholeMilliseconds ?? 0)
    receivedAtMs = UInt32(truncatingIfNeeded: nowMs)
  }

  mutating func received(nowMs: Int) {
    receivedAtMs = UInt32(truncatingIfNeeded: nowMs)
    hasPinged = false
  }

  /// - Parameter isHeldUp: see `Connection.isHeldUp`.
  mutating func timerFired(nowMs: Int, isHeldUp: Bool) -> Action {
    let silentMs: UInt32 = UInt32(truncatingIfNeeded: nowMs) &- receivedAtMs
    if silentMs < intervalMs { return .wait(ms: intervalMs - silentMs) }
    let action: Action = isHeldUp ? .probe : hasPinged ? .reset : .ping
    hasPinged = action == .ping
    return action
  }
}
