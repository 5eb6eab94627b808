import AloftAtomics
import AloftSession

/// A node's copies of topics for its readers: it fills them, counts them, and drops what was read.
/// Used on its home loop only.
final class TopicFeeds {
  /// Where a feed's events come from.
  final class Source {
    fileprivate weak var feed: TopicFeed?
    fileprivate let id: SessionID
    fileprivate let version: UInt64
    /// What its feed counts for.
    fileprivate var byteCount: Int = 0
    fileprivate var isQueued: Bool = false
    /// A reader may keep its feed beyond the node's end.
    private weak var feeds: TopicFeeds?
    private var follower: OutboxFollower?
    private var generation: UInt64?

    fileprivate init(_ feed: TopicFeed, _ id: SessionID, version: UInt64, in feeds: TopicFeeds) {
      self.feed = feed
      self.id = id
      self.version = version
      self.feeds = feeds
    }

    /// Follows the topic from where the feed wants events, in the place of an earlier follower.
    func subscribe() {
      guard let feed, let feeds, !feed.hasEnded, case let wanted = feed.wanted,
        exchange(&generation, with: wanted.generation) != wanted.generation
      else { return }
      let sink = Sink(self, feeds, generation: wanted.generation, isReplay: wanted.isReplay)
      let own = OutboxFollower(
        Attachment.Key(id: id, principal: .anyone), from: wanted.number, to: sink)
      let former: OutboxFollower? = exchange(&follower, with: own)
      feeds.recount(self)
      let deadline: UInt64 = feeds.scheduler.now() + OutboxFollowers.cutOffNs
      feeds.followers.subscribe(own, deadline: deadline) { [self] outcome, _ in
        if !outcome.isDone, follower === own { sink.end(outcome.code) }
      }
      // Afterwards, so that the two share the node's attachment.
      if let former { feeds.followers.unsubscribe(former) }
    }

    func unsubscribe() {
      if let own: OutboxFollower = follower.take() { feeds?.followers.unsubscribe(own) }
    }

    /// Its feed is gone.
    func release() {
      unsubscribe()
      feeds?.recount(self)
      if feeds?.sources[id] === self { feeds?.sources[id] = nil }
    }
  }

  private final class Sink: OutboxSink {
    private weak var source: Source?
    private unowned let feeds: TopicFeeds
    private let generation: UInt64
    private var isReplay: Bool

    init(_ source: Source, _ feeds: TopicFeeds, generation: UInt64, isReplay: Bool) {
      (self.source, self.feeds, self.generation, self.isReplay) = (
        source, feeds, generation, isReplay
      )
    }

    /// Copying 64 KiB of short events takes about 0.1 ms.
    var limit: OutboxBatch.Limit { isReplay ? .oneMessage : .init(events: .max, bytes: .max) }
    /// Replays wait for memory. New events don't, because the history may drop them.
    var hasRoom: Bool { !isReplay || !feeds.isShort }

    func take(_ batch: OutboxBatch, from number: UInt64) -> UInt64 {
      if !batch.hasMore { isReplay = false }
      guard let source, batch.session.version == source.version else {
        end(.closed)
        return batch.end
      }
      source.feed?.append(batch, generation: generation)
      feeds.recount(source)
      return max(number, batch.end)
    }

    /// Its readers get a gap.
    func maySkip(to number: UInt64) -> Bool { true }

    /// If the store has lost events, the readers open the topic again, and get a gap.
    func end(_ reason: SessionCode) { source?.feed?.end(reason == .badNumber ? .closed : reason) }
  }

  /// A feed that has events, and the number behind those that it had at that time.
  private struct Filled {
    let source: Source
    let end: UInt64
    let generation: UInt64
    let at: UInt64
  }

  /// Long enough for a browser that reconnects, and for a reader whose socket is full for a moment.
  private static let keptNs: UInt64 = 2_000_000_000
  private static let keptWhenShortNs: UInt64 = 250_000_000
  private static let handledPerTick: Int = 512
  /// The copies may take this fraction of the limit, in addition to it.
  private static let limitDivisor: Int = 8

  /// What all copies count for.
  private(set) var byteCount: Int = 0
  private let followers: OutboxFollowers
  private let scheduler: SessionScheduler
  private let bytesMax: Int
  private var sources: ShardedDictionary<SessionID, Source> = .init()
  /// Oldest first.
  private var filled: ChunkedQueue<Filled> = .init()
  /// Those of an earlier epoch, whose readers haven't been told yet.
  private var stale: [Source] = []
  private var staleShards: [[SessionID: Source]] = []

  init(_ followers: OutboxFollowers, _ scheduler: SessionScheduler, limits: SessionLimits) {
    self.followers = followers
    self.scheduler = scheduler
    bytesMax = limits.memoryBytesMax / Self.limitDivisor
  }

  private var isShort: Bool { byteCount > bytesMax }

  /// The topic's feed. A new one begins with the event that has the number `start`.
  func feed(
    of id: SessionID, _ name: String, _ bounds: TopicBounds, version: UInt64, from start: UInt64,
    _ keys: SessionKeys
  ) -> TopicFeed {
    if let known: TopicFeed = sources[id]?.feed, !known.hasEnded {
      if known.epoch == bounds.epoch { return known }
      // Its follower finds the end of an earlier topic by itself, but not a loss of commits.
      if let source: Source = known.source, source.version == version { stale.append(source) }
    }
    let feed = TopicFeed(name: name, bounds, from: start, keys, home: scheduler.loop)
    let source = Source(feed, id, version: version, in: self)
    (feed.source, sources[id]) = (source, source)
    source.subscribe()
    return feed
  }

  /// The store has lost commits, so any copy may have events that no longer exist.
  func dropAll() { staleShards += exchange(&sources, with: .init()).shards }

  var needsEveryTick: Bool { !stale.isEmpty || !staleShards.isEmpty || isShort }

  func tick(now: UInt64) {
    while stale.count < Self.handledPerTick, let shard = staleShards.popLast() {
      stale += shard.values
    }
    for _ in 0..<min(stale.count, Self.handledPerTick) { stale.removeLast().feed?.end(.closed) }
    for _ in 0..<Self.handledPerTick {
      guard let first: Filled = filled.first,
        now >= first.at + (isShort ? Self.keptWhenShortNs : Self.keptNs)
      else { break }
      _ = filled.popFirst()
      first.source.isQueued = false
      if let feed: TopicFeed = first.source.feed, feed.wanted.generation == first.generation {
        feed.trim(before: first.end, spares: !isShort)
      }
      recount(first.source)
    }
  }

  private func recount(_ source: Source) {
    let feed: TopicFeed? = source.feed
    let bytes: Int = feed?.byteCount ?? 0
    byteCount += bytes - exchange(&source.byteCount, with: bytes)
    guard bytes > 0, let wanted = feed?.wanted, !exchange(&source.isQueued, with: true) else {
      return
    }
    let now: UInt64 = scheduler.now()
    filled.append(
      Filled(source: source, end: wanted.number, generation: wanted.generation, at: now))
  }
}
