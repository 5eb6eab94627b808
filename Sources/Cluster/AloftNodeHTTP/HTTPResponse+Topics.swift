internal import AloftCluster
public import AloftHTTP
internal import AloftHTTPCodec
public import AloftNode
internal import AloftTopicStream

extension HTTPResponse {
  /// The events of topics, for a plain `EventSource`, which resumes them at any node.
  ///
  /// ```swift
  /// return .events(of: [room, inbox], resuming: request, while: login)
  /// ```
  /// Each event is a `message`, and must be UTF-8. Where some may be missing there is an event
  /// `gap`, whose lines name the topics. A stream that lacks a topic's cursor begins with an event
  /// `cursor`, which has only an `id`. A passing failure ends the stream with status 200, so that
  /// the browser returns. Too many topics, or one that isn't possible, give status 400
  /// with the reason.
  /// - Parameters:
  ///   - topics: 1 to 16 topics. Check the user's rights to them first.
  ///   - request: its `Last-Event-ID`, or else `after=` in its query, says where to resume.
  ///   - start: where a client begins that has neither.
  ///   - login: the stream ends with this session, and doesn't keep it alive. It also ends when
  ///     `Topic.endStreams(of:)` names the session's principal. Without a cursor that a topic has
  ///     given, it may end when it has caught up, and the browser returns with one.
  public static func events(
    of topics: [Topic], resuming request: HTTPRequest, from start: TopicStart = .latest,
    while login: Session? = nil
  ) -> HTTPResponse {
    do {
      let watched: TopicResponse.Login? = login.map { login in
        (login.sessions.topicRoute, { @Sendable _ in (login.id, login.principal) })
      }
      let response = try TopicResponse(
        topics.map { ($0.sessions.topicRoute, try $0.spec.get()) },
        lastEventID: request.fields["last-event-id"], query: request.query, start: start,
        login: watched)
      return .events(deferred: response)
    } catch {
      return HTTPResponse(HTTPError(.badRequest, "\(error)"))
    }
  }
}
