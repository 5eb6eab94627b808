/// What the sessions of one remote server have learnt of it. A probe can't see that calls fail.
final class RemoteHealth {
  /// After so many failed calls in a row the server counts as down.
  private static let failuresMax: Int = 3
  /// Without further calls a failure is shown for this long.
  private static let memory: Duration = .seconds(60)
  /// After status 429 without `Retry-After`.
  private static let usualPause: Duration = .seconds(5)

  private let now: () -> Duration
  /// If this is one principal's: that of the whole server.
  private let common: RemoteHealth?
  /// A tool call is among the failures, so a list that works doesn't end them.
  private var hasFailedCall: Bool = false
  /// The principal's health, if all the failures are status 500 for one: its key may be the cause.
  private var suspect: ObjectIdentifier?
  private var limit: (end: Duration, reason: String)?
  private var failure: (count: Int, time: Duration, reason: String)?
  /// A proxy holds back the head of the server's own stream until its first event.
  var delaysStreamHead: Bool = false

  init(sharing common: RemoteHealth? = nil, now: @escaping () -> Duration) {
    self.common = common
    self.now = now
  }

  /// The server has asked for a pause, in which the gateway sends no request of its own.
  var isLimited: Bool { limit.map { now() < $0.end } ?? false }

  /// Why its calls fail; nil unless they do so again and again.
  var problem: String? {
    guard let recent, recent.count >= Self.failuresMax, suspect == nil else { return nil }
    return "its calls fail: \(recent.reason)"
  }

  var warnings: [String] {
    if isLimited, let limit { return ["it has asked for a pause: \(limit.reason)"] }
    guard problem == nil, let recent else { return [] }
    return ["its last call has failed: \(recent.reason)"]
  }

  var lastFailure: String? { isLimited ? limit?.reason : recent?.reason }

  private var recent: (count: Int, time: Duration, reason: String)? {
    failure.flatMap { now() < $0.time + Self.memory ? $0 : nil }
  }

  /// Takes the head of a response that is no success.
  func refused(_ head: OutboundRequest.Head, reason: String) {
    guard head.status == 429 else { return }
    limit = (now() + (head.retryAfter ?? Self.usualPause), reason)
  }

  /// A tool call has failed, or a principal's handshake or list.
  /// - Parameter status: nil without a response.
  func requestFailed(_ reason: String, status: Int?, isCall: Bool) {
    // One principal's wrong key or spent quota says nothing about the server.
    let isOwnFault: Bool = status.map { 400..<500 ~= $0 && $0 != 404 && $0 != 408 } ?? false
    guard let common, !isOwnFault else { return count(reason, isCall: isCall, suspect: nil) }
    common.count(reason, isCall: isCall, suspect: status == 500 ? ObjectIdentifier(self) : nil)
  }

  private func count(_ reason: String, isCall: Bool, suspect: ObjectIdentifier?) {
    guard !isLimited else { return }
    self.suspect = recent == nil || self.suspect == suspect ? suspect : nil
    hasFailedCall = isCall || hasFailedCall && recent != nil
    failure = ((recent?.count ?? 0) + 1, now(), reason)
  }

  func callSucceeded() {
    (failure, limit) = (nil, nil)
    common?.failure = nil
  }

  /// Only a principal's list counts, because only such a list counts when it fails.
  func listSucceeded() {
    guard let common else { return }
    for health in [self, common] where !health.hasFailedCall { health.failure = nil }
  }
}
