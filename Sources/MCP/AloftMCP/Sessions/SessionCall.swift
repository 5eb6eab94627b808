/// A request of a session that has no HTTP response of its own: it is part of a batch, or another
/// process has its connection.
package final class SessionCall: @unchecked Sendable {
  // @unchecked: one task at a time reads it, and `stop` touches only `news`.
  /// Longer parts would hold up a link between nodes.
  package static let partBytesMax: Int = 256 << 10

  private let endpoint: HTTPEndpoint
  private let session: HTTPSession
  private let news: Feed<Void>
  private let isPrimed: Bool
  private var reader: HTTPSession.Reader
  private var unread: ArraySlice<UInt8> = []
  private var isOver: Bool = false
  private var alive: Pulse.Beat?
  private var release: (@Sendable () -> Void)?

  /// Gives the request to the session's peer. Nil for a notification, or an ended session.
  init?(_ request: Request, in session: HTTPSession, of endpoint: HTTPEndpoint, isPrimed: Bool) {
    guard let reader = session.open(request) else { return nil }
    self.endpoint = endpoint
    self.session = session
    self.reader = reader
    self.isPrimed = isPrimed
    news = reader.news
  }

  deinit {
    alive?.cancel()
    release?()
    session.detach(reader)
  }

  /// The client has gone. The call goes on, and can be resumed.
  package func stop() { news.finish() }

  /// The response, if it comes soon and is the only message.
  package func quickResponse() async -> ToolMessage? {
    let end: ContinuousClock.Instant = .now + HTTPEndpoint.streamAfter
    let timer: Pulse.Beat = Pulse.every(HTTPEndpoint.streamAfter) { [news] in news.send(()) }
    defer { timer.cancel() }
    while !session.hasNews(reader), .now < end, await news.next() != nil {}
    return session.takeSingleAnswer(reader)
  }

  /// Has ``next()`` return a quick response, as it is.
  package func putBack(_ response: ToolMessage) { (unread, isOver) = (response.bytes[...], true) }

  /// The next whole events, or a sign of life; nil at the end.
  func nextEvents() async -> [UInt8]? {
    var bytes: [UInt8] = []
    if alive == nil, !isOver {
      alive = Pulse.every(endpoint.options.keepAlive) { [news] in news.send(()) }
      release = await endpoint.keeper?.attach(to: session.id, of: session.principal)
      if isPrimed { bytes += "\(session.idLine(reader, 0))\(HTTPEndpoint.retry)data: \n\n".utf8 }
    } else {
      session.sent(reader)
      guard !isOver, await news.next() != nil else { return nil }
    }
    let (events, isLast) = session.next(&reader, isPrimed: isPrimed)
    isOver = isLast
    for event in events {
      bytes += HTTPEndpoint.event(event.message.bytes, id: session.idLine(reader, event.number))
    }
    return bytes.isEmpty ? Array(":\n\n".utf8) : bytes
  }

  /// The next part of its stream of events; nil at the end.
  package func next() async -> [UInt8]? {
    if unread.isEmpty {
      guard let events = await nextEvents() else { return nil }
      unread = events[...]
    }
    defer { unread = unread.dropFirst(Self.partBytesMax) }
    return Array(unread.prefix(Self.partBytesMax))
  }
}

extension HTTPEndpoint {
  /// Begins a plain request of a session that this process has. For any other message it does
  /// nothing, and returns nil.
  package func call(
    _ body: [UInt8], in id: String, of principal: String?, revision: String?
  ) -> SessionCall? {
    guard revision.map(Revision.legacy.contains) ?? true, let session = sessions[id, principal],
      case .request(let request) = try? IncomingMessage(body), !request.isModern,
      request.method != "initialize", request.setting == nil
    else { return nil }
    return SessionCall(request, in: session, of: self, isPrimed: revision ?? "" >= "2025-11-25")
  }
}
