internal import Aloft
internal import AloftAtomics
internal import AloftClientCore
package import AloftCluster
internal import AloftEngine
public import AloftSession

extension Sessions {
  /// The topic with this name. This makes no request: the topic's first use creates it, with these
  /// options, and reports those that aren't possible.
  /// - Parameters:
  ///   - name: 1 to 249 bytes.
  ///   - history: how much it keeps.
  ///   - durability: what its events survive. A cluster of fewer than three nodes needs `durable`.
  ///   - idleTimeout: it ends after this long without a publish or a reader, up to 49 days; nil for
  ///     never.
  public func topic(
    _ name: String, history: Topic.History = Topic.History(),
    durability: SessionDurability = .replicated, idleTimeout: Duration? = .seconds(86_400)
  ) -> Topic {
    let spec = Result<TopicSpec, any Error> {
      var options = SessionOptions()
      try options.setIdleTimeout(idleTimeout)
      return try TopicSpec(
        name, events: history.events, bytes: history.bytes, durability: durability,
        idleTimeoutMs: options.idleTimeoutMs)
    }
    return Topic(name: name, spec: spec, sessions: self)
  }

  package var topicRoute: TopicRoute {
    TopicRoute(
      home: node.eventLoop.engineLoop, milliseconds: patience.shortLimitMilliseconds ?? .max
    ) { [node] in node.sessionsHere }
  }
}

/// A bounded history of events, which many read by cursor at any nodes. All see one order, and each
/// event once or a gap. Publishers never wait for readers.
///
/// ```swift
/// let room = node.sessions.topic("room 7")
/// try await room.publish(Array("hello".utf8), key: messageID)
/// for try await item in room.events(from: .oldest) { print(item) }
/// ```
/// **Threads**: any. Calls suspend, and throw ``SessionFailure``.
public struct Topic: Sendable {
  /// A place in a topic.
  public typealias Cursor = TopicCursor

  /// How much a topic keeps. Beyond either limit the oldest events are dropped.
  public struct History: Hashable, Sendable {
    /// The number of events, from 1 to 65,535.
    public var events: Int
    /// Their bytes together, from 1 to 1 MiB.
    public var bytes: Int

    /// By default 4,096 events of 1 MiB together.
    public init(events: Int = 4_096, bytes: Int = 1 << 20) {
      self.events = events
      self.bytes = bytes
    }
  }

  /// Its name.
  public let name: String
  package let spec: Result<TopicSpec, any Error>
  package let sessions: Sessions

  /// Stores an event, and returns the cursor behind it.
  /// - Parameters:
  ///   - event: its bytes.
  ///   - key: 1 to 255 bytes. While an event with this key is in the history, nothing is stored,
  ///     and that event's cursor is returned.
  /// - Throws: ``SessionFailure``: `limit` if it is larger than the history, `busy` if too many
  ///   wait. After `uncertain`, repeat it with the same key.
  @discardableResult
  public func publish(_ event: [UInt8], key: String? = nil) async throws -> Cursor {
    try await publish(contentsOf: [event], key: key)
  }

  /// Stores events in a row, all or none, and returns the cursor behind the last. They must fit
  /// into the history together, and the key stands for all of them.
  @discardableResult
  public func publish(contentsOf events: [[UInt8]], key: String? = nil) async throws -> Cursor {
    if events.isEmpty { return try await cursor }
    let spec: TopicSpec = try spec.get()
    try spec.check(eventCount: events.count)
    if let key { _ = try IdempotencyKey.hash(key) }
    let route: TopicRoute = sessions.topicRoute
    return try await sessions.route(.anyone).ask { _, promise in
      route.sessions()?.topics.publish(
        events, key: key.map { Array($0.utf8) }, to: spec, milliseconds: route.milliseconds
      ) { promise.complete(($0, $1)) }
    }
  }

  /// The cursor behind all events that were acknowledged before this call.
  public var cursor: Cursor {
    get async throws { try await open(wantsFeed: false).bounds.resolve(nil, else: .latest) }
  }

  /// The events behind a cursor, and then each as it is published. A cursor that is too old, from
  /// the future or from another topic gives a gap first.
  public func events(after cursor: Cursor) -> Events {
    Events(topic: self, cursor: cursor, start: .oldest)
  }

  /// The events from the oldest one on, or those that are published once the iteration has begun.
  public func events(from start: TopicStart) -> Events {
    Events(topic: self, cursor: nil, start: start)
  }

  func open(after cursor: Cursor? = nil, wantsFeed: Bool) async throws -> NodeTopics.Opened {
    let spec: TopicSpec = try spec.get()
    let route: TopicRoute = sessions.topicRoute
    return try await sessions.route(.anyone).ask { _, promise in
      route.sessions()?.topics.open(
        spec, after: cursor.map { [$0] } ?? [], wantsFeed: wantsFeed,
        milliseconds: route.milliseconds
      ) { promise.complete(($0, $1)) }
    }
  }
}
