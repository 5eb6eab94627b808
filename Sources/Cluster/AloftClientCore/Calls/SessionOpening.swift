internal import AloftAtomics
package import AloftSession

/// The opening of a session by its name: it is read first, and created only if there is none.
package struct SessionOpening: Sendable {
  /// Has no value after a failure, and the value nil for a session that is new.
  private typealias Opened<Contents: Sendable> = Promise<(SessionOutcome, Contents??)>

  package let creation: SessionOperation

  /// - Throws: `invalid` for a name or options that no session can have, before any request.
  package init(
    named name: String, _ state: [UInt8], idleTimeout: Duration?, _ options: SessionOptions
  ) throws {
    guard !name.isEmpty else { throw SessionFailure(.invalid, "a session's name can't be empty") }
    var options: SessionOptions = options
    try options.setIdleTimeout(idleTimeout)
    try Self.check(name: name, isLocal: options.durability == .local)
    creation = .create(options, name: Array(name.utf8), state: state)
  }

  static func check(name: String, isLocal: Bool) throws {
    let count: Int = name.utf8.count
    guard count <= 255 else {
      throw SessionFailure(.invalid, "a session's name must have at most 255 bytes, not \(count)")
    }
    guard !isLocal else {
      throw SessionFailure(.invalid, "a session of durability `local` can't have a name")
    }
  }

  /// The contents of the session if it exists; nil if this call has created it.
  package nonisolated(nonsending) func open<Route>(
    by caller: RoutedCaller<Route>
  ) async throws -> SessionContents? {
    try await caller.route.ask { [creation] (access, promise: Opened<SessionContents>) in
      OpenOrCreate(caller.id, by: creation, at: access, milliseconds: caller.milliseconds).run {
        outcome, view, isNew in
        let found: SessionContents?? = isNew ? .some(nil) : view.map { SessionContents($0) }
        promise.complete((outcome, found))
      }
    }
  }

  /// The contents of a session that was just created. They have to be read, because a name that is
  /// used again continues the numbers of its events.
  package static nonisolated(nonsending) func contents<Session: ReadableSession>(
    ofNew session: Session
  ) async throws -> SessionContents {
    do {
      return try await session.read(as: .linearizable)
    } catch let failure as SessionFailure where failure.code != .closed {
      // Other codes would claim that nothing was done.
      throw SessionFailure(.uncertain, "the session was created, but not read: \(failure)")
    }
  }
}
