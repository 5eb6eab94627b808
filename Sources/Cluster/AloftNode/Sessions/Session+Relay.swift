internal import Aloft
internal import AloftAtomics
package import AloftClientCore
internal import AloftCluster
internal import AloftEngine
package import AloftSession

/// The most frequent calls. They stay on the caller's executor, and their answers come in batches.
extension Session: ReadableSession {
  /// Reads the session. By default the result shows everything that was acknowledged to anyone
  /// before, unless a machine is paused together with its clocks: see ``readConfirmed()``. With
  /// `atLeast` it may be older, and costs less.
  ///
  /// At the session's owner it doesn't wait for another thread, once the session is attached or
  /// has been read. Nor does it at a node that keeps using it, while the owner lends it a copy.
  /// It then suspends only now and then, to let other tasks run.
  nonisolated(nonsending) public func read(
    _ consistency: Consistency = .linearizable
  ) async throws -> Contents {
    switch consistency {
    case .linearizable: try await read(as: .linearizable)
    case .atLeast(let token): try await read(as: .atLeast(token))
    }
  }

  @inline(__always)
  nonisolated(nonsending) package func read(
    as wanted: SessionClientCore.Consistency
  ) async throws -> Contents {
    let (outcome, contents): (SessionOutcome, Contents?) = await answer(to: wanted)
    if let contents { return contents }
    throw Self.failure(outcome)
  }

  /// The session with its contents; nil if there is none, or it has ended.
  @inline(__always)
  nonisolated(nonsending) func find() async throws -> (session: Session, contents: Contents)? {
    let (outcome, contents): (SessionOutcome, Contents?) = await answer(to: .linearizable)
    if let contents { return (self, contents) }
    guard outcome.code.isAbsent else { throw Self.failure(outcome) }
    return nil
  }

  /// The contents of the session if it exists; nil if this call has created it.
  @inline(__always)
  nonisolated(nonsending) func open(by opening: SessionOpening) async throws -> Contents? {
    var found: Contents?
    _ = sessions.node.relay.readNow(id, principal, .beforeCreating) { found = Contents($0) }
    guard let found else { return try await openByRequest(opening.creation) }
    if Self.isTimeToYield() { await Task.yield() }
    return found
  }

  nonisolated(nonsending) private func openByRequest(
    _ creation: SessionOperation
  ) async throws -> Contents? {
    let (id, principal, milliseconds) = (id, principal, sessions.milliseconds)
    let (outcome, contents): (SessionOutcome, Contents?) = unsafe await withDirectContinuation {
      task in
      sessions.node.relay.call { sessions, call in
        let access = NodeSessionAccess(sessions, principal)
        OpenOrCreate(id, by: creation, at: access, milliseconds: milliseconds).run {
          outcome, view, _ in
          // The next call then needs no request.
          if view != nil { sessions.owner.cache(id) }
          call.finish(outcome, view)
        }
      } answer: {
        unsafe task.resume(returning: ($0, $1.map(Contents.init)))
      }
    }
    CurrentTask.acquireResumption()
    if let failure = SessionFailure(outcome) { throw failure }
    return contents
  }

  private static func failure(_ outcome: SessionOutcome) -> SessionFailure {
    SessionFailure(outcome) ?? SessionFailure(.uncertain, "the answer was damaged")
  }

  @inline(__always)
  nonisolated(nonsending) private func answer(
    to wanted: SessionClientCore.Consistency
  ) async -> (SessionOutcome, Contents?) {
    let relay: SessionRelay = sessions.node.relay
    var found: Contents?
    _ = relay.readNow(id, principal, wanted) { found = Contents($0) }
    if let found {
      if Self.isTimeToYield() { await Task.yield() }
      return (SessionOutcome(.done), found)
    }
    let answer: (SessionOutcome, Contents?) = unsafe await withDirectContinuation { task in
      relay.read(id, principal, wanted, milliseconds: sessions.milliseconds) {
        unsafe task.resume(returning: ($0, $1.map(Contents.init)))
      }
    }
    CurrentTask.acquireResumption()
    return answer
  }

  /// Replaces the state, if the session still has the version `expected`, when that is given.
  /// Returns the new version.
  @discardableResult
  nonisolated(nonsending) public func put(
    _ state: [UInt8], expected: UInt64? = nil
  ) async throws -> UInt64 {
    try await write(.put(state), expected: expected)
  }

  /// Appends to the state. Returns the new version.
  @discardableResult
  nonisolated(nonsending) public func append(_ bytes: [UInt8]) async throws -> UInt64 {
    try await write(.append(bytes), expected: nil)
  }

  nonisolated(nonsending) private func write(
    _ operation: SessionOperation, expected: UInt64?
  ) async throws -> UInt64 {
    var request = SessionRequest(
      id: id, principal: principal, expected: expected, operation: operation)
    request.ownerTerm = ownerTerm
    let outcome: SessionOutcome = unsafe await withDirectContinuation { task in
      sessions.node.relay.write(request, milliseconds: sessions.milliseconds) { outcome, _ in
        unsafe task.resume(returning: outcome)
      }
    }
    CurrentTask.acquireResumption()
    if let failure = SessionFailure(outcome) { throw failure }
    return outcome.version
  }

  /// A task that polls a session must not keep its thread. A loop knows when its turn is over;
  /// elsewhere the clock picks one read in 128.
  private static func isTimeToYield() -> Bool {
    AloftEngine.EventLoop.current?.scheduler.isTimeToYield(after: 0)
      ?? ((ClusterNode.monotonicNow() &* 0x9E37_79B9_7F4A_7C15) >> 57 == 0)
  }
}

/// The same ways for the calls that a node's sessions share with those of clients.
extension NodeRoute {
  package func stateNow(_ id: SessionID) -> (state: [UInt8], version: UInt64)? {
    var found: (state: [UInt8], version: UInt64)?
    _ = node.relay.readNow(id, principal, .linearizable) {
      found = (unsafe Array($0.bytes), $0.version)
    }
    return found
  }

  nonisolated(nonsending) package func readState(
    _ id: SessionID, milliseconds: UInt32
  ) async throws -> (state: [UInt8], version: UInt64) {
    var sessions: Sessions = node.sessions
    sessions.patience = .milliseconds(milliseconds)
    let contents: SessionContents = try await sessions.session(id, principal: principal)
      .read(as: .linearizable)
    return (contents.state, contents.version)
  }

  nonisolated(nonsending) package func write(
    _ id: SessionID, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32
  ) async throws -> SessionOutcome {
    var request = SessionRequest(
      id: id, principal: principal, key: key, expected: expected, operation: operation)
    request.ownerTerm = ownerTerm
    let outcome: SessionOutcome = unsafe await withDirectContinuation { task in
      node.relay.write(request, milliseconds: milliseconds) { outcome, _ in
        unsafe task.resume(returning: outcome)
      }
    }
    CurrentTask.acquireResumption()
    if let failure = SessionFailure(outcome) { throw failure }
    return outcome
  }
}
