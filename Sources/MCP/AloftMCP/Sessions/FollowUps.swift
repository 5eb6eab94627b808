/// A client's messages about work that is under way: its responses, cancellations and progress.
/// They matter only to the process that has this work, which may no longer be the session's home.
package struct FollowUps: Sendable {
  private let messages: [IncomingMessage]
  /// The body has no other message.
  package let isWholeBody: Bool

  /// Those in a POST's body. Nil if there are none, or the endpoint would refuse the body.
  package init?(in body: [UInt8], revision: String?) {
    guard revision.map(Revision.legacy.contains) ?? true else { return nil }
    var parts: [[UInt8]] = [body]
    if HTTPEndpoint.isBatch(body) {
      guard let elements: [JSONText] = HTTPEndpoint.batch(body, revision: revision),
        elements.count <= HTTPEndpoint.batchMax
      else { return nil }
      parts = elements.map { Array($0.text.utf8) }
    }
    messages = parts.compactMap { try? IncomingMessage($0) }.filter(Self.isFollowUp)
    isWholeBody = messages.count == parts.count
    if messages.isEmpty { return nil }
  }

  private static func isFollowUp(_ message: IncomingMessage) -> Bool {
    guard case .request(let request) = message else { return true }
    return request.id == nil && !request.isModern
      && ["notifications/cancelled", "notifications/progress"].contains(request.method)
  }

  /// Gives them to a session, if this process has it. None is begun for them.
  package func deliver(to id: String, of principal: String?, in sessions: SessionTable) {
    guard let session: HTTPSession = sessions[id, principal] else { return }
    for message in messages {
      switch message {
      case .answer(let answer): session.peer?.takeAnswer(answer)
      case .request(let notification): session.take(notification: notification)
      }
    }
  }
}
