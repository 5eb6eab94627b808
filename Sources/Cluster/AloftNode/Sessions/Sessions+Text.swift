internal import AloftClientCore
internal import AloftCluster
internal import AloftSession

extension Sessions {
  /// The session whose ID has this text, and its contents, by one request. Nil when there is none,
  /// or it belongs to another principal.
  package func read(
    _ text: String, principal: Principal = .anyone,
    _ consistency: Session.Consistency = .linearizable
  ) async throws -> (session: Session, contents: Session.Contents)? {
    guard let keys = node.relay.keys else { throw Self.outsideCluster }
    guard let id = keys.id(text: text) else { return nil }
    let session = session(id, principal: principal)
    do {
      return (session, try await session.read(consistency))
    } catch let failure as SessionFailure where failure.isNotFound {
      return nil
    }
  }
}

extension SessionFailure {
  /// Whether the caller has no such session: there is none, it has ended, or it is another's.
  package var isNotFound: Bool { [.unknown, .closed, .forbidden].contains(code) }
}
