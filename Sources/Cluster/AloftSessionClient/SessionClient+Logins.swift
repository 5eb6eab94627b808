internal import AloftAtomics
internal import AloftClientCore

extension SessionClient {
  /// The IDs of all open sessions of the client's principal: each one whose creation was
  /// acknowledged before the call, and that hasn't ended. Listing doesn't count as use.
  /// - Throws: `SessionFailure`, unless all nodes answer in time.
  public func list() async throws -> [String] { try await route.list(milliseconds: patience) }

  /// Closes the sessions that ``list()`` finds, and returns their number.
  /// - Throws: `SessionFailure`. Some may be open then; the call can be repeated.
  @discardableResult
  public func closeAll(except kept: String? = nil) async throws -> Int {
    try await route.closeAll(except: kept.map { session($0).id }, milliseconds: patience)
  }
}

extension ClientSession {
  /// A linearizable read that doesn't count as use: the idle time goes on.
  public func peek() async throws -> Contents { try await caller.read(.peek) }

  /// The same, and what is left of the lifetime; nil if it has none. Both come by one request.
  public func peekWithLifetime() async throws -> (contents: Contents, lifetime: Duration?) {
    try await caller.peekWithLifetime()
  }

  /// Closes the session, and returns one with a new ID that has its state, its options and what is
  /// left of its lifetime. Events and keys don't move. Of several callers, only one succeeds.
  /// - Throws: `SessionFailure`. After `uncertain` the session may have ended.
  public func regenerate() async throws -> ClientSession {
    let copy: String = try await client.route.ask {
      [id, patience = client.patience] core, promise in
      SessionRegeneration(of: id, from: core, to: core, milliseconds: patience)
        .run { promise.complete(($0, $1)) }
    }
    return ClientSession(id: copy, client: client)
  }
}
