import AloftSystem
import Synchronization

/// Events for any number of streams, each of which has them from its beginning on.
package final class Broadcast<Event: Sendable>: @unchecked Sendable {
  // @unchecked: the lock guards the state. ThreadSanitizer reports Swift's own Mutex falsely.
  private struct State {
    var streams: [UInt64: AsyncStream<Event>.Continuation] = [:]
    var last: UInt64 = 0
    var hasEnded = false
  }

  private let lock = Lock()
  private var state = State()
  /// So that events that nobody hears take no lock.
  private let count = Atomic<Int>(0)
  private let kept: Int

  /// - Parameter kept: events that a stream keeps until they are consumed; then the oldest go.
  package init(keeping kept: Int) { self.kept = kept }

  /// Any thread: the events from now on. After the end it has none.
  package func stream() -> AsyncStream<Event> {
    AsyncStream(bufferingPolicy: .bufferingNewest(kept)) { continuation in
      let number: UInt64? = lock.withLock {
        if state.hasEnded { return nil }
        state.last += 1
        state.streams[state.last] = continuation
        count.store(state.streams.count, ordering: .relaxed)
        return state.last
      }
      guard let number else { return continuation.finish() }
      continuation.onTermination = { [weak self] _ in self?.forget(number) }
    }
  }

  private func forget(_ number: UInt64) {
    lock.withLock {
      state.streams[number] = nil
      count.store(state.streams.count, ordering: .relaxed)
    }
  }

  /// One thread at a time.
  /// - Parameter isLast: the streams end with it.
  package func send(_ event: Event, isLast: Bool = false) {
    // A stream that begins later must find that it has ended.
    if count.load(ordering: .relaxed) > 0 || isLast { yield(event, isLast: isLast) }
  }

  /// Apart, because the streams' types are looked up when it begins.
  @inline(never)
  private func yield(_ event: Event, isLast: Bool) {
    let streams = lock.withLock {
      if isLast { state.hasEnded = true }
      return state.streams
    }
    for stream in streams.values {
      stream.yield(event)
      if isLast { stream.finish() }
    }
  }
}
