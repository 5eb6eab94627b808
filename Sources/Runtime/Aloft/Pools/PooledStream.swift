internal import AloftEngine

/// Follows the requests and answers of a pooled ``AsyncConnection``, to tell its pool whether a
/// reset or the next borrower could get an answer that isn't its own.
final class PooledStream: @unchecked Sendable {
  // @unchecked: the variables are the connection's loop's; all else is immutable.
  private let watch: ResourceWatch
  /// Without framing, a read says nothing about how much of an answer is still to come.
  private let isFramed: Bool
  private var unanswered: Int = 0
  /// The watch counts these, because a resource may have several connections.
  private var isOutstanding: Bool = false {
    didSet { if isOutstanding != oldValue { watch.noteOutstanding(isOutstanding) } }
  }

  init(_ watch: ResourceWatch, isFramed: Bool) {
    self.watch = watch
    self.isFramed = isFramed
  }

  /// On the loop, before the writer goes on.
  func wrote() {
    unanswered += 1
    isOutstanding = true
  }

  /// On the loop, before the reader goes on. `hasMore`: further messages have arrived.
  func read(hasMore: Bool) {
    unanswered = isFramed ? max(unanswered - 1, 0) : 0
    isOutstanding = unanswered > 0 || hasMore
    watch.tellCheck(hasUnread: hasMore)
  }

  /// On the loop: a message has arrived that nobody waits for.
  func arrivedUnawaited() {
    isOutstanding = true
    watch.arrivedUnawaited()
  }

  /// Any thread: a read or a write is cancelled. Its borrower may catch that and end the lease as
  /// sound, while the answer is still under way.
  func interrupted() { watch.evict() }
}
