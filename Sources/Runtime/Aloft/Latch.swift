import AloftAtomics
import AloftSystem

/// An event that happens once, and that any number of tasks may await. Any thread.
final class Latch: Sendable {
  private struct State {
    var isOpen: Bool = false
    var waiters: [ObjectIdentifier: Reply<Void>] = [:]
  }

  /// The identity of one wait.
  private final class Ticket: Sendable {}

  private let state: Locked<State> = .init(State())

  /// Resumes all waiters, and lets later ones pass.
  func open() {
    let before: State = state.withLock { exchange(&$0, with: State(isOpen: true)) }
    for waiter in before.waiters.values { waiter.complete(.success(())) }
  }

  /// Returns once the latch is open, also in a task that is cancelled.
  /// - Throws: `CancellationError` if the task is cancelled before; it leaves nothing behind.
  func wait() async throws {
    let ticket = Ticket()
    try await withTaskCancellationHandler {
      try await Reply<Void>.value(ended: .failure(CancellationError())) { reply in
        let isOpen: Bool = state.withLock { state in
          // A cancellation sets its flag before its handler looks for the waiter. A reply that
          // isn't stored is released, and so fails.
          if !state.isOpen, !Task.isCancelled { state.waiters[ObjectIdentifier(ticket)] = reply }
          return state.isOpen
        }
        if isOpen { reply.complete(.success(())) }
      }.get()
    } onCancel: {
      let waiter: Reply<Void>? = state.withLock { state in
        defer { if state.waiters.isEmpty { state.waiters = [:] } }
        return state.waiters.removeValue(forKey: ObjectIdentifier(ticket))
      }
      waiter?.complete(.failure(CancellationError()))
    }
  }
}
