package import AloftSession

/// Where a follower's events go.
protocol OutboxSink: AnyObject {
  /// What one look at this node's copy may bring.
  var limit: OutboxBatch.Limit { get }
  /// After a false, it is asked again at the next tick.
  var hasRoom: Bool { get }
  /// Takes at least one of the batch's events from that number on, if there are any, and returns
  /// the number behind the last one that it has taken.
  func take(_ batch: OutboxBatch, from number: UInt64) -> UInt64
  /// Whether it goes on at that number if the events before it are gone: it doesn't need them, or
  /// tells its readers by itself.
  func maySkip(to number: UInt64) -> Bool
  /// The session or the node has ended. Not called after `unsubscribe`.
  func end(_ reason: SessionCode)
}

/// Calls a program for each event. Many followers can share one, since each call has its follower's
/// tag.
package final class EventCallbacks {
  /// What tells the followers apart for the program.
  package struct Tag: Sendable {
    package let number: UInt64
    package let context: UInt

    package init(number: UInt64, context: UInt) {
      self.number = number
      self.context = context
    }
  }

  package let told: (Tag, UInt64, [UInt8]) -> Void
  package let ended: (Tag, SessionCode) -> Void
  /// While it returns false, the events stay in their outboxes.
  var hasRoom: () -> Bool = { true }

  package init(
    told: @escaping (Tag, UInt64, [UInt8]) -> Void, ended: @escaping (Tag, SessionCode) -> Void
  ) {
    self.told = told
    self.ended = ended
  }
}

/// Who gets a follower's events. The members are those of an ``OutboxSink``.
enum EventTarget {
  case sink(any OutboxSink)
  case callbacks(EventCallbacks, EventCallbacks.Tag)

  /// Callbacks may be many, and each has a copy.
  var limit: OutboxBatch.Limit {
    if case .sink(let sink) = self { sink.limit } else { .oneMessage }
  }
  var hasRoom: Bool {
    switch self {
    case .sink(let sink): sink.hasRoom
    case .callbacks(let callbacks, _): callbacks.hasRoom()
    }
  }

  func take(_ batch: OutboxBatch, from number: UInt64) -> UInt64 {
    switch self {
    case .sink(let sink): return sink.take(batch, from: number)
    case .callbacks(let callbacks, let tag):
      // One at a time, because the program may be slow, or unsubscribe.
      guard number < batch.end else { return number }
      callbacks.told(tag, number, batch.events.events[Int(number - batch.events.first)])
      return number + 1
    }
  }

  func maySkip(to number: UInt64) -> Bool {
    if case .sink(let sink) = self { sink.maySkip(to: number) } else { false }
  }

  func end(_ reason: SessionCode) {
    switch self {
    case .sink(let sink): sink.end(reason)
    case .callbacks(let callbacks, let tag): callbacks.ended(tag, reason)
    }
  }
}

/// Fills a feed, which takes all events at once for its readers.
final class FeedSink: OutboxSink {
  /// No reader wants an earlier event.
  var firstWanted: UInt64 = 0
  private let receive: (OutboxBatch) -> Void
  private let ended: (SessionCode) -> Void

  /// `receive` gets the result of each look, also without events.
  init(receive: @escaping (OutboxBatch) -> Void, ended: @escaping (SessionCode) -> Void) {
    self.receive = receive
    self.ended = ended
  }

  var limit: OutboxBatch.Limit { .init(events: .max, bytes: .max) }
  var hasRoom: Bool { true }

  func take(_ batch: OutboxBatch, from number: UInt64) -> UInt64 {
    receive(batch)
    return max(number, batch.end)
  }

  func maySkip(to number: UInt64) -> Bool { number <= firstWanted }

  func end(_ reason: SessionCode) { ended(reason) }
}

/// A position in a session's outbox. ``OutboxFollowers`` moves it, and passes each event to the
/// sink once and in order, and then the session's end. Its fields fit an allocation of 112 bytes.
package final class OutboxFollower {
  enum Stage {
    case attaching
    /// It has all events, or is paused, and looks again when it is woken.
    case idle
    /// It waits for a later turn.
    case due
    /// It is fetching or delivering.
    case busy
    case over
  }

  /// A reading is large, and few followers have one.
  private indirect enum Held { case reading(OutboxReading) }

  /// Until the follower is attached, this one only has its key, and is in no table.
  var attachment: Attachment
  let sink: EventTarget
  /// The next event to deliver; `.max` if it wants only the end.
  var next: UInt64
  /// The latest version of its session that it has seen.
  var version: UInt64 = 0
  /// As the owner has given it; see `SessionQuery.attach`.
  var creation: UInt64 = 0
  private var held: Held?
  /// Its neighbours among the followers of its attachment.
  var earlier: OutboxFollower?
  var later: OutboxFollower?
  /// The number of snapshots that had replaced this node's copy when it last heard from the owner.
  /// They skip entries, so after another one only the owner knows whether the name was reused.
  var restoreCount: UInt32 = 0
  var stage: Stage = .attaching
  /// It was woken since its last look began, which may have missed something.
  var isWoken: Bool = false
  /// Whether it is among those that look again at the next tick.
  var isPaused: Bool = false

  /// - Parameter from: nil for no events.
  init(_ key: Attachment.Key, from: UInt64?, for target: EventTarget) {
    attachment = Attachment(key, serial: 0, isShared: true)
    sink = target
    next = from ?? .max
  }

  convenience init(_ key: Attachment.Key, from: UInt64?, to sink: any OutboxSink) {
    self.init(key, from: from, for: .sink(sink))
  }

  var key: Attachment.Key { attachment.key }

  /// What its last look has found, until the sink has taken all of it.
  var found: OutboxReading? {
    get { if case .reading(let reading) = held { reading } else { nil } }
    set { held = newValue.map(Held.reading) }
  }

  /// Whether both certainly follow one session, and not two with the same name.
  func sharesSession(with other: OutboxFollower) -> Bool {
    max(latestCreation, other.latestCreation) <= min(version, other.version)
  }

  private var latestCreation: UInt64 { creation != 0 ? creation : version }
}
