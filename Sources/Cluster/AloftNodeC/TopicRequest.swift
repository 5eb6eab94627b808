import AloftAtomics
import AloftC
import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import CAloft

/// A program's request for a topic. It runs on the node's home loop, and is answered exactly once,
/// on the loop of its handle. The handle answers in its place if it is destroyed first.
final class TopicRequest<Value>: @unchecked Sendable {
  // @unchecked: the node's home loop writes `value` before it passes on the outcome, and the
  // receiver reads it only when it has got that outcome.
  typealias Answer = (SessionOutcome, Value?) -> Void
  typealias Body = @Sendable (ClusterSessions, _ milliseconds: UInt32, @escaping Answer) -> Void

  private let receive: (Result<Value, AloftError>) -> Void
  private let beforeSuccess: (() -> Void)?
  private var value: Value?

  /// - Parameter beforeSuccess: called on the handle's loop, while the request still waits.
  init(
    beforeSuccess: (() -> Void)? = nil, receive: @escaping (Result<Value, AloftError>) -> Void
  ) {
    (self.beforeSuccess, self.receive) = (beforeSuccess, receive)
  }

  /// If this throws, the receiver isn't called.
  func send(_ sessions: OpaquePointer?, _ body: @escaping Body) throws {
    let handle: SessionsHandle = unsafe try SessionsHandle.of(sessions)
    let route: TopicRoute = try handle.topicRoute()
    let promise = SessionPromise(ended: .failure(.runtimeClosed)) { [self] reply in
      receive(Result { () throws(AloftError) in try value(after: SessionReply(reply).outcome) })
    }
    try handle.begin(promise) { [self] handle, _, promise in
      route.relay.call { [self] sessions, call in
        body(sessions, route.milliseconds) { [self] outcome, found in
          value = found
          call.finish(outcome)
        }
      } answer: { [self] outcome, _ in
        if outcome.isDone { beforeSuccess?() }
        handle.complete(promise, outcome, id: "")
      }
    }
  }

  private func value(after outcome: SessionOutcome) throws(AloftError) -> Value {
    if outcome.code.isAbsent { throw AloftError(ALOFT_ENOENT, "there is no such topic") }
    if outcome.code == .conflict {
      throw AloftError(ALOFT_ESTALE, "the topic's state has changed since that cursor")
    }
    if let failure = AloftError(outcome) { throw failure }
    guard let value else { throw .damaged }
    return value
  }
}

extension TopicRequest<TopicCursor> {
  convenience init(_ done: aloft_topic_done?, _ context: UnsafeMutableRawPointer?) {
    self.init(receive: { result in
      switch result {
      case .success(let cursor): unsafe done?(0, aloft_cursor(cursor), context)
      case .failure(let failure): unsafe done?(Int32(failure.report()), aloft_cursor(), context)
      }
    })
  }
}

extension TopicRequest<Void> {
  convenience init(task done: aloft_task?, _ context: UnsafeMutableRawPointer?) {
    self.init(receive: { result in unsafe done?(completing { try result.get() }, context) })
  }
}
