internal import Aloft
internal import AloftAtomics
internal import AloftEngine
import Synchronization

/// Waits for the end of an operation on a loop, or for the reason why it has failed. Any thread.
///
/// A loop that has ended runs nothing and notifies nobody, so `wait` checks from time to time
/// whether it still runs.
final class Waiter: Sendable {
  private enum State {
    case open(Promise<String?>?)
    case over(String?)
  }

  private let state = Mutex<State>(.open(nil))

  /// Ends the wait; nil means success. The first call counts.
  func end(_ failure: String?) {
    let waiting = state.withLock { state -> Promise<String?>? in
      guard case .open(let waiting) = state else { return nil }
      state = .over(failure)
      return waiting
    }
    waiting?.complete(failure)
  }

  /// Nil for success; `late` when it hasn't ended in time, or the task was cancelled.
  func wait(_ late: String, within limit: Duration, on loop: Aloft.EventLoop) async -> String? {
    await withTaskCancellationHandler {
      await wait(late, until: .now + .milliseconds(limit.limitMilliseconds), on: loop)
    } onCancel: {
      end(late)
    }
  }

  /// The same for operations that always end, even if the task is cancelled.
  func wait(on loop: Aloft.EventLoop) async -> String? { await wait("", until: nil, on: loop) }

  private func wait(
    _ late: String, until end: ContinuousClock.Instant?, on loop: Aloft.EventLoop
  ) async -> String? {
    let watch = Task { [self] in
      while true {
        let now = ContinuousClock.now
        if let end, now >= end { return self.end(late) }
        try await Alarms.sleep(for: min(end.map(now.duration) ?? Self.period, Self.period))
        if await !loop.answer(orElse: false, { true }) {
          return self.end("the runtime has been shut down")
        }
      }
    }
    defer { watch.cancel() }
    return await Promise.value(ended: nil) { promise in
      state.withLock { state in
        switch state {
        case .open: state = .open(promise)
        case .over(let failure): promise.complete(failure)
        }
      }
    }
  }

  private static let period = Duration.milliseconds(100)
}

extension Aloft.EventLoop {
  /// The result of `body` on the loop; `fallback` if the loop has ended.
  func answer<Value: Sendable>(
    orElse fallback: Value, _ body: @escaping @Sendable () -> Value
  ) async -> Value {
    await Promise.value(ended: fallback) { promise in
      engineLoop.executeUnrefused { promise.complete(body()) }
    }
  }
}
