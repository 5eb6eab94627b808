/// The overload state of a node or of a session client, which all of its queues share. "Overload"
/// in docs/internals/CLUSTER.md has the whole law. Times are in nanoseconds.
///
/// A source of requests is overloaded for a second after any queue has refused one of them for its
/// age. ``WaitLimit`` then allows that source's requests only a short wait.
package final class Overload {
  /// Whose requests fill a queue. One source's overload doesn't shorten the waits of another.
  package enum Source: Hashable {
    /// A principal's writes that wait for the storage.
    case writes(Principal)
    /// A principal's other requests.
    case reads(Principal)
    /// More principals than an owner can serve in time, although each of them writes little.
    case crowd
  }

  private struct Episode {
    let endsAt: UInt64
    /// The time limit of the refused request that has begun the episode.
    let limitNs: UInt64
  }

  /// A request that has taken less time than this hasn't waited.
  package static var quickNs: UInt64 { 50_000_000 }
  /// The bytes that a request costs a queue beside its own.
  package static var overheadBytes: Int { 128 }
  /// An overload ends when nothing was refused for so long.
  private static var calmNs: UInt64 { 1_000_000_000 }

  /// An operator's limit for the wait of writes, which replaces the shares of their time limits.
  package var waitMaxNs: UInt64?
  private var episodes: [Source: Episode] = [:]
  /// No episode lasts beyond this time, which saves most requests the look-up.
  @safe @exclusivity(unchecked) private var endsAt: UInt64 = 0
  private var cleanupAt: UInt64 = 0

  /// Creates the state of a process in which no source is overloaded.
  package init(waitMaxNs: UInt64? = nil) { self.waitMaxNs = waitMaxNs }

  /// Whether any source is overloaded.
  func isActive(now: UInt64) -> Bool { now < endsAt }

  /// Whether the source is overloaded for a request with that time limit. The refusal of an
  /// impatient caller doesn't concern those that wait over twice as long.
  @inline(__always)
  package func concerns(_ source: Source, limitNs: UInt64 = 0, now: UInt64) -> Bool {
    guard isActive(now: now), let episode: Episode = episodes[source] else { return false }
    return now < episode.endsAt && limitNs / 2 <= episode.limitNs
  }

  /// Marks a request that leaves the process, if its source is overloaded here.
  @inline(__always)
  package func mark(_ age: inout RequestAge, of source: Source, deadline: UInt64, now: UInt64) {
    if concerns(source, limitNs: age.limitNs(until: deadline), now: now) { age.isOfOverload = true }
  }

  /// Begins or prolongs the source's overload.
  func noteRefusal(of source: Source, limitNs: UInt64, now: UInt64) {
    // A prolonged episode keeps its limit, or it would spread to ever more patient callers.
    let former: Episode? = concerns(source, limitNs: limitNs, now: now) ? episodes[source] : nil
    endsAt = max(endsAt, now + Self.calmNs)
    episodes[source] = Episode(endsAt: endsAt, limitNs: former?.limitNs ?? limitNs)
    guard now >= cleanupAt else { return }
    cleanupAt = endsAt
    episodes = episodes.filter { now < $1.endsAt }
  }
}
