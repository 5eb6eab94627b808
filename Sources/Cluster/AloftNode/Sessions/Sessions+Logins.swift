internal import AloftAtomics
internal import AloftClientCore
internal import AloftCluster
public import AloftSession

extension Sessions {
  /// Closes the sessions that ``list(principal:after:max:)`` finds, and returns their number.
  /// - Throws: ``SessionFailure``. Some may be open then; the call can be repeated.
  @discardableResult
  public func closeAll(principal: Principal, except kept: SessionID? = nil) async throws -> Int {
    try await route(principal).closeAll(except: kept, milliseconds: milliseconds)
  }
}

extension Session {
  /// A linearizable read that doesn't count as use: the idle time goes on.
  public func peek() async throws -> Contents {
    try await sessions.caller(id, principal).read(.peek)
  }

  /// The same, and what is left of the lifetime; nil if it has none. Both come by one request.
  public func peekWithLifetime() async throws -> (contents: Contents, lifetime: Duration?) {
    try await sessions.caller(id, principal).peekWithLifetime()
  }

  /// Closes the session, and returns one with a new ID that has its state, its options and what is
  /// left of its lifetime. Call it at sign-in, so that an ID from before is worth nothing.
  ///
  /// Events and keys don't move, and the new session has no name. Of several callers, only one
  /// succeeds.
  /// - Parameter principal: the new session's; by default the same.
  /// - Throws: ``SessionFailure``. After `uncertain` the session may have ended.
  public func regenerate(principal: Principal? = nil) async throws -> Session {
    let heir: NodeRoute = sessions.route(principal ?? self.principal)
    let milliseconds: UInt32 = sessions.milliseconds
    let copy: SessionID = try await route.ask { [id] access, promise in
      guard let new: NodeSessionAccess = heir.access else { return }
      SessionRegeneration(of: id, from: access, to: new, milliseconds: milliseconds)
        .run { promise.complete(($0, $1)) }
    }
    return sessions.session(copy, principal: heir.principal)
  }
}
