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
  ///     never. A topic that gets a state loses the default of a day, and then never ends.
  public func topic(
    _ name: String, history: Topic.History = Topic.History(),
    durability: SessionDurability = .replicated, idleTimeout: Duration? = .seconds(86_400)
  ) -> Topic {
    let spec = Result<TopicSpec, any Error> {
      var options = SessionOptions()
      try options.setIdleTimeout(idleTimeout)
      return try TopicSpec(
        name, events: history.events, bytes: history.bytes, ageMs: history.ageMs,
        durability: durability, idleTimeoutMs: options.idleTimeoutMs)
    }
    return Topic(name: name, spec: spec, sessions: self)
  }

  package var topicRoute: TopicRoute {
    TopicRoute(node.relay, milliseconds: milliseconds)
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

  /// How much a topic keeps. Beyond any of these limits the oldest events are dropped, and also
  /// when the memory for sessions is short.
  public struct History: Hashable, Sendable {
    /// The number of events, from 1 to 65,535.
    public var events: Int
    /// Their bytes together, from 1 to 1 MiB.
    public var bytes: Int
    /// Events are dropped this long after they were published, and at most 2 % and some seconds
    /// later; nil for never.
    public var age: Duration?

    /// By default 4,096 events of 1 MiB together.
    public init(events: Int = 4_096, bytes: Int = 1 << 20) {
      self.events = events
      self.bytes = bytes
    }

    /// A history whose events are also dropped for their age.
    public init(events: Int = 4_096, bytes: Int = 1 << 20, age: Duration?) {
      self.init(events: events, bytes: bytes)
      self.age = age
    }

    var ageMs: UInt64 { age?.limitMilliseconds ?? 0 }
  }

  /// Its name.
  public let name: String
  package let spec: Result<TopicSpec, any Error>
  package let sessions: Sessions

  /// Stores an event, and returns the cursor behind it.
  /// - Parameters:
  ///   - event: its bytes.
  ///   - key: 1 to 255 bytes. If this event had this key before, nothing is stored, and its cursor
  ///     is returned. A key is kept while its event is in the history, and at least two minutes.
  /// - Throws: ``SessionFailure``: `limit` if it is larger than the history, `busy` if too many
  ///   wait, `exists` if a write with this key and other contents is stored. After `uncertain`,
  ///   repeat it with the same key and bytes.
  @discardableResult
  public func publish(_ event: [UInt8], key: String? = nil) async throws -> Cursor {
    try await publish(contentsOf: [event], key: key)
  }

  /// Stores events in a row, all or none, and returns the cursor behind the last. They must fit
  /// into the history together, and the key stands for all of them.
  @discardableResult
  public func publish(contentsOf events: [[UInt8]], key: String? = nil) async throws -> Cursor {
    if events.isEmpty { return try await cursor }
    try spec.get().check(eventCount: events.count)
    return try await store(TopicWrite(events, key: Self.bytes(of: key)))
  }

  static func bytes(of key: String?) throws -> [UInt8]? {
    try key.map { key in
      _ = try IdempotencyKey.hash(key)
      return Array(key.utf8)
    }
  }

  func store(_ write: TopicWrite, patience: Duration? = nil) async throws -> Cursor {
    try await ask(patience: patience) { sessions, spec, milliseconds, answer in
      sessions.topics.publish(write, to: spec, milliseconds: milliseconds, answer)
    }
  }

  /// Runs `body` on the node's home loop, and returns what it answers with `done`.
  func ask<Value: Sendable>(
    patience: Duration? = nil,
    _ body:
      @escaping @Sendable (
        ClusterSessions, TopicSpec, _ milliseconds: UInt32,
        @escaping (SessionOutcome, Value?) -> Void
      ) -> Void
  ) async throws -> Value {
    let spec: TopicSpec = try spec.get()
    let milliseconds: UInt32 = (patience ?? sessions.patience).shortLimitMilliseconds ?? .max
    return try await sessions.route(.anyone).ask { [node = sessions.node] _, promise in
      guard let sessions: ClusterSessions = node.sessionsHere else { return }
      body(sessions, spec, milliseconds) { promise.complete(($0, $1)) }
    }
  }

  /// The cursor behind all events that were acknowledged before this call.
  public var cursor: Cursor {
    get async throws { try await open(wantsFeed: false).bounds.latest }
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
    try await ask { sessions, spec, milliseconds, answer in
      sessions.topics.open(
        spec, after: cursor.map { [$0] } ?? [], wantsFeed: wantsFeed, milliseconds: milliseconds,
        answer)
    }
  }
}
