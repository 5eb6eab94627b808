import AloftAtomics
package import AloftEngine
package import AloftSession

/// Leads from a reader's event loop to a node's sessions, and back.
package struct TopicRoute: Sendable {
  package let relay: SessionRelay
  package let milliseconds: UInt32

  package init(_ relay: SessionRelay, milliseconds: UInt32) {
    (self.relay, self.milliseconds) = (relay, milliseconds)
  }

  /// Runs `body` on the home loop, or releases it if the node has ended.
  package func send(_ body: @escaping (ClusterSessions) -> Void) {
    relay.loops.send { relay.sessions.map(body) }
  }

  /// Opens a topic with its feed, and calls `answer` later, on `loop`.
  package func open(
    _ spec: TopicSpec, after cursors: [TopicCursor], on loop: EventLoop,
    _ answer: @escaping @Sendable (SessionOutcome, NodeTopics.Opened?) -> Void
  ) {
    let promise = Promise<(SessionOutcome, NodeTopics.Opened?)>(
      ended: (SessionOutcome(.notAccepting), nil)
    ) { result in loop.executeUnrefused { answer(result.0, result.1) } }
    send { sessions in
      sessions.topics.open(spec, after: cursors, milliseconds: milliseconds) {
        promise.complete(($0, $1))
      }
    }
  }
}

/// Waits for the end of a session, which it doesn't keep alive.
package final class SessionEndWatch: @unchecked Sendable {
  // @unchecked: `subscription` is used on the home loop only.

  /// Finds the session on the home loop; nil if there can't be one.
  package typealias Finder = @Sendable (SessionKeys) -> (SessionID, Principal)?

  private let route: TopicRoute
  private var subscription: OutboxFollower?

  /// `report` is called on `loop`: with `done` if the session exists, and with why it has ended or
  /// can't be watched.
  package init(
    _ route: TopicRoute, _ find: @escaping Finder, on loop: EventLoop,
    report: @escaping @Sendable (SessionCode) -> Void
  ) {
    self.route = route
    let pass: @Sendable (SessionCode) -> Void = { code in loop.executeUnrefused { report(code) } }
    let first = Promise<SessionCode>(ended: .notAccepting, pass)
    route.send { [self] sessions in
      guard let keys = sessions.keys else { return }
      guard let (id, principal) = find(keys) else { return first.complete(.unknown) }
      let key = Attachment.Key(id: id, principal: principal, isPassive: true)
      let made = OutboxFollower(key, from: nil, to: FeedSink(receive: { _ in }, ended: pass))
      subscription = made
      let deadline: UInt64 = sessions.deadline(inMs: route.milliseconds)
      sessions.followers.subscribe(made, deadline: deadline) { outcome, _ in
        first.complete(outcome.code)
      }
    }
  }

  /// On the thread that made it.
  package func cancel() {
    route.relay.loops.send { [self] in
      if let made = subscription.take() { route.relay.sessions?.followers.unsubscribe(made) }
    }
  }
}
