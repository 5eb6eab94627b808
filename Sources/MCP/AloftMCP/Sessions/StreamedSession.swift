/// What belongs to no request of a session, for the stream that its client opens by GET.
struct StreamedSession: EventSource {
  private let session: HTTPSession
  private var reader: HTTPSession.Reader
  /// Events that the session has handed over.
  private var events: ArraySlice<EventLog.Event> = []
  /// Tells the sessions' keeper that the client has gone.
  private let release: (@Sendable () -> Void)?

  init(
    _ reader: HTTPSession.Reader, of session: HTTPSession, release: (@Sendable () -> Void)?
  ) {
    self.reader = reader
    self.session = session
    self.release = release
  }

  func begin(_ wake: @escaping @Sendable () -> Void) { reader.news.observe(wake) }

  mutating func next() -> [UInt8]? {
    if events.isEmpty {
      session.sent(reader)
      events = session.next(&reader, isPrimed: false).events[...]
    }
    guard let event = events.popFirst() else { return nil }
    // It would keep the others' memory.
    if events.isEmpty { events = [] }
    let id = "id: \(session.mark)\(reader.stream)-\(event.number)\n"
    return HTTPEndpoint.event(event.message.bytes, id: id)
  }

  var isOver: Bool { reader.news.isOver }

  /// The client hears the rest when it comes back.
  func drain() -> Bool { false }

  func end() {
    reader.news.stopObserving()
    session.detach(reader)
    release?()
  }
}
