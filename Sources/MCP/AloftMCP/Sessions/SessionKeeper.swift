/// Keeps sessions of clients with a handshake where other processes find them, too. A principal
/// finds its own only.
package protocol SessionKeeper: Sendable {
  /// Keeps a session with its handshake, and returns its id.
  func beginSession(
    _ handshake: Request, idleTimeout: Duration, of principal: String?
  ) async throws(ProtocolError) -> String
  /// Nil if there is no such session.
  func session(_ id: String, of principal: String?) async throws(ProtocolError) -> KeptSession?
  /// A number from 1 that no other peer of the session gets, for one that goes on with it; or 0
  /// where sessions have no home. Nil if the session has ended.
  func nextEpoch(of session: String, _ principal: String?) async throws(ProtocolError) -> UInt64?
  /// Keeps a request in place of an earlier one for the same ``Request/setting``.
  /// - Returns: the session's new version; nil if it has ended.
  func remember(
    _ message: Request, in session: String, of principal: String?
  ) async throws(ProtocolError) -> UInt64?
  func endSession(_ id: String, of principal: String?) async throws(ProtocolError)
  /// Keeps a session from ending for as long as a client is connected. Returns what ends that.
  func attach(to session: String, of principal: String?) async -> (@Sendable () -> Void)?
}

/// What a process has to be told before it can serve a session.
package struct KeptSession: Sendable {
  /// Reads the session's version alone, which counts as use; nil if it has ended.
  struct VersionReader: Sendable {
    // A bare function would be wrapped in two others on its way through a lock.
    let read: @Sendable () async throws -> UInt64?
  }

  /// The handshake, and then the settings.
  let messages: [Request]
  /// Grows with each change.
  let version: UInt64
  let readVersion: VersionReader

  package init(
    _ messages: [Request], version: UInt64,
    readVersion: @escaping @Sendable () async throws -> UInt64?
  ) {
    self.readVersion = VersionReader(read: readVersion)
    self.messages = messages
    self.version = version
  }
}

/// Keeps the sessions' calls that last, too.
package protocol CallKeeper: SessionKeeper, TaskKeeper {
  /// Keeps a call and has it run, if its tool's calls may last. Returns the call's id; nil if they
  /// may not, or the arguments don't fit.
  func beginCall(
    _ call: Request, in session: String, logLevel: LogLevel?, of principal: String?
  ) async throws(ProtocolError) -> String?
  /// What the client of a call gets, from behind an event on; nil if there is no such call.
  func messages(
    of call: String, after event: Int, part: Int, of principal: String?
  ) async throws(ProtocolError) -> AsyncStream<KeptMessage>?
  /// Cancels the call of a request, if it is one that lasts.
  func cancelCall(
    of request: JSONText, in session: String, of principal: String?
  ) async throws(ProtocolError)
  /// Takes the answer to a question of a call that lasts. Other answers have no effect.
  func takeAnswer(_ answer: JSONText, of principal: String?) async throws(ProtocolError)
  /// A session with all that any process has acknowledged.
  func latestSession(_ id: String, of principal: String?) async throws(ProtocolError)
    -> KeptSession?
  /// The calls of a session that this process tracks, with the JSON of their requests' ids.
  func calls(in session: String) -> [(id: String, request: String)]
  /// The other processes' ``ToolServer/reply(toPeer:)``, but for `null`. Waits for seconds at most.
  func askPeers(_ message: JSON) async -> [JSONText]
  /// The same without waiting, for a message that may come late, or twice.
  func tellPeers(_ message: JSON)
}

/// A message of a call that lasts.
package struct KeptMessage: Sendable {
  /// With this message the client has the call's events up to this one, which count from 1, and
  /// `part` messages of the next.
  package let event: Int
  package let part: Int
  /// A notification, a question, or the answer, which is the last one.
  package let message: JSON

  package init(event: Int, part: Int, _ message: JSON) {
    self.part = part
    self.event = event
    self.message = message
  }
}
