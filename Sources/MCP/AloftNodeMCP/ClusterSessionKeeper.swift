package import AloftMCPCore
package import AloftNode

/// Keeps the sessions of clients with a handshake as sessions of a cluster.
package protocol ClusterSessionKeeper: SessionKeeper {
  var node: Node { get }
  var durability: SessionDurability { get }
  /// The node that alone answers for a session that begins now, if any.
  func newHome() async -> NodeIncarnation?
}

extension ClusterSessionKeeper {
  package func beginSession(
    _ handshake: Request, idleTimeout: Duration, of principal: String?
  ) async throws(ProtocolError) -> String {
    try await asking {
      let session = try await node.sessions.create(
        state: ClientRecord(handshake, home: await newHome()).bytes, principal: owner(principal),
        idleTimeout: idleTimeout, options: SessionOptions(durability: durability))
      return try await session.text
    }
  }

  /// As this node knows it: that needs neither the log nor another node, and counts as use.
  func client(
    _ id: String, _ principal: String?, _ consistency: Session.Consistency = .atLeast(0)
  ) async throws -> (session: Session, record: ClientRecord, version: UInt64)? {
    let found = try await node.sessions.read(
      id, principal: try await owner(principal), consistency)
    guard let found, let record = ClientRecord(found.contents.state) else { return nil }
    return (found.session, record, found.contents.version)
  }

  package func session(
    _ id: String, of principal: String?
  ) async throws(ProtocolError) -> KeptSession? {
    try await asking {
      try await client(id, principal).map(KeptSession.init)
    }
  }

  /// The number of an event. A counter in the record wouldn't do, because earlier releases drop the
  /// members that they don't know.
  package func nextEpoch(
    of session: String, _ principal: String?
  ) async throws(ProtocolError) -> UInt64? {
    try await asking {
      guard let kept: Session = try await client(session, principal)?.session else { return nil }
      do {
        let number: UInt64 = try await kept.publish(Array("home".utf8))
        try await kept.acknowledge(through: number)
        return number
      } catch let failure as SessionFailure where failure.isNotFound {
        return nil
      }
    }
  }

  package func remember(
    _ message: Request, in session: String, of principal: String?
  ) async throws(ProtocolError) -> UInt64? {
    try await change(session, principal) { $0.remember(message) }?.version
  }

  /// The node that has a session's process; nil if there is no such session.
  package func home(
    of session: String, _ principal: String?
  ) async throws(ProtocolError) -> NodeIncarnation? {
    try await asking { try await client(session, principal)?.record.home }
  }

  /// Gives a session another home, unless another node has done so meanwhile.
  /// - Returns: the home that it has now.
  package func move(
    _ session: String, _ principal: String?, from old: NodeIncarnation, to new: NodeIncarnation
  ) async throws(ProtocolError) -> NodeIncarnation? {
    try await change(session, principal) { if $0.home == old { $0.home = new } }?.result?.home
  }

  /// Records that a session calls a tool of a gateway's server. Nil if the session has ended.
  /// - Returns: whether it may have done so before, and its new version.
  package func noteUse(
    of server: String, in session: String, _ principal: String?
  ) async throws(ProtocolError) -> (wasUsed: Bool, version: UInt64)? {
    var wasUsed: Bool = false
    let changed = try await change(session, principal) { wasUsed = $0.noteUse(of: server) }
    return changed.map { (wasUsed, $0.version) }
  }

  private func change(
    _ session: String, _ principal: String?, _ body: (inout ClientRecord) -> Void
  ) async throws(ProtocolError) -> (result: ClientRecord?, version: UInt64)? {
    try await asking {
      let kept: Session? = try await node.sessions.session(
        text: session, principal: owner(principal))
      do {
        return try await kept?.update { state in
          guard var record = ClientRecord(state) else { throw NoClientRecord() }
          body(&record)
          state = record.bytes
          return record
        }
      } catch is NoClientRecord {
        return nil
      } catch let failure as SessionFailure where failure.isNotFound {
        return nil
      }
    }
  }

  package func endSession(_ id: String, of principal: String?) async throws(ProtocolError) {
    try await asking { try await client(id, principal)?.session.close() }
  }

  package func attach(to session: String, of principal: String?) async -> (@Sendable () -> Void)? {
    guard let found = try? await client(session, principal)?.session,
      let attachment = try? await found.attach()
    else { return nil }
    return { attachment.detach() }
  }

  func owner(_ principal: String?) async throws -> Principal {
    guard let principal else { return .anyone }
    return try await node.sessions.principal(principal)
  }

  /// Says what the cluster can't do in the protocol's words.
  func asking<Value>(
    _ body: () async throws -> Value
  ) async throws(ProtocolError) -> Value {
    do { return try await body() } catch let error as ProtocolError { throw error } catch {
      throw ProtocolError(ofCluster: error)
    }
  }
}

extension ProtocolError {
  fileprivate init(ofCluster error: any Error) {
    self.init(code: -32603, message: "the cluster can't do this: \(error)")
  }
}

extension KeptSession {
  init(_ client: (session: Session, record: ClientRecord, version: UInt64)) {
    self.init(client.record.messages, version: client.version) { [session = client.session] in
      do { return try await session.read(.atLeast(0)).version } catch {
        switch (error as? SessionFailure)?.code {
        case .unknown?, .closed?, .forbidden?: return nil
        default: throw ProtocolError(ofCluster: error)
        }
      }
    }
  }
}

/// A session is no client's, and must not be written.
private struct NoClientRecord: Error {}
