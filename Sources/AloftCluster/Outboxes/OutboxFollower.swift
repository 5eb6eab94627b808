import AloftSession

/// Where a follower's events go.
protocol OutboxSink: AnyObject {
  /// What one look at this node's copy may bring.
  var limit: OutboxBatch.Limit { get }
  /// After a false, it is asked again at the next tick.
  var hasRoom: Bool { get }
  /// Takes at least one of the batch's events from that number on, if there are any, and returns
  /// the number behind the last one that it has taken.
  func take(_ batch: OutboxBatch, from number: UInt64) -> UInt64
  /// The session or the node has ended. Not called after `unsubscribe`.
  func end(_ reason: SessionCode)
}

/// Calls a program for each event.
final class CallbackSink: OutboxSink {
  private let told: (UInt64, [UInt8]) -> Void
  private let ended: (SessionCode) -> Void

  init(told: @escaping (UInt64, [UInt8]) -> Void, ended: @escaping (SessionCode) -> Void) {
    self.told = told
    self.ended = ended
  }

  /// Callbacks may be many, and each has a copy.
  var limit: OutboxBatch.Limit { .oneMessage }
  var hasRoom: Bool { true }

  /// One at a time, because the program may be slow, or unsubscribe.
  func take(_ batch: OutboxBatch, from number: UInt64) -> UInt64 {
    guard number < batch.end else { return number }
    told(number, batch.events.events[Int(number - batch.events.first)])
    return number + 1
  }

  func end(_ reason: SessionCode) { ended(reason) }
}

/// Fills a feed, which takes all events at once for its readers.
final class FeedSink: OutboxSink {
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

  func end(_ reason: SessionCode) { ended(reason) }
}

/// A position in a session's outbox. ``OutboxFollowers`` moves it, and passes each event to the
/// sink once and in order, and then the session's end.
package final class OutboxFollower: Subscriber {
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

  let key: Attachment.Key
  let sink: any OutboxSink
  /// The next event to deliver; `.max` if it wants only the end.
  var next: UInt64
  var stage: Stage = .attaching
  /// The node's number of its attachment; 0 until it is made.
  var attachment: UInt64 = 0
  /// The latest version of its session that it has seen.
  var version: UInt64 = 0
  /// As the owner has given it; see `SessionQuery.attach`.
  var creation: UInt64 = 0
  /// What its last look has found, until the sink has taken all of it.
  var found: OutboxReading?
  /// It was woken since its last look began, which may have missed something.
  var isWoken: Bool = false
  /// This node's copy has skipped entries, so only the owner knows whether the name was reused.
  var needsOwner: Bool = false
  /// When it looks again without being woken; nil if it isn't among the paused ones.
  var resumeAt: UInt64?
  var place: Int = 0

  /// - Parameter from: nil for no events.
  init(_ key: Attachment.Key, from: UInt64?, to sink: any OutboxSink) {
    self.key = key
    self.sink = sink
    next = from ?? .max
  }

  /// Whether both certainly follow one session, and not two with the same name.
  func sharesSession(with other: OutboxFollower) -> Bool {
    max(latestCreation, other.latestCreation) <= min(version, other.version)
  }

  private var latestCreation: UInt64 { creation != 0 ? creation : version }
}
