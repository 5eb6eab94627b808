import AloftAtomics
import AloftClientCore
package import AloftEngine
package import AloftSession
import Synchronization

/// Consecutive events of a topic, which all of a loop's readers at one position are offered.
package final class TopicBatch {
  package let events: [NumberedEvent]
  /// The events as they are sent, left here by the first reader for the others.
  package var framed: [UInt8]?
  /// By number, the events that no reader gets, and the principals whose streams they end.
  package let revocations: [UInt64: Principal]
  fileprivate let position: UInt64
  fileprivate let hasMore: Bool

  fileprivate init(_ events: [NumberedEvent], position: UInt64, hasMore: Bool, of feed: TopicFeed) {
    var revocations: [UInt64: Principal] = [:]
    for event in events {
      if let whose = feed.revocation.principal(in: event.bytes) {
        revocations[event.number] = whose
      }
    }
    self.revocations = revocations
    self.events = events
    self.position = position
    self.hasMore = hasMore
  }
}

/// What a reader's events go to, on its event loop.
package protocol TopicConsumer: AnyObject {
  /// Takes some of the events, and moves the reader's position behind them. There is a gap if the
  /// first one is later than the position. Returns false to wait for `TopicReader.resume`.
  func take(_ batch: TopicBatch, from reader: TopicReader) -> Bool
  /// The topic has ended, or the node's access to it. The reader is closed.
  func ended(_ reason: SessionCode)
}

/// A position in a topic that needs no task. Used on one event loop; it must be closed.
package final class TopicReader: Subscriber {
  /// The number of the next event.
  package private(set) var position: UInt64
  var place: Int = 0
  fileprivate var consumer: (any TopicConsumer)?
  fileprivate let group: ReaderGroup
  fileprivate var isPaused: Bool = true
  /// That of its cursor.
  private var proof: CursorProof?

  /// It is paused at first.
  package init(
    _ feed: TopicFeed, after cursor: TopicCursor, on loop: EventLoop, _ consumer: any TopicConsumer
  ) {
    assert(cursor.epoch == feed.epoch && loop.isCurrent)
    position = cursor.number + 1
    proof = cursor.proof
    group = feed.group(on: loop)
    self.consumer = consumer
  }

  package var name: String { group.feed.name }
  package var cursor: TopicCursor {
    TopicCursor(epoch: group.feed.epoch, number: position - 1, proof: proof)
  }
  /// Whether a consumer should leave the rest of its batch for later.
  package var isTimeUp: Bool { group.isTimeUp }
  /// Whether a gap at its position may hide a revocation.
  package var mayMissRevocation: Bool { group.feed.mayHaveRevoked(from: position) }

  package func move(behind number: UInt64, proof: CursorProof?) {
    assert(number + 1 >= position)
    position = number + 1
    self.proof = proof
  }

  package func resume() { if isPaused { group.enqueue(self) } }

  package func close() {
    consumer = nil
    group.waiting.remove(subscriber: self)
  }
}

/// The readers of one topic on one event loop. An event wakes the loop once, and the loop serves
/// them in turn, some at a time. A reader gets all that has come since its last turn in one batch.
final class ReaderGroup: @unchecked Sendable {
  // @unchecked: all but `wake` is used on its loop only.
  private static let batchBytesMax: Int = 32 << 10
  private static let sliceNs: UInt64 = 500_000
  /// Their system calls come at the turn's end, where the clock doesn't count them.
  private static let readersPerSlice: Int = 128

  fileprivate let feed: TopicFeed
  /// Readers that have had all events.
  fileprivate var waiting: [TopicReader] = []
  private var due = FIFO<TopicReader>()
  private var lastBatch: TopicBatch?
  private var sliceEnd: UInt64 = 0
  private var isScheduled: Bool = false
  private let isWoken = Atomic<Bool>(false)
  private let loop: EventLoop

  init(_ feed: TopicFeed, on loop: EventLoop) {
    self.feed = feed
    self.loop = loop
  }

  fileprivate var isTimeUp: Bool { loop.machine.now() >= sliceEnd }

  /// Any thread: the feed has changed.
  func wake() {
    if isWoken.exchange(true, ordering: .acquiringAndReleasing) { return }
    loop.executeUnrefused { [self] in
      _ = isWoken.exchange(false, ordering: .acquiringAndReleasing)
      lastBatch = nil
      due.append(contentsOf: exchange(&waiting, with: []))
      if !isScheduled { serveSome() }
    }
  }

  fileprivate func enqueue(_ reader: TopicReader) {
    assert(loop.isCurrent)
    reader.isPaused = false
    due.append(reader)
    if !isScheduled { schedule() }
  }

  private func schedule() {
    isScheduled = true
    loop.executeUnrefused { self.serveSome() }
  }

  private func serveSome() {
    isScheduled = true
    sliceEnd = loop.machine.now() + Self.sliceNs
    for _ in 0..<Self.readersPerSlice {
      guard let reader = due.next() else { break }
      serve(reader)
      if isTimeUp { break }
    }
    due.compact()
    isScheduled = false
    if due.isEmpty {
      lastBatch = nil
    } else {
      schedule()
      loop.scheduler.endTurnEarly()
    }
  }

  private func serve(_ reader: TopicReader) {
    guard let consumer = reader.consumer else { return }
    let batch: TopicBatch
    if let lastBatch, lastBatch.position == reader.position {
      batch = lastBatch
    } else {
      switch feed.read(from: reader.position, bytesMax: Self.batchBytesMax) {
      case .nothing: return waiting.add(subscriber: reader)
      case .ended(let reason):
        reader.close()
        return consumer.ended(reason)
      case .events(let events, let hasMore):
        batch = TopicBatch(events, position: reader.position, hasMore: hasMore, of: feed)
        lastBatch = batch
      }
    }
    guard consumer.take(batch, from: reader), reader.consumer != nil else {
      reader.isPaused = true
      return
    }
    if batch.hasMore || reader.position <= batch.events[batch.events.count - 1].number {
      due.append(reader)
    } else {
      waiting.add(subscriber: reader)
    }
  }
}
