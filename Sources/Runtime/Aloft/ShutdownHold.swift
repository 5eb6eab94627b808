public import AloftAtomics
internal import AloftEngine
internal import AloftUV
import Synchronization

/// Work of the program's that a shutdown waits for, because Aloft can't see it: a task, a timer, or
/// a command of another library.
///
/// ```swift
/// func received(_ connection: Connection, _ bytes: RawSpan) {
///   guard let hold: ShutdownHold = try? runtime.hold() else { return }
///   Task {
///     connection.post(Message(copying: await lookUp()))
///     hold.release()
///   }
/// }
/// ```
/// While there is a hold, the runtime isn't quiet: connections wait for `draining` or stay open,
/// and workers, pools, opened connections and the node go on working. That lasts until the time
/// limit at most, and ``ShutdownReport/holds`` counts those that are left. So take none for endless
/// work.
///
/// May be used on any thread. A hold ends at the latest with its last reference.
public final class ShutdownHold: Sendable {
  private let holds: ShutdownHolds
  private let isReleased: Atomic<Bool> = .init(false)

  init(of holds: ShutdownHolds) throws(AloftError) {
    try holds.take()
    self.holds = holds
  }

  deinit { release() }

  /// Ends the hold. Further calls do nothing.
  public func release() {
    guard !isReleased.exchange(true, ordering: .relaxed) else { return }
    let wasHeld: Bool = holds.release()
    assert(wasHeld, "a hold was released that wasn't counted")
  }
}

extension Runtime {
  /// Has a shutdown wait until the hold is released, also one that has begun. May be called on any
  /// thread, and never blocks.
  /// - Throws: `closed` when the runtime has ended.
  public func hold() throws(AloftError) -> ShutdownHold {
    try ShutdownHold(of: group.loops[0].holds)
  }

  /// Runs `body` with a ``ShutdownHold``.
  /// - Throws: `closed` when the runtime has ended, without calling `body`; errors of `body`.
  public nonisolated(nonsending) func withHold<Value>(
    _ body: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    let hold: ShutdownHold = try hold()
    defer { hold.release() }
    return try await body()
  }
}
