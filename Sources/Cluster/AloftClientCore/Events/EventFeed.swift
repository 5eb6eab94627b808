import AloftAtomics
import AloftEngine
package import AloftSession
import Synchronization

/// A session's events on their way to readers on any threads. One event loop appends them, and
/// never waits for a reader.
package final class EventFeed: Sendable {
  /// What a reader finds at its position.
  package enum Reading {
    /// At least one event.
    case events([NumberedEvent], hasMore: Bool)
    case nothing
    case ended(SessionCode)
  }

  private struct State {
    var ring: EventRing
    var end: SessionCode?
    var waiters = FeedWaiters()
  }

  /// What a task takes at a time: at most 86 events, after which it lets others run.
  package static let taskBatchBytes: Int = 4 << 10

  private let state: Mutex<State>
  private let waits = Atomic<UInt64>(0)

  package init(start: UInt64) { state = Mutex(State(ring: EventRing(start: start))) }

  /// Nil until it has ended.
  package var endReason: SessionCode? { state.withLock { $0.end } }

  package func append(_ batch: SessionEvents, keepingFrom oldest: UInt64 = .max) {
    store(batch, keepingFrom: oldest)
    if !batch.events.isEmpty { wakeAll() }
  }

  /// The same for a caller that holds a lock, and calls ``wakeAll()`` later.
  package func store(_ batch: SessionEvents, keepingFrom oldest: UInt64) {
    state.withLock { $0.ring.append(batch, keepingFrom: oldest) }
  }

  /// What its events count for.
  package var byteCount: Int { state.withLock { $0.ring.byteCount } }

  /// Drops all events, so that earlier ones can be appended. No reader may hold a position.
  package func reset() { state.withLock { $0.ring = EventRing(start: 0) } }

  /// Readers learn of it behind the last event. The first reason counts.
  package func end(_ reason: SessionCode) {
    state.withLock { $0.end = $0.end ?? reason }
    wakeAll()
  }

  package func read(from position: UInt64, bytesMax: Int) -> Reading {
    state.withLock { state in
      let events: [NumberedEvent] = state.ring.read(from: position, bytesMax: bytesMax)
      guard let last = events.last else { return state.end.map { .ended($0) } ?? .nothing }
      return .events(
        events, hasMore: state.end != nil || state.ring.hasEvents(from: last.number + 1))
    }
  }

  /// Returns false if events from that position on are gone.
  func hold(_ position: UInt64) -> Bool {
    state.withLock { state in
      guard position >= state.ring.start else { return false }
      state.ring.hold(position)
      return true
    }
  }

  /// Moves a held position; returns false if events were dropped from under it.
  func move(_ position: UInt64, to next: UInt64) -> Bool {
    state.withLock { state in
      guard position >= state.ring.start else { return false }
      state.ring.hold(next)
      state.ring.release(position)
      return true
    }
  }

  func hasDropped(_ position: UInt64) -> Bool { state.withLock { position < $0.ring.start } }

  func release(_ position: UInt64) { state.withLock { $0.ring.release(position) } }

  /// Suspends until there may be something at this position, or the task is cancelled. It always
  /// suspends, so that a replay doesn't keep an event loop to itself.
  package func wait(for position: UInt64) async {
    let number: UInt64 = waits.add(1, ordering: .relaxed).newValue
    var isReady: Bool = false
    await withTaskCancellationHandler {
      await Promise<Void>.value(ended: ()) { promise in
        isReady = state.withLock { state in
          let hasNews: Bool = position < state.ring.start || state.ring.hasEvents(from: position)
          if hasNews || state.end != nil || Task.isCancelled { return true }
          state.waiters.add(promise, number: number)
          return false
        }
        if isReady { promise.complete(()) }
      }
    } onCancel: {
      state.withLock { $0.waiters.remove(number) }?.complete(())
    }
    if isReady { await Task.yield() }
  }

  /// Ends all waits.
  package func wakeAll() {
    state.withLock { exchange(&$0.waiters, with: FeedWaiters()) }.wake()
  }
}
