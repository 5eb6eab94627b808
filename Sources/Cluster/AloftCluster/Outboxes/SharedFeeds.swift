import AloftAtomics
import AloftClientCore
import AloftSession

/// Feeds for the readers that pull a session's events. All of a node's readers of one session share
/// a feed and its follower, so there is one copy of each event.
final class SharedFeeds {
  /// A reader's part in a feed.
  final class Share {
    /// Nil once the reader has left.
    fileprivate var source: Source?
  }

  fileprivate final class Source {
    /// Nil after its end.
    var follower: OutboxFollower?
    /// That of the follower.
    weak var sink: FeedSink?
    /// Nil until it is attached.
    var feed: EventFeed?
    var keepsOutbox: Bool = false
    var readers: Int = 1
  }

  private let followers: OutboxFollowers
  /// Those that further readers can join.
  private var sources: ShardedDictionary<Attachment.Key, Source> = .init()

  init(_ followers: OutboxFollowers) { self.followers = followers }

  /// Attaches, and gives the reader a feed with the session's events from that number on.
  func join(
    _ key: Attachment.Key, from: UInt64, by reader: OutboxReader, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) -> Share {
    let (share, own): (Share, Source) = (Share(), Source())
    let sink = FeedSink {
      own.feed?.append($0.events, keepingFrom: own.keepsOutbox ? $0.session.firstEvent : .max)
    } ended: { [self] in
      end(own, $0)
    }
    let follower = OutboxFollower(key, from: from, to: sink)
    share.source = own
    (own.follower, own.sink) = (follower, sink)
    followers.subscribe(follower, deadline: deadline) { [self] outcome, view in
      defer { answer(outcome) }
      guard outcome.isDone, let view else { return leave(share) }
      let known: Source? = sources[key].flatMap {
        $0.follower?.sharesSession(with: follower) == true ? $0 : nil
      }
      if let known, let feed: EventFeed = known.feed, reader.begin(feed, at: follower.next) {
        known.readers += 1
        if let shared = known.sink { shared.firstWanted = min(shared.firstWanted, follower.next) }
        leave(share)
        share.source = known
        return
      }
      // Most sessions have one reader, for which nothing is kept that it has read. Once a second
      // one has missed something, the whole outbox is kept for all further ones.
      own.keepsOutbox = known != nil
      let start: UInt64 = own.keepsOutbox ? view.firstEvent : follower.next
      let feed = EventFeed(start: start)
      sink.firstWanted = follower.next
      reader.begin(feed, at: exchange(&follower.next, with: start))
      own.feed = feed
      sources[key] = own
    }
    return share
  }

  func leave(_ share: Share) {
    guard let source: Source = share.source.take() else { return }
    source.readers -= 1
    if source.readers == 0 { end(source, .closed) }
  }

  private func end(_ source: Source, _ reason: SessionCode) {
    guard let follower: OutboxFollower = source.follower.take() else { return }
    if sources[follower.key] === source { sources[follower.key] = nil }
    followers.unsubscribe(follower)
    source.feed?.end(reason)
  }
}
