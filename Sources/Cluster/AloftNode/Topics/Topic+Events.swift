internal import AloftClientCore
internal import AloftCluster
public import AloftSession

extension Topic {
  /// What a reader gets. Each has the cursor from which to resume behind it.
  public enum Item: Hashable, Sendable {
    /// The next event.
    case event([UInt8], TopicCursor)
    /// Events may be missing here. The oldest one of the history follows.
    case gap(TopicCursor)
  }

  /// A topic's events, which a task pulls at its own pace. A slow reader costs only its position.
  ///
  /// The sequence ends when its task is cancelled. It throws ``SessionFailure`` with `notAccepting`
  /// when its node has ended, or has been cut off for ten seconds.
  public struct Events: AsyncSequence, Sendable {
    let topic: Topic
    let cursor: Cursor?
    let start: TopicStart

    /// Each iteration has a position of its own.
    public func makeAsyncIterator() -> AsyncIterator {
      AsyncIterator(topic: topic, start: start, cursor: cursor)
    }

    /// Reads item by item.
    public struct AsyncIterator: AsyncIteratorProtocol {
      let topic: Topic
      let start: TopicStart
      var cursor: Cursor?
      var feed: TopicFeed?
      var taken: ArraySlice<NumberedEvent> = []

      /// The next item; nil when the task is cancelled.
      public mutating func next() async throws -> Item? {
        while !Task.isCancelled {
          guard let feed, let cursor else {
            if let gap = try await open() { return gap }
            continue
          }
          if let event = taken.first {
            let isNext: Bool = event.number == cursor.number + 1
            let behind = Cursor(
              epoch: feed.epoch, number: event.number - (isNext ? 0 : 1),
              proof: isNext ? event.proof : nil)
            self.cursor = behind
            guard isNext else { return .gap(behind) }
            taken.removeFirst()
            if !feed.revocation.isOne(event.bytes) {
              return .event(event.bytes, behind)
            }
            continue
          }
          try await refill(feed, from: cursor.number + 1)
        }
        return nil
      }

      /// Returns a gap if there is one.
      private mutating func open() async throws -> Item? {
        let opened: NodeTopics.Opened = try await topic.open(after: cursor, wantsFeed: true)
        let first: Cursor = opened.bounds.resolve(cursor, else: start)
        feed = opened.feed
        defer { cursor = first }
        return opened.bounds.hasGap(after: cursor) ? .gap(first) : nil
      }

      private mutating func refill(_ source: TopicFeed, from position: UInt64) async throws {
        taken = []
        switch source.read(from: position, bytesMax: EventFeed.taskBatchBytes) {
        case .events(let events, let hasMore):
          taken = events[...]
          // A replay must not keep its thread.
          if hasMore { await Task.yield() }
        case .nothing: await source.wait(for: position)
        case .ended(let reason):
          feed = nil
          // The next topic of this name follows, behind a gap.
          if reason.isAbsent { return }
          if let failure = SessionFailure(SessionOutcome(reason)) { throw failure }
        }
      }
    }
  }
}
