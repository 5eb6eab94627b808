import AloftAtomics
import AloftEngine
import AloftLog
import AloftPostgres
import AloftSession

/// A connection to the store with a thread of its own, for a loop that must not wait. It has one
/// call in flight.
final class StoreLane: @unchecked Sendable {
  // @unchecked: the thread uses only `store` and `loop`; all else belongs to the loop.
  /// Called with each failure, and with nil at the first success after one.
  var onFailure: ((PostgresError?) -> Void)?
  /// Called after each attempt, before its result is passed on.
  var onAttempt: (() -> Void)?
  private(set) var failure: PostgresError?
  private(set) var failures: UInt64 = 0
  private(set) var isBusy: Bool = false
  private var failingSince: UInt64?
  /// When the database last refused a call, if none has succeeded since.
  private var refusedAt: UInt64?
  private var times: SyncTimes = SyncTimes()
  private var isClosed: Bool = false
  private let loop: EventLoop
  private let store: any StoreClient
  private let thread: any JobThread
  private let faults: Set<SessionFault>

  /// Short, because writes wait for the next attempt after a failover.
  private static let pauseMaxMs: UInt64 = 250

  init(
    _ store: any StoreClient, _ thread: any JobThread, on loop: EventLoop, faults: Set<SessionFault>
  ) {
    (self.store, self.thread, self.loop, self.faults) = (store, thread, loop, faults)
  }

  deinit { thread.end() }

  var health: LogHealth { times.health(now: loop.machine.now()) }

  /// For how long all calls have failed.
  var failingMs: UInt64 {
    failingSince.map { loop.machine.now().saturatingMinus($0) / 1_000_000 } ?? 0
  }

  /// The parts of its call's wait, and of ``failingMs``, that may be this node's fault.
  var ownStallMs: UInt64 { sinceRefusal(health.stalledMilliseconds) }
  var ownFailingMs: UInt64 { sinceRefusal(failingMs) }

  /// The attempt after a refusal counts only once it has failed otherwise: it probably waits for
  /// the same lock.
  private func sinceRefusal(_ waitMs: UInt64) -> UInt64 {
    guard let refusedAt else { return waitMs }
    if failure?.isRefusal == true { return 0 }
    return min(waitMs, loop.machine.now().saturatingMinus(refusedAt) / 1_000_000)
  }

  /// Runs `body` on the thread until it succeeds, or fails with an error that isn't to be repeated;
  /// then `done` on the loop, unless the lane was closed.
  func call<Value: Sendable>(
    repeating repeats: @escaping @Sendable (PostgresError) -> Bool = { _ in true },
    _ body: @escaping @Sendable (any StoreClient) throws -> Value,
    done: @escaping @Sendable (Result<Value, PostgresError>) -> Void
  ) {
    precondition(!isBusy, "a call is in flight")
    isBusy = true
    times.begin(now: loop.machine.now())
    attempt(Call(repeats: repeats, body: body, done: done), pauseMs: 5)
  }

  private struct Call<Value>: Sendable {
    let repeats: @Sendable (PostgresError) -> Bool
    let body: @Sendable (any StoreClient) throws -> Value
    let done: @Sendable (Result<Value, PostgresError>) -> Void
  }

  private func attempt<Value: Sendable>(_ call: Call<Value>, pauseMs: UInt64) {
    if isClosed { return }
    // The lock's holder may be a commit on a former primary, which waits for its standby for ever.
    let wasLockedOut: Bool = failure?.mayBeLockWait == true
    thread.run(
      { [store, faults, body = call.body] in
        if wasLockedOut, faults.contains(.lockClosesConnection) { store.leaveServer() }
        if wasLockedOut { store.replaceConnection() }
        return Result { try body(store) }.mapError(PostgresError.init(wrapping:))
      }, thenOn: loop, { [self] in finish(call, $0, pauseMs: pauseMs) })
  }

  private func finish<Value: Sendable>(
    _ call: Call<Value>, _ result: Result<Value, PostgresError>, pauseMs: UInt64
  ) {
    onAttempt?()
    if isClosed { return }
    if case .failure(let error) = result {
      (failure, failures, failingSince) = (error, failures + 1, failingSince ?? loop.machine.now())
      if error.isRefusal, !faults.contains(.refusalsAreStalls) { refusedAt = loop.machine.now() }
      onFailure?(error)
      if call.repeats(error) {
        let again = { [self] in attempt(call, pauseMs: min(2 * pauseMs, Self.pauseMaxMs)) }
        if loop.timers.start(afterMilliseconds: pauseMs, again) == nil { again() }
        return
      }
    } else if failure != nil {
      (failure, failingSince, refusedAt) = (nil, nil, nil)
      onFailure?(nil)
    }
    isBusy = false
    times.end(now: loop.machine.now())
    if !isClosed { call.done(result) }
  }

  /// Makes the next attempt on a new connection, to another host if there is one.
  func leaveServer() {
    if !isClosed { thread.run({ [store] in store.leaveServer() }, thenOn: loop, {}) }
  }

  /// Gives its connection back to the server; the next call opens another.
  func disconnect() {
    if !isClosed { thread.run({ [store] in store.close() }, thenOn: loop, {}) }
  }

  /// Abandons the call in flight. `closed` follows on the loop.
  func close(_ closed: @escaping @Sendable () -> Void) {
    (isClosed, onFailure) = (true, nil)
    onAttempt = nil
    store.interrupt()
    thread.run({ [store] in store.close() }, thenOn: loop, { closed() })
    thread.end()
  }
}
