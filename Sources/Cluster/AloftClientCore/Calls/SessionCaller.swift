public import AloftAtomics
import AloftEngine
public import AloftSession
internal import AloftSystem

/// Leads from any thread to a `SessionAccess`, which belongs to an event loop.
@usableFromInline
package protocol SessionRoute: Sendable {
  associatedtype Access: SessionAccess
  /// Runs `body` on the loop, even if its inbox is full; releases it after the loop's end.
  func execute(_ body: sending @escaping () -> Void)
  /// Must be used on the loop; nil after its end.
  var access: Access? { get }
  /// A place behind the session's other updates by this route.
  func enterUpdate(of id: Access.ID) -> UpdateTurn
  // A route may have shorter ways for these than `ask`.
  /// A linearizable read, unless that would have to wait.
  func stateNow(_ id: Access.ID) -> (state: [UInt8], version: UInt64)?
  nonisolated(nonsending) func readState(
    _ id: Access.ID, milliseconds: UInt32
  ) async throws -> (state: [UInt8], version: UInt64)
  nonisolated(nonsending) func write(
    _ id: Access.ID, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32
  ) async throws -> SessionOutcome
}

extension SessionRoute {
  @usableFromInline
  package func stateNow(_ id: Access.ID) -> (state: [UInt8], version: UInt64)? { nil }

  @usableFromInline
  package nonisolated(nonsending) func readState(
    _ id: Access.ID, milliseconds: UInt32
  ) async throws -> (state: [UInt8], version: UInt64) {
    let contents: SessionContents = try await RoutedCaller(self, id, milliseconds: milliseconds)
      .read()
    return (contents.state, contents.version)
  }

  @usableFromInline
  package nonisolated(nonsending) func write(
    _ id: Access.ID, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32
  ) async throws -> SessionOutcome {
    try await ask { access, promise in
      access.write(id, operation, expected: expected, key: key, milliseconds: milliseconds) {
        promise.complete(($0, $0))
      }
    }
  }

  /// Runs `body` on the loop, and returns the promise's value; the outcome must be `done`.
  /// Inlinable, so that a read is specialized for its route.
  /// - Throws: ``SessionFailure``.
  @inlinable
  package func ask<Value: Sendable>(
    _ body: @escaping @Sendable (Access, Promise<(SessionOutcome, Value?)>) -> Void
  ) async throws -> Value {
    let (outcome, value) = await Promise<(SessionOutcome, Value?)>.value(
      ended: (SessionOutcome(.notAccepting), nil)
    ) { promise in
      execute {
        if let access { body(access, promise) }
      }
    }
    if let failure = SessionFailure(outcome) { throw failure }
    guard let value else { throw SessionFailure(.uncertain, "the answer was damaged") }
    return value
  }

  package func newID(
    named name: String?, isLocal: Bool = false, milliseconds: UInt32
  ) async throws -> Access.ID {
    if let name { try SessionOpening.check(name: name, isLocal: isLocal) }
    let name = name.map { Array($0.utf8) }
    return try await ask { access, promise in
      access.newID(name: name, isLocal: isLocal, milliseconds: milliseconds) {
        promise.complete(($0, $1))
      }
    }
  }

  package func create(
    _ state: [UInt8], named name: String?, idleTimeout: Duration?, _ options: SessionOptions,
    milliseconds: UInt32
  ) async throws -> Access.ID {
    var options = options
    try options.setIdleTimeout(idleTimeout)
    let id = try await newID(
      named: name, isLocal: options.durability == .local, milliseconds: milliseconds)
    let name = name.map { Array($0.utf8) } ?? []
    _ = try await RoutedCaller(self, id, milliseconds: milliseconds)
      .write(.create(options, name: name, state: state))
    return id
  }
}

/// The part of a `SessionCaller` that inlined code uses.
@usableFromInline
package protocol SessionChanger: Sendable {
  /// Reads, calls `body` and writes, repeatedly until no other write comes in between. It is a
  /// repetition if an earlier update had the key, which is 0 for none.
  nonisolated(nonsending) func change(
    key: UInt64, _ body: (inout [UInt8]) throws -> Void
  ) async throws -> (version: UInt64, isRepetition: Bool)
}

/// The calls of one session, by any route. Each waits for its answer for at most the session's
/// patience.
package protocol SessionCaller: SessionChanger {
  @discardableResult
  nonisolated(nonsending) func write(
    _ operation: SessionOperation, expected: UInt64?, key: UInt64
  ) async throws -> SessionOutcome
  func describe() async throws -> SessionDescription
  func touch() async throws
  /// 0 for none.
  func remainingLifetimeMs() async throws -> UInt64
  func events(
    from number: UInt64, max: Int
  ) async throws -> (first: UInt64, events: [[UInt8]])
}

extension SessionCaller {
  @discardableResult
  nonisolated(nonsending) func write(
    _ operation: SessionOperation, expected: UInt64?
  ) async throws -> SessionOutcome {
    try await write(operation, expected: expected, key: 0)
  }
}

@usableFromInline
package struct RoutedCaller<Route: SessionRoute>: SessionCaller {
  @usableFromInline let route: Route
  @usableFromInline let id: Route.Access.ID
  /// How long each call waits for its answer.
  @usableFromInline var milliseconds: UInt32

  package init(_ route: Route, _ id: Route.Access.ID, milliseconds: UInt32) {
    self.route = route
    self.id = id
    self.milliseconds = milliseconds
  }

  @inlinable
  package func read(
    _ consistency: SessionClientCore.Consistency = .linearizable
  ) async throws -> SessionContents {
    try await route.ask { [id, milliseconds] access, promise in
      access.read(id, consistency, milliseconds: milliseconds) { outcome, view in
        promise.complete((outcome, view.map(SessionContents.init)))
      }
    }
  }

  /// The contents and what is left of the lifetime, which is no use of the session.
  package func peekWithLifetime() async throws -> (SessionContents, Duration?) {
    try await route.ask { [id, milliseconds] access, promise in
      access.read(id, .peek, milliseconds: milliseconds) { outcome, view in
        let leftMs: UInt64 = outcome.result.remainingLifetimeMs
        let lifetime: Duration? = leftMs == 0 ? nil : .milliseconds(leftMs)
        promise.complete((outcome, view.map { (SessionContents($0), lifetime) }))
      }
    }
  }

  @discardableResult
  package nonisolated(nonsending) func write(
    _ operation: SessionOperation, expected: UInt64? = nil, key: UInt64 = 0
  ) async throws -> SessionOutcome {
    try await route.write(id, operation, expected: expected, key: key, milliseconds: milliseconds)
  }

  @usableFromInline
  package nonisolated(nonsending) func change(
    key: UInt64, _ body: (inout [UInt8]) throws -> Void
  ) async throws -> (version: UInt64, isRepetition: Bool) {
    let turn: UpdateTurn = route.enterUpdate(of: id)
    var written: UpdateTurn.Written?
    defer { turn.leave(written) }
    var (contention, known): (Contention, UpdateTurn.Written?) =
      try await turn.begin(patienceMs: UInt64(milliseconds))
    while true {
      if CurrentTask.isCancelled { throw CancellationError() }
      var state: [UInt8]
      let version: UInt64
      if let before: UpdateTurn.Written = known.take() {
        (state, version) = (before.state, before.version)
      } else if let before: (state: [UInt8], version: UInt64) = route.stateNow(id) {
        (state, version) = before
      } else {
        (state, version) = try await route.readState(
          id, milliseconds: contention.patienceMs(now: BootClock.now()))
      }
      do { try body(&state) } catch {
        // A task that polls by updates which throw must not keep its thread.
        await Task.yield()
        // It may have failed because of what an earlier attempt has done.
        guard key != 0, let first = try await within(contention.patience).version(ofUpdate: key)
        else { throw error }
        return (first, true)
      }
      do {
        let sentAt: UInt64 = BootClock.now()
        let outcome: SessionOutcome = try await route.write(
          id, .put(state), expected: version, key: key,
          milliseconds: contention.patienceMs(now: sentAt))
        // The node's own repetition has this state, and came after the version that was read.
        if key != 0, outcome.version <= version || outcome.result.hasOtherContents {
          return (outcome.version, true)
        }
        written = UpdateTurn.Written(state: state, version: outcome.version, sentAt: sentAt)
        return (outcome.version, false)
      } catch let failure as SessionFailure where failure.code == .exists {
        return (failure.version, true)
      } catch let failure as SessionFailure where failure.code == .conflict {
        turn.noteConflict()
        try await contention.wait(after: failure, isUrgent: turn.isStarving)
      }
    }
  }

  /// Nil if no update had this key. No session has the version 0, so this writes nothing.
  private func version(ofUpdate key: UInt64) async throws -> UInt64? {
    do {
      return try await write(.put([]), expected: 0, key: key).version
    } catch let failure as SessionFailure where [.conflict, .exists].contains(failure.code) {
      return failure.code == .exists ? failure.version : nil
    }
  }

  package func describe() async throws -> SessionDescription {
    try await route.ask { [id, milliseconds] access, promise in
      access.read(id, .describe, milliseconds: milliseconds) { outcome, view in
        promise.complete((outcome, view.flatMap(SessionDescription.init)))
      }
    }
  }

  private func within(_ patience: Duration) -> RoutedCaller {
    var calls = self
    calls.milliseconds = patience.shortLimitMilliseconds ?? .max
    return calls
  }

  package func remainingLifetimeMs() async throws -> UInt64 {
    try await route.ask { [id, milliseconds] access, promise in
      access.read(id, .peek, milliseconds: milliseconds) { outcome, _ in
        promise.complete((outcome, outcome.result.remainingLifetimeMs))
      }
    }
  }

  package func touch() async throws {
    _ = try await route.ask { [id, milliseconds] access, promise in
      access.touch(id, milliseconds: milliseconds) { promise.complete(($0, $0)) }
    }
  }

  // MARK: The outbox

  package func events(
    from number: UInt64, max: Int
  ) async throws -> (first: UInt64, events: [[UInt8]]) {
    try await route.ask { [id, milliseconds] access, promise in
      access.events(
        id, from: number, max: UInt32(clamping: max), milliseconds: milliseconds
      ) { promise.complete(($0, ($1, $2))) }
    }
  }

  package func subscribe<Event: Sendable>(
    from number: UInt64, countsAsUse: Bool = true,
    _ event: @escaping @Sendable (UInt64, [UInt8]) -> Event
  ) async throws -> AsyncThrowingStream<Event, any Error> {
    let attachment = RemoteAttachment(route)
    let reader = OutboxReader { attachment.detach() }
    _ =
      try await route.ask { [id, milliseconds] access, promise in
        let made: AnyObject? = access.follow(
          id, from: number, countsAsUse: countsAsUse, by: reader, milliseconds: milliseconds
        ) { promise.complete(($0, $0)) }
        if let made { attachment.begin(made, access) }
      } as SessionOutcome
    return AsyncThrowingStream { try await reader.next().map { event($0.number, $0.bytes) } }
  }

  /// - Parameter number: the number of the first event for `told`; nil for no events.
  package func attach(
    _ attachment: RemoteAttachment<Route>, from number: UInt64?,
    told: @escaping @Sendable (UInt64, [UInt8]) -> Void = { _, _ in },
    ended: @escaping @Sendable (SessionCode) -> Void = { _ in }
  ) async throws -> SessionContents {
    try await route.ask { [id, milliseconds] access, promise in
      let made = access.attach(
        id, from: number, milliseconds: milliseconds,
        { outcome, view in promise.complete((outcome, view.map(SessionContents.init))) },
        told: told, ended: ended)
      if let made { attachment.begin(made, access) }
    }
  }
}

/// An attachment, for use on any thread.
package final class RemoteAttachment<Route: SessionRoute>: @unchecked Sendable {
  // @unchecked: everything except `route` is used on its loop only.
  private let route: Route
  private var inner: AnyObject?
  private var hasEnded = false

  package init(_ route: Route) { self.route = route }

  fileprivate func begin(_ inner: AnyObject, _ access: Route.Access) {
    if hasEnded { return access.detach(inner) }
    self.inner = inner
  }

  /// Any thread; idempotent.
  package func detach() {
    route.execute { [self] in
      hasEnded = true
      if let inner = inner.take() { route.access?.detach(inner) }
    }
  }
}
