package import AloftSession
import Synchronization

/// The reader behind `subscribe`: a held position in a feed, from which a task pulls events.
@usableFromInline
package final class OutboxReader: Sendable {
  private struct State {
    /// Nil before the beginning and after the end.
    var feed: EventFeed?
    var position: UInt64 = 0
    var taken: ArraySlice<NumberedEvent> = []
  }

  private let state = Mutex(State())
  private let detach: @Sendable () -> Void

  package init(detach: @escaping @Sendable () -> Void) { self.detach = detach }

  deinit { close() }

  /// For a reader without a task. Nil before the beginning and after the end.
  package var feed: EventFeed? { state.withLock(\.feed) }

  /// Returns false if the feed doesn't have the events from that position on.
  @discardableResult
  package func begin(_ feed: EventFeed, at position: UInt64) -> Bool {
    guard feed.hold(position) else { return false }
    state.withLock { $0 = State(feed: feed, position: position) }
    return true
  }

  /// Nil when the task is cancelled, and after a failure.
  package func next() async throws -> NumberedEvent? {
    while !Task.isCancelled {
      if let event = state.withLock({ $0.taken.popFirst() }) { return event }
      let now: State = state.withLock {
        if $0.taken.isEmpty { $0.taken = [] }
        return $0
      }
      guard let feed = now.feed else { break }
      await feed.wait(for: now.position)
      if let failure = state.withLock({ Self.refill(&$0) }) {
        close()
        throw failure
      }
    }
    close()
    return nil
  }

  private static func refill(_ state: inout State) -> SessionFailure? {
    guard let feed = state.feed, state.taken.isEmpty else { return nil }
    switch feed.read(from: state.position, bytesMax: EventFeed.taskBatchBytes) {
    case .events(let events, _):
      let next: UInt64 = events[events.count - 1].number + 1
      guard feed.move(state.position, to: next) else { return loss(from: state.position) }
      state.position = next
      state.taken = events[...]
      return nil
    case _ where feed.hasDropped(state.position): return loss(from: state.position)
    case .nothing: return nil
    case .ended(let reason): return SessionFailure(SessionOutcome(reason))
    }
  }

  private static func loss(from position: UInt64) -> SessionFailure {
    SessionFailure(
      .limit,
      "the subscriber is more than \(EventRing.usualCapacity >> 20) MiB behind, and has lost "
        + "acknowledged events from number \(position) on: subscribe again for those that are left")
  }

  private func close() {
    let last: State = state.withLock { exchange(&$0, with: State()) }
    last.feed?.release(last.position)
    detach()
  }
}

extension SessionAccess {
  /// With a feed of the reader's own.
  @usableFromInline
  package func follow(
    _ session: ID, from: UInt64, countsAsUse: Bool, by reader: OutboxReader, milliseconds: UInt32,
    _ answer: @escaping Wrote
  ) -> AnyObject? {
    let feed = EventFeed(start: from)
    reader.begin(feed, at: from)
    return attach(
      session, from: from, countsAsUse: countsAsUse, milliseconds: milliseconds,
      { outcome, _ in answer(outcome) },
      told: { feed.append(SessionEvents(first: $0, events: [$1])) }, ended: feed.end)
  }

  /// An attachment that counts as use.
  package func attach(
    _ session: ID, from: UInt64?, milliseconds: UInt32, _ answer: @escaping Viewed,
    told: @escaping (UInt64, [UInt8]) -> Void, ended: @escaping (SessionCode) -> Void
  ) -> AnyObject? {
    attach(
      session, from: from, countsAsUse: true, milliseconds: milliseconds, answer, told: told,
      ended: ended)
  }
}
