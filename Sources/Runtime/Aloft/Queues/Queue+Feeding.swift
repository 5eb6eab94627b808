internal import AloftEngine
public import AloftQueue

extension Queue {
  /// Delivers the messages to an event loop, oldest first: `body` is called there for each, without
  /// a thread or a task in between. It must not block; after 64 messages the loop's other work has
  /// its turn.
  ///
  /// ```swift
  /// let feed = queue.feed(loop) { message in connection.write(message) }
  /// ```
  /// The feed ends when the queue is closed and empty, when it is cancelled, or with the runtime. A
  /// queue may feed several loops: each message goes to one of them.
  /// - Parameter ended: called once at the end; on the loop, unless that has ended before.
  @discardableResult
  public func feed(
    _ loop: EventLoop, _ body: @escaping @Sendable (consuming Message) -> Void,
    ended: @escaping @Sendable () -> Void = {}
  ) -> QueueFeed {
    let feed = AloftEngine.QueueFeed(core, on: loop.core, body, ended: { _ in ended() })
    feed.begin()
    return QueueFeed(feed, on: loop)
  }
}

/// Delivers a queue's messages to an event loop; see `Queue.feed`. It remains active when this
/// object is released.
public final class QueueFeed: Sendable {
  private let feed: AloftEngine.QueueFeed
  private let loop: EventLoop

  init(_ feed: AloftEngine.QueueFeed, on loop: EventLoop) {
    self.feed = feed
    self.loop = loop
  }

  /// Ends the feed. One message that was already on its way may still be delivered; the others stay
  /// in the queue. Any thread; idempotent.
  public func cancel() { feed.cancel() }
}
