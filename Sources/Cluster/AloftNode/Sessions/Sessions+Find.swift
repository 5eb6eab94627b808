internal import AloftClientCore
public import AloftSession

/// Calls for a request that brings a cookie or a name, and may arrive at any node. They stay on the
/// caller's executor.
extension Sessions {
  /// The session whose ID has this text, and its contents, by one linearizable read. Nil if there
  /// is none, it has ended, or this cluster never made the text. This counts as use.
  ///
  /// ```swift
  /// guard let (session, contents) = try await sessions.find(cookie) else { return .logIn }
  /// ```
  /// - Throws: ``SessionFailure``; `forbidden` if it belongs to another principal.
  nonisolated(nonsending) public func find(
    _ text: String, principal: Principal = .anyone
  ) async throws -> (session: Session, contents: Session.Contents)? {
    // Each further async call would cost a twentieth of the request.
    guard let id: SessionID = try await keys().id(text: text) else { return nil }
    return try await session(id, principal: principal).find()
  }

  /// The same for the session that was created with this name.
  nonisolated(nonsending) public func find(
    named name: String, principal: Principal = .anyone
  ) async throws -> (session: Session, contents: Session.Contents)? {
    let bytes: [UInt8] = Array(name.utf8)
    let id: SessionID = try await keys().id(named: bytes)
    if let found = try await session(id, principal: principal).find() { return found }
    // A program may find a topic by the name of its session, to delete it.
    guard principal == .anyone, bytes.starts(with: TopicName.prefix) else { return nil }
    return try await session(id.twin).find()
  }

  /// The same as ``open(named:state:principal:idleTimeout:options:)``, with the session's contents.
  /// If the session exists, that takes one linearizable read.
  /// - Throws: as `open`. If a new session can't be read: `closed` when it has ended already, and
  ///   otherwise `uncertain`.
  nonisolated(nonsending) public func findOrCreate(
    named name: String, state: [UInt8] = [], principal: Principal = .anyone,
    idleTimeout: Duration? = nil, options: SessionOptions = SessionOptions()
  ) async throws -> (session: Session, contents: Session.Contents, isNew: Bool) {
    let opening = try SessionOpening(named: name, state, idleTimeout: idleTimeout, options)
    let session: Session = try await session(named: name, principal: principal)
    if let contents = try await session.open(by: opening) { return (session, contents, false) }
    return (session, try await SessionOpening.contents(ofNew: session), true)
  }

  /// The session whose ID has this text, without a request; nil if this cluster never made the
  /// text. This doesn't count as use.
  ///
  /// Use it to write without reading first. The session's calls throw `unknown` or `closed` if it
  /// has ended, and `forbidden` if it belongs to another principal.
  /// - Throws: ``SessionFailure`` with `notAccepting` if the node is in no cluster.
  nonisolated(nonsending) public func session(
    text: String, principal: Principal = .anyone
  ) async throws -> Session? {
    try await keys().id(text: text).map { session($0, principal: principal) }
  }

  /// The same for the session with this name, whether or not there is one.
  nonisolated(nonsending) public func session(
    named name: String, principal: Principal = .anyone
  ) async throws -> Session {
    session(try await keys().id(named: Array(name.utf8)), principal: principal)
  }
}
