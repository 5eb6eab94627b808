/// A pool's present state, and counts since its start.
public struct PoolStatistics: Sendable {
  /// Resources that are lent.
  public package(set) var inUse = 0
  /// Idle resources.
  public package(set) var idle = 0
  /// Resources that are being opened.
  public package(set) var opening = 0
  /// Requests that wait for a lease.
  public package(set) var waiting = 0
  /// Leases so far.
  public package(set) var leases: UInt64 = 0
  /// Leases that had to wait, for a resource to be returned or opened.
  public package(set) var waited: UInt64 = 0
  /// Resources that were opened.
  public package(set) var opened: UInt64 = 0
  /// Failed attempts to open a resource.
  public package(set) var openFailures: UInt64 = 0
  /// Resources that were closed, for any reason.
  public package(set) var closed: UInt64 = 0
  /// Of those opened, beyond `size`.
  public package(set) var overflowed: UInt64 = 0
  /// Requests that timed out.
  public package(set) var timedOut: UInt64 = 0
  /// Requests that were cancelled while they waited.
  public package(set) var cancelled: UInt64 = 0
  /// Requests that were refused because there were too many waiters, the upstream was down, or the
  /// pool was closed.
  public package(set) var refused: UInt64 = 0
  /// Resources that were taken back from borrowers that held them for too long, or have ended.
  public package(set) var reclaimed: UInt64 = 0
  /// Resources that were closed because a check failed.
  public package(set) var checksFailed: UInt64 = 0
  /// Upstreams on which attempts are suspended at present.
  public package(set) var upstreamsDown = 0
  package var waits = WaitHistogram()

  package init() {}

  /// The time within which this percentage of waits was over, up to a quarter too high; zero if
  /// there were none. Refused requests count as well.
  public func wait(percentile: Double) -> Duration {
    .nanoseconds(Int64(clamping: waits.percentile(percentile)))
  }

  /// The longest wait.
  public var waitMax: Duration { .nanoseconds(Int64(clamping: waits.max)) }
}
