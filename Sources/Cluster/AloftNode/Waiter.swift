internal import Aloft
internal import AloftAtomics
internal import AloftEngine
import Synchronization

/// Waits for the end of an operation on a loop, or for the reason why it has failed. Any thread.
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
  func wait(_ late: String, within limit: Duration, among waiters: Waiters) async -> String? {
    let timeLimit = TimeLimit(after: .milliseconds(limit.limitMilliseconds)) { self.end(late) }
    defer { timeLimit.cancel() }
    return await withTaskCancellationHandler {
      await wait(among: waiters)
    } onCancel: {
      end(late)
    }
  }

  /// The same for operations that always end, even if the task is cancelled.
  func wait(among waiters: Waiters) async -> String? {
    waiters.add(self)
    defer { waiters.remove(self) }
    return await Promise.value(ended: nil) { promise in
      state.withLock { state in
        switch state {
        case .open: state = .open(promise)
        case .over(let failure): promise.complete(failure)
        }
      }
    }
  }
}

/// A node's waiters. It ends them with the runtime, because a loop that has ended runs nothing and
/// notifies nobody. Any thread.
final class Waiters: Sendable {
  private static let failure: String = "the runtime has been shut down"

  /// Nil after the runtime's end.
  private let open: Mutex<[ObjectIdentifier: Waiter]?> = .init([:])

  init(endingWith runtime: Runtime) {
    runtime.whenLoopsEnd { [weak self] in
      let left: [ObjectIdentifier: Waiter]? = self?.open.withLock { $0.take() }
      for waiter in (left ?? [:]).values { waiter.end(Self.failure) }
    }
  }

  fileprivate func add(_ waiter: Waiter) {
    let hasEnded: Bool = open.withLock { open in
      open?[ObjectIdentifier(waiter)] = waiter
      return open == nil
    }
    if hasEnded { waiter.end(Self.failure) }
  }

  fileprivate func remove(_ waiter: Waiter) {
    open.withLock { $0?[ObjectIdentifier(waiter)] = nil }
  }
}
