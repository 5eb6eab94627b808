internal import Synchronization

/// A client's session over HTTP: one peer that takes its messages, and the streams on which the
/// peer's messages go back.
///
/// Stream 0 is the one that a client opens by GET; each request that isn't answered at once has one
/// of its own. An event's id names stream and event, as "3-17", so that a client can go on behind
/// it after its connection was lost.
package final class HTTPSession: Sendable {
  private struct State {
    var peer: (any MessagePeer)?
    var logs: [Int: EventLog] = [0: EventLog()]
    /// The streams of requests under way, by the JSON of their id.
    var streams: [String: Int] = [:]
    /// The client's ids of requests that the peer knows by another one, because theirs was in use.
    var aliases: [String: JSONText] = [:]
    /// Streams whose request is answered, the oldest first.
    var answered: [Int] = []
    var answeredBytes = 0
    var streamCount = 0
    /// Connections that are open, and all that there have been.
    var readerCount = 0
    var readersEver = 0
    var lastUse = ContinuousClock.now
    /// The version of the kept session that the peer knows.
    var version: UInt64 = 0
    var readVersion: KeptSession.VersionReader?
    var attempt: Attempt?
    var isClosed = false
    /// Messages that need a connection, while there is none.
    var held: [ToolMessage] = []
  }

  /// What has become of a request when its peer has taken it.
  enum Outcome {
    case answered(ToolMessage)
    case streamed(Reader)
  }

  /// A request that its peer is taking, and that has no stream unless it turns out to need one.
  private enum Attempt {
    /// With the JSON of its id.
    case undecided(String)
    // Indirect, so that idle sessions stay small.
    indirect case decided(Outcome)
  }

  /// A connection's place in a stream.
  package struct Reader: Sendable {
    let stream: Int
    fileprivate let number: Int
    /// Says that there may be something new. Ends when the session does, or when another connection
    /// takes the stream over.
    let news: Feed<Void>
    /// The last event that its client has.
    var position: Int
    /// What follows the ids of its events: see ``LostCall``.
    var tag: String = ""
  }

  /// An answered request's events are kept for a client that may come back, for this many requests
  /// at most.
  private static let answeredMax = 64

  let id: String
  let principal: String?
  /// How the ids of its events begin: other processes, which know the session, too, have others.
  let mark: String
  private let bytesMax: Int
  private let state = Mutex(State())

  package init(
    id: String, _ principal: String?, _ options: ToolServer.SessionOptions, isShared: Bool
  ) {
    self.id = id
    self.principal = principal
    mark = isShared ? String(UInt64.random(in: .min ... .max), radix: 36) + "-" : ""
    bytesMax = options.eventBytesMax
  }

  /// The peer belongs to the session from now on.
  package func begin(_ peer: any MessagePeer) {
    peer.serve(session: id)
    state.withLock { $0.peer = peer }
  }

  var peer: (any MessagePeer)? {
    state.withLock { state in
      state.lastUse = .now
      return state.peer
    }
  }

  /// Notes that the peer is about to get a version of the kept session. False if it has it.
  /// - Parameter isWhole: it gets all settings, and not only the last change.
  @discardableResult
  func advance(to version: UInt64, isWhole: Bool) -> Bool {
    state.withLock { state in
      guard isWhole ? version > state.version : version == state.version + 1 else { return false }
      state.version = version
      return true
    }
  }

  func follow(_ readVersion: KeptSession.VersionReader) {
    state.withLock { $0.readVersion = readVersion }
  }

  /// Whether the kept session still exists, and the peer knows all of it.
  @inline(__always)
  nonisolated(nonsending) func isUpToDate() async throws -> Bool {
    let (reader, known) = state.withLock { ($0.readVersion, $0.version) }
    guard let version: UInt64 = try await reader?.read() else { return false }
    return version <= known
  }

  /// Ends the peer's calls, and all connections of the session.
  func close() {
    let (peer, readers) = state.withLock { state in
      defer { state.peer = nil }
      streamAttempt(&state)
      state.isClosed = true
      return (state.peer, state.logs.values.compactMap(\.reader))
    }
    peer?.close()
    for reader in readers { reader.news.finish() }
  }

  /// Its last use; nil while a connection is open, or a request under way.
  var idleSince: ContinuousClock.Instant? {
    state.withLock {
      $0.readerCount == 0 && $0.streams.isEmpty && $0.attempt == nil ? $0.lastUse : nil
    }
  }

  /// Counts as an open connection until the result is called.
  func hold() -> @Sendable () -> Void {
    state.withLock { $0.readerCount += 1 }
    return { self.state.withLock { ($0.readerCount, $0.lastUse) = ($0.readerCount - 1, .now) } }
  }

  /// Its client listens at another process from now on.
  func stopListening() { state.withLock { $0.logs[0]?.reader }?.news.finish() }

  /// Whether a message that is about to be sent is an error for the session's first request.
  func failsFirstRequest(_ message: ToolMessage) -> Bool {
    guard case .answer(error: .some) = message.kind, let id = message.request else { return false }
    return state.withLock { $0.streams[id] == 1 }
  }

  /// Takes a message of the peer.
  func send(_ message: ToolMessage) {
    state.withLock { state in
      if state.isClosed { return }
      if case .undecided(let id) = state.attempt, id == message.request {
        if message.isAnswer {
          state.attempt = .decided(.answered(message))
          return
        }
        streamAttempt(&state)
      }
      if message.kind == .pause {
        guard let stream = message.request.flatMap({ state.streams[$0] }) else { return }
        state.logs[stream]?.isPaused = true
        state.logs[stream]?.reader?.news.send(())
      } else if message.isAnswer {
        guard let stream = message.request.flatMap({ state.streams.removeValue(forKey: $0) }) else {
          return
        }
        let id: JSONText? = message.request.flatMap { state.aliases.removeValue(forKey: $0) }
        state.logs[stream]?.append(id.map(message.answering) ?? message, bytesMax: bytesMax)
        state.answered.append(stream)
        state.answeredBytes += state.logs[stream]?.byteCount ?? 0
        state.lastUse = .now
        dropAnswered(&state)
      } else {
        // What belongs to no request goes to whoever listens.
        var stream = message.request.flatMap { state.streams[$0] } ?? 0
        if message.needsConnection, state.logs[stream]?.reader == nil {
          let read = (state.streams.values + [0]).first { state.logs[$0]?.reader != nil }
          if read == nil, state.held.count < Self.answeredMax { return state.held.append(message) }
          stream = read ?? stream
        }
        state.logs[stream]?.append(message, bytesMax: bytesMax)
      }
    }
  }

  /// Streams that a connection still reads are kept, and so is the newest.
  private func dropAnswered(_ state: inout State) {
    var kept: [Int] = []
    for (index, stream) in state.answered.enumerated() {
      let isTooMuch =
        state.answeredBytes > bytesMax
        || state.answered.count - index + kept.count
          > Self.answeredMax
      if isTooMuch, index < state.answered.count - 1, state.logs[stream]?.reader == nil {
        state.answeredBytes -= state.logs.removeValue(forKey: stream)?.byteCount ?? 0
      } else {
        kept.append(stream)
      }
    }
    state.answered = kept
  }

  // MARK: Connections

  /// Opens a stream for a request, and passes the request to the peer. Some hosts give all requests
  /// the same id. Returns nil if the session has ended.
  package func open(_ request: Request) -> Reader? {
    guard let id: JSONText = request.id else { return nil }
    var alias: JSON?
    let reader: Reader? = state.withLock { state in
      if state.isClosed { return nil }
      streamAttempt(&state)
      if state.streams[id.text] != nil { alias = UnguessableID.make().json }
      if let alias { state.aliases[alias.text] = id.detached }
      return addStream(for: id.text, knownAs: alias?.text ?? id.text, &state)
    }
    if let alias {
      peer?.receive(id: alias, request.method, request.params.map(JSON.text), of: request.caller)
    } else {
      peer?.receive(request)
    }
    return reader
  }

  /// The same, but a request that the peer answers at once gets no stream.
  func attempt(_ request: Request) -> Outcome? {
    guard let id: String = request.id?.text else { return nil }
    let peer: (any MessagePeer)? = state.withLock { state in
      guard let peer = state.peer, state.attempt == nil, state.streams[id] == nil else {
        return nil
      }
      state.attempt = .undecided(id)
      return peer
    }
    guard let peer else { return open(request).map(Outcome.streamed) }
    peer.receive(request)
    return state.withLock { state in
      streamAttempt(&state)
      state.lastUse = .now
      guard case .decided(let outcome) = state.attempt.take() else {
        preconditionFailure("an attempt is ended by the thread that has begun it")
      }
      return outcome
    }
  }

  /// Makes an undecided request one like all others.
  private func streamAttempt(_ state: inout State) {
    guard case .undecided(let id) = state.attempt else { return }
    state.attempt = .decided(.streamed(addStream(for: id, knownAs: id, &state)))
  }

  private func addStream(for id: String, knownAs key: String, _ state: inout State) -> Reader {
    state.streamCount += 1
    state.streams[key] = state.streamCount
    state.logs[state.streamCount] = EventLog()
    var reader: Reader = attach(state.streamCount, after: 0, &state)
    if !mark.isEmpty { reader.tag = LostCall.tag(for: id) }
    return reader
  }

  /// The client listens for what belongs to no request; it gets what no connection has sent yet.
  func listen() -> Reader? {
    state.withLock { state in
      state.isClosed ? nil : attach(0, after: state.logs[0]?.sent ?? 0, &state)
    }
  }

  /// The client goes on behind the event with this id. Returns nil if the stream is gone.
  func resume(after event: String) -> Reader? {
    // A client that listened at another process listens here from now on.
    guard event.hasPrefix(mark) else { return event.contains("-0-") ? listen() : nil }
    let place = event.dropFirst(mark.count).prefix { $0 != LostCall.separator }
    let parts = place.split(separator: "-", omittingEmptySubsequences: false).map { Int($0) }
    guard parts.count == 2, let stream = parts[0], let number = parts[1], number >= 0 else {
      return nil
    }
    return state.withLock { state in
      guard !state.isClosed, let log = state.logs[stream], number <= log.last else { return nil }
      var reader = attach(stream, after: number, &state)
      reader.tag = String(event[place.endIndex...])
      return reader
    }
  }

  /// A stream has one connection: the newest, because the one before may be dead without a sign.
  private func attach(_ stream: Int, after number: Int, _ state: inout State) -> Reader {
    let news = Feed<Void>(keepsNewest: true)
    state.logs[stream]?.reader?.news.finish()
    state.readerCount += 1
    state.readersEver += 1
    state.lastUse = .now
    state.logs[stream]?.reader = (state.readersEver, news)
    while !state.held.isEmpty, state.logs[stream]?.isFinished == false {
      let message = state.held.removeFirst()
      state.logs[stream]?.append(message, bytesMax: bytesMax)
    }
    return Reader(stream: stream, number: state.readersEver, news: news, position: number)
  }

  /// The connection has ended.
  func detach(_ reader: Reader) {
    reader.news.finish()
    state.withLock { state in
      state.readerCount -= 1
      state.lastUse = .now
      if state.logs[reader.stream]?.reader?.number == reader.number {
        state.logs[reader.stream]?.reader = nil
        trim(reader.stream, &state)
      }
    }
  }

  private func trim(_ stream: Int, _ state: inout State) {
    guard let before: Int = state.logs[stream]?.byteCount, before > bytesMax else { return }
    state.logs[stream]?.trim(to: bytesMax)
    if let log: EventLog = state.logs[stream], log.isFinished {
      state.answeredBytes -= before - log.byteCount
    }
  }

  /// What the reader's client doesn't have yet, and whether the connection ends with it.
  /// - Parameter isPrimed: the client could come back without any event.
  func next(
    _ reader: inout Reader, isPrimed: Bool
  ) -> (events: [EventLog.Event], isLast: Bool) {
    state.withLock { state in
      guard let log = state.logs[reader.stream] else { return ([], true) }
      let events = Array(log.events(after: reader.position))
      reader.position = log.last
      state.logs[reader.stream]?.take()
      state.logs[reader.stream]?.isPaused = false
      let canPause = isPrimed || reader.position > 0
      return (events, log.isFinished || log.isPaused && canPause)
    }
  }

  /// The reader has written what it has got.
  func sent(_ reader: Reader) {
    state.withLock { state in
      state.logs[reader.stream]?.sent(through: reader.position)
      trim(reader.stream, &state)
    }
  }

  /// The answer, if it is all that a stream has: then it needs no stream, which is forgotten.
  func takeSingleAnswer(_ reader: Reader) -> ToolMessage? {
    state.withLock { state in
      guard let log = state.logs[reader.stream], log.isFinished, log.last == 1 else { return nil }
      state.logs[reader.stream] = nil
      state.answered.removeAll { $0 == reader.stream }
      state.answeredBytes -= log.byteCount
      return log.events.first?.message
    }
  }

  func take(notification: Request) {
    if notification.method == "notifications/cancelled", let params = notification.params {
      cancel(params)
    } else {
      peer?.receive(notification)
    }
  }

  /// The client has cancelled the requests with an id: their streams end without an answer.
  /// - Parameter params: those of `notifications/cancelled`.
  func cancel(_ params: JSONText) {
    guard let id: String = params["requestId"]?.text else { return }
    let aliases: [String] = state.withLock { $0.aliases.filter { $0.value.text == id }.map(\.key) }
    for request in [id] + aliases {
      guard let id: JSONText = try? JSONScanner.check(Array(request.utf8)) else { continue }
      peer?.receive(
        id: nil, "notifications/cancelled",
        .members(("requestId", .text(id)), ("reason", params["reason"].map(JSON.text))))
      endStream(of: request)
    }
  }

  private func endStream(of request: String) {
    let reader = state.withLock { state in
      streamAttempt(&state)
      state.aliases[request] = nil
      return state.streams.removeValue(forKey: request)
        .flatMap { state.logs.removeValue(forKey: $0) }?.reader
    }
    reader?.news.finish()
  }

  /// Whether the reader has anything to send.
  func hasNews(_ reader: Reader) -> Bool {
    state.withLock { state in
      guard let log = state.logs[reader.stream] else { return false }
      return log.last > reader.position || log.isPaused
    }
  }
}

extension MessagePeer {
  /// Takes a request, or without an id a notification, that is made on the client's behalf.
  func receive(id: JSON?, _ method: String, _ params: JSON?, of caller: ToolServer.Caller? = nil) {
    let message: JSON = Request.json(id: id, method, params)
    guard case .request(let request) = try? IncomingMessage(message.bytes) else { return }
    request.caller = caller
    receive(request)
  }
}

extension ToolMessage {
  /// The same answer, to the request with this id.
  fileprivate func answering(_ id: JSONText) -> ToolMessage {
    let members = JSONText(bytes: bytes, range: 0..<bytes.count).members.map { name, value in
      (name: name, value: JSON.text(name == "id" ? id : value))
    }
    return ToolMessage(kind, JSON.object(members).bytes, for: id.text)
  }
}
