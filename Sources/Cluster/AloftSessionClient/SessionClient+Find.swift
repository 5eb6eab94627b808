package import AloftClientCore
public import AloftSession

/// Calls that find a session and read it by one request.
///
/// Only a node can tell the ID of a name, so a name's first use takes one more request, which that
/// node answers by itself. The client remembers the last 1,024 names or more for its connection.
extension SessionClient {
  /// The session with this ID and its contents, by one linearizable read. Nil when it doesn't exist
  /// or has ended. To write without reading, use ``session(_:)``.
  /// - Throws: `SessionFailure`; `forbidden` when it belongs to another principal.
  nonisolated(nonsending) public func find(
    _ id: String
  ) async throws -> (session: ClientSession, contents: ClientSession.Contents)? {
    try await session(id).find()
  }

  /// The same for the session that was created with this name.
  nonisolated(nonsending) public func find(
    named name: String
  ) async throws -> (session: ClientSession, contents: ClientSession.Contents)? {
    try await session(named: name).find()
  }

  /// The same as ``open(named:state:idleTimeout:options:)``, with the session's contents. If the
  /// session exists, that takes one linearizable read.
  /// - Throws: as `open`. If a new session can't be read: `closed` when it has ended already, and
  ///   otherwise `uncertain`.
  nonisolated(nonsending) public func findOrCreate(
    named name: String, state: [UInt8] = [], idleTimeout: Duration? = nil,
    options: SessionOptions = SessionOptions()
  ) async throws -> (session: ClientSession, contents: ClientSession.Contents, isNew: Bool) {
    let opening = try SessionOpening(named: name, state, idleTimeout: idleTimeout, options)
    let session: ClientSession = try await session(named: name)
    if let contents = try await opening.open(by: session.caller) {
      return (session, contents, false)
    }
    return (session, try await SessionOpening.contents(ofNew: session), true)
  }

  /// The session with this name, without checking that it exists. This doesn't count as use.
  /// - Throws: `SessionFailure`; `invalid` for a name of more than 255 bytes.
  nonisolated(nonsending) public func session(named name: String) async throws -> ClientSession {
    session(try await route.newID(named: name, milliseconds: patience))
  }
}

extension ClientSession: ReadableSession {
  package nonisolated(nonsending) func read(
    as consistency: SessionClientCore.Consistency
  ) async throws -> Contents {
    try await caller.read(consistency)
  }

  /// The session with its contents; nil if there is none, or it has ended.
  nonisolated(nonsending) func find() async throws -> (session: ClientSession, contents: Contents)?
  {
    try await readIfOpen().map { (self, $0) }
  }
}
