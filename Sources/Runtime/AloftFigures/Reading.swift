package import AloftEngine
package import AloftPool

/// A figure as it stood when it was read. Names follow Prometheus' practice: `aloft_` before, the
/// unit and `_total` behind.
package struct Reading: Sendable {
  package enum Value: Sendable {
    /// Only ever grows.
    case total(UInt64)
    case totalSeconds(Double)
    case level(Double)
  }

  package let name: String
  package var labels: [(String, String)] = []
  package let value: Value
  /// What it is, in a sentence.
  package let help: String

  package init(name: String, labels: [(String, String)] = [], value: Value, help: String) {
    self.name = name
    self.labels = labels
    self.value = value
    self.help = help
  }

  package static func total(
    _ name: String, _ value: UInt64, _ help: String, _ labels: [(String, String)] = []
  ) -> Reading {
    Reading(name: "aloft_\(name)_total", labels: labels, value: .total(value), help: help)
  }

  package static func level(
    _ name: String, _ value: Int, _ help: String, _ labels: [(String, String)] = []
  ) -> Reading {
    Reading(name: "aloft_\(name)", labels: labels, value: .level(Double(value)), help: help)
  }

  package static func all(of statistics: Statistics) -> [Reading] {
    [
      .level("connections_open", statistics.open, "Connections that are open or being opened."),
      .total("connections_accepted", statistics.accepted, "Connections that were accepted."),
      .total("connections_connected", statistics.connected, "Connections that this side opened."),
      .total("connections_refused", statistics.refused, "Connections refused because of a limit."),
      .total("connections_closed", statistics.closed, "Connections that have ended."),
      .total("received_bytes", statistics.bytesReceived, "Bytes received."),
      .total("written_bytes", statistics.bytesWritten, "Bytes accepted for writing."),
      .total("loop_turns", statistics.turns, "Turns of the event loops."),
      .total("loop_sleeps", statistics.sleeps, "Turns in which a loop slept."),
      .total("timers_fired", statistics.timersFired, "Timers that fired."),
    ]
  }

  package static func all(
    of statistics: PoolStatistics, labels: [(String, String)]
  ) -> [Reading] {
    levels(of: statistics, labels) + [
      .total("pool_leases", statistics.leases, "Leases given.", labels),
      .total("pool_leases_waited", statistics.waited, "Leases that had to wait.", labels),
      .total(
        "pool_leases_timed_out", statistics.timedOut,
        "Requests for a lease that timed out.", labels),
      .total(
        "pool_leases_cancelled", statistics.cancelled,
        "Requests for a lease that were cancelled.", labels),
      .total(
        "pool_leases_refused", statistics.refused,
        "Requests for a lease that were refused.", labels),
      .total("pool_leases_reclaimed", statistics.reclaimed, "Leases that were taken back.", labels),
      .total("pool_resources_opened", statistics.opened, "Resources opened.", labels),
      .total(
        "pool_resources_overflowed", statistics.overflowed,
        "Resources opened beyond the pool's size.", labels),
      .total("pool_resources_closed", statistics.closed, "Resources closed.", labels),
      .total(
        "pool_open_failures", statistics.openFailures,
        "Failed attempts to open a resource.", labels),
      .total(
        "pool_checks_failed", statistics.checksFailed,
        "Resources closed because a check failed.", labels),
    ]
  }

  private static func levels(
    of statistics: PoolStatistics, _ labels: [(String, String)]
  ) -> [Reading] {
    [
      .level("pool_resources_in_use", statistics.inUse, "Resources lent.", labels),
      .level("pool_resources_idle", statistics.idle, "Idle resources.", labels),
      .level("pool_resources_opening", statistics.opening, "Resources being opened.", labels),
      .level("pool_waiting", statistics.waiting, "Requests that wait for a lease.", labels),
      .level(
        "pool_upstreams_down", statistics.upstreamsDown,
        "Upstreams on which attempts are suspended.", labels),
    ]
  }
}
