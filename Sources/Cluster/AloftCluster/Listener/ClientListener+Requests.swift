import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

/// Requests of authenticated clients.
extension ClientListener {
  func request(
    _ connection: ListenerConnection, _ kind: ClientFrameKind, _ reader: inout ByteReader,
    _ arrival: RequestArrival
  ) -> ClientRefusal? {
    let bytes = reader.remaining
    guard let number: UInt32 = try? reader.number() else { return .malformed }
    statistics.requests += 1
    switch kind {
    case .ping:
      if number > 0, let owner: SessionOwner = sessions?.owner, !owner.store.has(.refusalsUncounted)
      {
        owner.shed.count(UInt64(number), at: .client)
      }
      var frame = ByteWriter(.pong)
      frame.put(number)
      livingMembers()?.write(&frame)
      send(connection, frame.finish())
      return reader.remaining == 0 ? nil : .malformed
    case .unsubscribe:
      if let follower = connection.subscriptions.removeValue(forKey: number) {
        sessions?.followers.unsubscribe(follower)
      }
      return reader.remaining == 0 ? nil : .malformed
    case .newID, .write, .repeatedWrite, .query, .subscribe, .list: break
    default: return .malformed
    }
    guard let limit: UInt32 = try? reader.number() else { return .malformed }
    guard let sessions, let keys = sessions.keys else { return .notReady }
    var call = ClientCall(
      connection, number, in: arrival.queue, limitMs: limit,
      from: arrival.wait?.time ?? loop.machine.now(), bytes: bytes,
      isQuestion: kind == .query || kind == .list)
    var rest: UnsafeRawBufferPointer = unsafe reader.rest()
    guard let principal = unsafe connection.grant?.takePrincipal(from: &rest, keys) else {
      answer(call, SessionOutcome(because: .notCovered))
      return nil
    }
    call.principal = principal
    reader = unsafe ByteReader(rest)
    if kind == .list { return list(call, sessions, keys, &reader) }
    if kind == .newID { return newID(call, sessions, keys, &reader) }
    guard let text = try? unsafe reader.raw(SessionKeys.textLength) else { return .malformed }
    guard let id = unsafe keys.id(characters: text) else {
      guard unsafe String(validating: text, as: UTF8.self) != nil else { return .malformed }
      statistics.forged += 1
      answer(call, SessionOutcome(.unknown))
      return nil
    }
    switch kind {
    case .write: return write(call, id, sessions, keys, nil, arrival, &reader)
    case .repeatedWrite:
      guard let since: UInt64 = try? reader.number() else { return .malformed }
      return write(call, id, sessions, keys, since, arrival, &reader)
    case .query: return query(call, id, sessions, &reader)
    default: return subscribe(call, id, sessions, &reader)
    }
  }

  // MARK: The requests

  /// An ID for a session that is about to be created: by its name, or one that can't be guessed.
  private func newID(
    _ call: ClientCall, _ sessions: ClusterSessions, _ keys: SessionKeys,
    _ reader: inout ByteReader
  ) -> ClientRefusal? {
    guard let length: UInt8 = try? reader.number(), let name = try? reader.array(Int(length)),
      let local: UInt8 = try? reader.number(), local == 0 || local == 1 && name.isEmpty,
      reader.remaining == 0
    else { return .malformed }
    let made = name.isEmpty ? sessions.mint(isLocal: local == 1) : keys.id(named: name)
    guard let id = made else {
      answer(call, SessionOutcome(.notAccepting))
      return nil
    }
    var frame = ByteWriter(.answer)
    frame.put(call.number)
    frame.put(sessions.owner.knownIndex)
    frame.put(raw: SessionOutcome(.done).bytes)
    frame.put(raw: Array(keys.text(id).utf8))
    send(call.connection, frame.finish())
    return nil
  }

  private func write(
    _ call: ClientCall, _ id: SessionID, _ sessions: ClusterSessions, _ keys: SessionKeys,
    _ since: UInt64?, _ arrival: RequestArrival, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    guard var request = try? SessionRequest(bytes: unsafe Array(reader.rest())) else {
      return .malformed
    }
    if case .create(_, let name, _) = request.operation, !name.isEmpty, keys.id(named: name) != id {
      return .malformed
    }
    request.hasCallersKey =
      request.id.high == ClientWriteMark.callersKey && request.key != 0
    let readAt: UInt64 = call.readAt
    var age = RequestAge(word: UInt32(truncatingIfNeeded: request.id.low), readAt: readAt)
    if sessions.store.has(.agesForgotten) { age = RequestAge(askedAt: readAt) }
    // The client's principal was authenticated; the one in the request is ignored.
    request.id = id
    request.principal = call.principal
    begin(call)
    // A write that had to wait may have been done elsewhere meanwhile, if its client has changed to
    // another node. Any other wasn't sent before the client's welcome.
    let repeated: UInt64? = since ?? arrival.wait?.index
    // A client that gets the answer hasn't changed, so for it a refusal is certain.
    let changedFrom: UInt64 = repeated == nil ? ticks.earlier.at + Self.clientStaysNs : 0
    sessions.requests.write(
      request, deadline: call.deadline, age: age,
      repeatedSince: repeated ?? max(ticks.earlier.index, call.connection.welcomeIndex),
      doubtedFrom: since == nil ? changedFrom : nil, share: call.connection.grant?.share
    ) { [weak self] outcome in
      self?.end(call, outcome, nil)
    }
    return nil
  }

  private func query(
    _ call: ClientCall, _ id: SessionID, _ sessions: ClusterSessions, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    guard let kind: UInt8 = try? reader.number(), let word: UInt64 = try? reader.number(),
      let countMax: UInt32 = try? reader.number(), let bytesMax: UInt32 = try? reader.number(),
      reader.remaining == 0
    else { return .malformed }
    let principal = call.principal
    let bytesAllowed = UInt32(options.frameMax / 2)
    let query: SessionQuery
    switch ClientQuery(rawValue: kind) {
    case .read: query = .read
    case .peek: query = .peek
    case .describe: query = .describe
    case .touch: query = .touch
    case .events:
      query = .events(from: word, countMax: countMax, bytesMax: min(bytesMax, bytesAllowed))
    case .follow: query = .follow(from: word, version: UInt64(bytesMax) << 32 | UInt64(countMax))
    case .readAtLeast:
      begin(call)
      sessions.requests.read(id, principal, atLeast: word, deadline: call.deadline) { [weak self] in
        self?.end(call, $0, $1)
      }
      return nil
    case nil: return .malformed
    }
    begin(call)
    sessions.query(query, id, principal, deadline: call.deadline) { [weak self] in
      if $1 != nil, query == .read, case .sibling = call.connection.channel {
        self?.sessions?.owner.cache(id)
      }
      self?.end(call, $0, $1)
    }
    return nil
  }

  private func subscribe(
    _ call: ClientCall, _ id: SessionID, _ sessions: ClusterSessions, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    let connection = call.connection
    guard let from: UInt64 = try? reader.number(), connection.subscriptions[call.number] == nil
    else { return .malformed }
    let isPassive: Bool = reader.remaining > 0
    guard !isPassive || (try? reader.byte()) == ClientSubscription.passive, reader.remaining == 0
    else { return .malformed }
    guard connection.subscriptions.count < options.subscriptionsMax else {
      loop.limits.report("attachments", "a client is attached to too many sessions for another")
      answer(
        call, SessionOutcome(because: .attachmentsFull(limit: UInt64(options.subscriptionsMax))))
      return nil
    }
    let key = Attachment.Key(id: id, principal: call.principal, isPassive: isPassive)
    let sink = ConnectionSink(call, at: self)
    let follower = OutboxFollower(key, from: from, to: sink)
    connection.subscriptions[call.number] = follower
    begin(call)
    sessions.followers.subscribe(follower, deadline: call.deadline) { [weak self] outcome, view in
      let hasEnded: Bool = outcome.code == .closed || outcome.code == .forbidden
      if view != nil || hasEnded, from != ClientSubscription.noEvents, !id.isLocal,
        let epoch: UInt64 = self?.sessions?.topics.salt
      {
        sink.tell(epoch: epoch)
      }
      guard let view else {
        if follower.stage != .over { connection.subscriptions[call.number] = nil }
        self?.end(call, outcome, nil)
        return
      }
      let result: SessionResult = .creation(follower.creation)
      self?.end(call, SessionOutcome(.done, version: view.version, result: result), view)
      // Not as the answer: a client that has come from another node would repeat its request.
      if !outcome.isDone, follower.stage != .over { sink.end(outcome.code) }
    }
    return nil
  }

  // MARK: Answers

  func answer(_ call: ClientCall, _ outcome: SessionOutcome, _ view: SessionView? = nil) {
    if call.connection.isOver { return }
    var frame = ByteWriter(.answer, capacity: unsafe 64 + (view?.bytes.count ?? 0))
    frame.put(call.number)
    // For the client's next requests, which must not see an older state.
    frame.put(sessions?.owner.knownIndex ?? 0)
    frame.put(raw: SessionWire.answer(outcome, view))
    send(call.connection, frame.finish())
  }

  /// Sends a frame, now or when the client has read the previous ones. A client that doesn't read
  /// for a long time is disconnected by the loop (`ConnectionSettings.stallTimeout`).
  func send(_ connection: ListenerConnection, _ frame: [UInt8]) {
    if !connection.isOver { connection.channel.send(frame) }
  }
}

/// A request that isn't answered yet.
struct ClientCall {
  let connection: ListenerConnection
  /// It counts there until its answer, also if its connection ends.
  let queue: PrincipalQueue?
  let number: UInt32
  let readAt: UInt64
  let deadline: UInt64
  /// The size of the request, which the node partly keeps.
  let bytes: Int
  /// Its answer may be large.
  let isQuestion: Bool
  /// For whom the client acts. It is set once the token is known to cover that principal.
  var principal: Principal = .anyone

  init(
    _ connection: ListenerConnection, _ number: UInt32, in queue: PrincipalQueue?, limitMs: UInt32,
    from readAt: UInt64, bytes: Int, isQuestion: Bool
  ) {
    self.connection = connection
    self.queue = queue
    self.number = number
    self.readAt = readAt
    deadline = readAt + UInt64(limitMs) * 1_000_000
    self.bytes = bytes
    self.isQuestion = isQuestion
  }
}
