import AloftAtomics
package import AloftClientCore
import AloftEngine
package import AloftSession
import Synchronization

/// A node's copy of the part of a topic's history that its readers need. The node is subscribed as
/// long as a reader refers to it.
///
/// The copy has consecutive events, and drops them soon after they were read. A reader that needs
/// earlier ones makes it begin again there.
package final class TopicFeed: @unchecked Sendable {
  // @unchecked: `source` is set before the feed is shared, and used on the home loop.
  private struct WeakGroup { weak var group: ReaderGroup? }

  private struct Window {
    /// The numbers of the copy. It lacks only those that the history has dropped.
    var copied: Range<UInt64>
    /// The topic's history, as last seen.
    var history: Range<UInt64>
    /// Grows whenever the copy begins again, so that what was fetched before is ignored.
    var generation: UInt64 = 0
    /// The earliest position that a reader has had events for since the last trim.
    var lowestRead: UInt64 = .max
    /// The number behind the last event that it has ever copied.
    var seenEnd: UInt64
    /// The last event that is a revocation, or that it has missed and so may be one.
    var lastDoubt: UInt64 = 0
  }

  package let name: String
  package let epoch: UInt64
  package let revocation: StreamRevocation
  var source: TopicFeeds.Source?
  private let events = EventFeed(start: 0)
  private let window: Mutex<Window>
  private let home: EventLoop
  private let groups = Mutex<[ObjectIdentifier: WeakGroup]>([:])
  /// By `ThreadLocal.eventLoop`.
  private let tasks = Mutex<[UInt: WaitingTasks]>([:])

  init(
    name: String, _ bounds: TopicBounds, from start: UInt64, _ keys: SessionKeys, home: EventLoop
  ) {
    self.name = name
    self.home = home
    epoch = bounds.epoch
    revocation = StreamRevocation(keys)
    window = Mutex(
      Window(copied: start..<start, history: bounds.events, seenEnd: bounds.events.upperBound))
  }

  deinit {
    nonisolated(unsafe) let source: TopicFeeds.Source? = source
    home.executeUnrefused { unsafe source?.release() }
  }

  // MARK: On any thread

  /// The readers on that loop.
  func group(on loop: EventLoop) -> ReaderGroup {
    groups.withLock { groups in
      if let known = groups[ObjectIdentifier(loop)]?.group { return known }
      let group = ReaderGroup(self, on: loop)
      groups[ObjectIdentifier(loop)] = WeakGroup(group: group)
      return group
    }
  }

  /// Where a task on the calling thread waits.
  package var waitingTasks: WaitingTasks {
    tasks.withLock { tasks in
      if let known = tasks[ThreadLocal.eventLoop] { return known }
      let made = WaitingTasks(home: home)
      tasks[ThreadLocal.eventLoop] = made
      return made
    }
  }

  /// The next events. After `closed`, a reader opens the topic again, and may find a gap.
  package func read(from position: UInt64, bytesMax: Int) -> EventFeed.Reading {
    var isRewound: Bool = false
    let reading: EventFeed.Reading = window.withLock { window in
      let (copied, history): (Range<UInt64>, Range<UInt64>) = (window.copied, window.history)
      if position < history.lowerBound, history.isEmpty { return .ended(.closed) }
      guard max(position, history.lowerBound) < copied.lowerBound else {
        let reading: EventFeed.Reading = events.read(from: position, bytesMax: bytesMax)
        if case .events = reading { window.lowestRead = min(window.lowestRead, position) }
        return reading
      }
      if let reason: SessionCode = events.endReason { return .ended(reason) }
      // At least twice as far back, or readers with ever older cursors would each cause a fetch.
      let distance = UInt64(2 * (copied.lowerBound..<history.upperBound).count)
      let start: UInt64 = max(
        history.lowerBound, min(position, history.upperBound.saturatingMinus(distance)))
      (window.copied, window.lowestRead) = (start..<start, .max)
      window.generation += 1
      events.reset()
      isRewound = true
      return .nothing
    }
    if isRewound { home.executeUnrefused { [self] in source?.subscribe() } }
    return reading
  }

  /// Whether the events from this position on may include a revocation.
  package func mayHaveRevoked(from position: UInt64) -> Bool {
    window.withLock { $0.lastDoubt >= position }
  }

  /// As many events as a task takes at a time.
  package func readForTask(from position: UInt64) -> EventFeed.Reading {
    read(from: position, bytesMax: EventFeed.taskBatchBytes)
  }

  // MARK: On the home loop

  var hasEnded: Bool { events.endReason != nil }
  var byteCount: Int { events.byteCount }

  /// The number of the next event that it wants, for which generation, and whether that is history.
  var wanted: (number: UInt64, generation: UInt64, isReplay: Bool) {
    window.withLock {
      ($0.copied.upperBound, $0.generation, $0.copied.upperBound < $0.history.upperBound)
    }
  }

  func append(_ batch: OutboxBatch, generation: UInt64) {
    let isLost: Bool? = window.withLock { window in
      guard window.generation == generation else { return nil }
      // This node's copy of the sessions may be behind what the owner has reported.
      let first: UInt64 = max(window.history.lowerBound, batch.session.firstEvent)
      let end: UInt64 = max(window.copied.upperBound, batch.end)
      defer {
        window.copied = min(max(window.copied.lowerBound, first), end)..<end
        window.history = first..<max(window.history.upperBound, batch.session.nextEvent, end)
      }
      if batch.events.first > window.seenEnd { window.lastDoubt = batch.events.first - 1 }
      if let index: Int = batch.events.events.lastIndex(where: revocation.isOne) {
        window.lastDoubt = max(window.lastDoubt, batch.events.first + UInt64(index))
      }
      window.seenEnd = max(window.seenEnd, end)
      events.store(batch.events, keepingFrom: max(window.copied.lowerBound, first))
      return batch.events.events.isEmpty && batch.end > window.copied.upperBound
    }
    // Only the next event would tell those who wait that they have missed some.
    if isLost == true { return end(.closed) }
    guard isLost != nil, !batch.events.events.isEmpty else { return }
    wakeGroups()
  }

  /// Drops the events before that one.
  /// - Parameter spares: whether it keeps those that a reader was busy with since the last call.
  func trim(before number: UInt64, spares: Bool) {
    window.withLock { window in
      let lowest: UInt64 = exchange(&window.lowestRead, with: .max)
      let start: UInt64 = min(number, spares ? lowest : .max, window.copied.upperBound)
      guard start > window.copied.lowerBound else { return }
      window.copied = start..<window.copied.upperBound
      events.store(SessionEvents(first: start, events: []), keepingFrom: start)
    }
  }

  func end(_ reason: SessionCode) {
    source?.unsubscribe()
    events.end(reason)
    wakeGroups()
  }

  private func wakeGroups() {
    for group in groups.withLock({ $0.values.compactMap(\.group) }) { group.wake() }
    for waiting in tasks.withLock({ Array($0.values) }) { waiting.wake(from: self) }
  }
}
