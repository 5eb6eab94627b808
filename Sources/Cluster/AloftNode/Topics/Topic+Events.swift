internal import Aloft
internal import AloftAtomics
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
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
      /// What it needs of its feed for each event, without a reference to that.
      private struct Source {
        let epoch: UInt64
        let revocation: StreamRevocation
      }

      private let topic: Topic
      private let start: TopicStart
      private var cursor: Cursor?
      private var feed: TopicFeed?
      private var source: Source?
      private var waiting: WaitingTasks?
      /// Its round is one of `waiting`.
      private var portion: WaitingTasks.Portion = .init()
      /// The events of the portion that it has passed.
      private var passedCount: Int = 0

      init(topic: Topic, start: TopicStart, cursor: Cursor?) {
        self.topic = topic
        self.start = start
        self.cursor = cursor
      }

      /// The next item; nil when the task is cancelled.
      public mutating func next() async throws -> Item? { try await pull() }

      /// The same as `next()`, for `for try await`. It saves executor switches, which each take the
      /// task's lock, unless the caller has an actor to leave.
      @inlinable @inline(__always)
      public mutating func next(isolation actor: isolated (any Actor)?) async throws -> Item? {
        guard actor == nil else { return try await next() }
        if let item: Item = take() { return item }
        return try await pull()
      }

      /// The next item of the portion; nil at its end, and when the task is cancelled.
      @usableFromInline
      mutating func take() -> Item? {
        while passedCount < portion.events.count, !CurrentTask.isCancelled, let source, let cursor {
          let event: NumberedEvent = portion.events[passedCount]
          let isNext: Bool = event.number == cursor.number + 1
          let behind = Cursor(
            epoch: source.epoch, number: event.number - (isNext ? 0 : 1),
            proof: isNext ? event.proof : nil)
          self.cursor = behind
          guard isNext else { return .gap(behind) }
          passedCount += 1
          if !source.revocation.isOne(event.bytes) { return .event(event.bytes, behind) }
        }
        return nil
      }

      @usableFromInline
      nonisolated(nonsending) mutating func pull() async throws -> Item? {
        while true {
          if let item: Item = take() { return item }
          if CurrentTask.isCancelled { return nil }
          guard source != nil, let number: UInt64 = cursor?.number else {
            if let gap: Item = try await open() { return gap }
            continue
          }
          let round: UInt64? = exchange(&portion, with: .init()).lastInRound
          passedCount = 0
          if let round, let waiting, waiting.isForThisThread {
            let place = WaitingTasks.Place()
            portion = unsafe try await suspend { task in
              unsafe waiting.add(task, wanting: number + 1, in: round, at: place)
            } onCancel: {
              waiting.cancel(at: place, in: round)
            }
          } else if try refill(from: number + 1) {
            // A replay must not keep its thread.
            await Task.yield()
          }
        }
      }

      /// Returns a gap if there is one.
      private mutating func open() async throws -> Item? {
        let opened: NodeTopics.Opened = try await topic.open(after: cursor, wantsFeed: true)
        let first: Cursor = opened.bounds.resolve(cursor, else: start)
        feed = opened.feed
        source = feed.map { Source(epoch: $0.epoch, revocation: $0.revocation) }
        defer { cursor = first }
        return opened.bounds.hasGap(after: cursor) ? .gap(first) : nil
      }

      /// Reads a portion from the feed. Returns whether that has more.
      private mutating func refill(from position: UInt64) throws -> Bool {
        guard let feed else { preconditionFailure("an iterator with a source has its feed") }
        let here: WaitingTasks =
          waiting.flatMap { $0.isForThisThread ? $0 : nil }
          ?? feed.waitingTasks
        let round: UInt64 = here.round
        let reading: EventFeed.Reading = feed.readForTask(from: position)
        (waiting, portion) = (here, .init(reading, in: round))
        guard case .ended(let reason) = reading else { return portion.lastInRound == nil }
        (self.feed, source, waiting) = (nil, nil, nil)
        // The next topic of this name follows, behind a gap.
        if !reason.isAbsent, let failure = SessionFailure(SessionOutcome(reason)) { throw failure }
        return false
      }
    }
  }
}
