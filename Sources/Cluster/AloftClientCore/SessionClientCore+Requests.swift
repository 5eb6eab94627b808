import AloftAtomics
import AloftEngine
import AloftMembership
public import AloftSession
import AloftSystem

/// A client's requests and their answers.
extension SessionClientCore {
  /// How recent a read has to be.
  @usableFromInline
  package enum Consistency: Hashable, Sendable {
    /// It shows everything that was acknowledged before.
    case linearizable
    /// The same without trust in a lease: see ``ConfirmedRead``.
    case confirmed
    /// It shows this version or a later one; the node that is asked answers by itself if it has
    /// that.
    case atLeast(UInt64)
    /// Linearizable, and no use of the session.
    case peek
    /// The same, with a `SessionDescription` in the place of the state.
    case describe
    /// Linearizable, for a caller that creates the session if it is unknown. While its node or
    /// client has unanswered writes of the session, the answer is `unknown`, so that the creation
    /// takes its turn behind them.
    case beforeCreating
  }

  @usableFromInline package typealias Wrote = (SessionOutcome) -> Void
  @usableFromInline package typealias Viewed = (SessionOutcome, SessionView?) -> Void

  func newID(
    _ body: [UInt8], as principal: String?, _ deadline: UInt64,
    _ answer: @escaping (SessionOutcome, String?) -> Void
  ) {
    unsafe ask(.newID, body, as: principal, deadline: deadline, session: nil) {
      [weak self] outcome, rest in
      // The node may have no slots yet, but get some in a moment.
      if outcome.code == .notAccepting, let self, !isOver, loop.machine.now() < deadline {
        _ = loop.timers.start(afterMilliseconds: 10) { [weak self] in
          guard let self else { return answer(outcome, nil) }
          newID(body, as: principal, deadline, answer)
        }
        return
      }
      answer(outcome, outcome.isDone ? unsafe String(decoding: rest, as: UTF8.self) : nil)
    }
  }

  /// A write; `key` belongs to it alone, so that it takes effect once.
  package func write(
    _ session: String, _ operation: SessionOperation, key: UInt64 = .random(in: 1...UInt64.max),
    isCallersKey: Bool = false, expected: UInt64? = nil, as principal: String? = nil,
    milliseconds: UInt32, _ answer: @escaping Wrote
  ) {
    guard let text = Self.text(session) else { return answer(SessionOutcome(.unknown)) }
    let body: [UInt8]? = ClientRequest.body(
      text, operation, key: key, isCallersKey: isCallersKey, expected: expected)
    guard let body else { return answer(SessionOutcome(because: .tooLarge(limit: 1 << 20))) }
    unsafe ask(
      .write, body, as: principal, deadline: deadline(milliseconds), session: session
    ) { [weak self] outcome, _ in
      self?.saw(outcome)
      answer(outcome)
    }
  }

  func query(
    _ session: String, _ query: ClientQuery, _ word: UInt64, _ countMax: UInt32 = 0,
    _ bytesMax: UInt32 = 0, as principal: String?, milliseconds: UInt32, _ answer: @escaping Viewed
  ) {
    guard let text = Self.text(session) else { return answer(SessionOutcome(.unknown), nil) }
    let body: [UInt8] = ClientRequest.body(text, query, word, countMax, bytesMax)
    unsafe ask(
      .query, body, as: principal, deadline: deadline(milliseconds), session: nil
    ) { [weak self] outcome, rest in
      self?.saw(outcome)
      unsafe Self.view(outcome, rest, answer)
    }
  }

  static func view(
    _ outcome: SessionOutcome, _ rest: UnsafeRawBufferPointer, _ answer: Viewed
  ) {
    let bytes = unsafe outcome.bytes + Array(rest)
    unsafe bytes.withUnsafeBytes { bytes in
      let found = unsafe SessionWire.answer(bytes)
      answer(outcome, outcome.code == .done ? found?.1 : nil)
    }
  }

  package static func text(_ session: String) -> [UInt8]? {
    let text = Array(session.utf8)
    return text.count == SessionKeys.textLength ? text : nil
  }

  private func saw(_ outcome: SessionOutcome) { token = max(token, outcome.version) }

  // MARK: Sending requests

  @discardableResult
  func ask(
    _ kind: ClientFrameKind, _ body: [UInt8], as principal: String?, deadline: UInt64,
    session: String?, _ answer: @escaping ClientRequest.Answer
  ) -> UInt32 {
    let none = unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    let number = newNumber()
    if isOver {
      unsafe answer(SessionOutcome(.notAccepting), none)
      return number
    }
    var body: [UInt8] = body
    if hasPrefix || principal != nil {
      guard let suffix: [UInt8] = options.token.requestSuffix(for: principal) else {
        unsafe answer(SessionOutcome(because: .notCovered), none)
        return number
      }
      body += suffix
    }
    let now = loop.machine.now()
    let earlier: ClientTurns? = session.flatMap { turns[$0] }
    let isStored: Bool = unsafe kind == .write && !body.withUnsafeBytes(SessionKeys.isLocal)
    guard hasRoom(for: kind) else {
      unsafe answer(refuse(), none)
      return number
    }
    statistics.requests += 1
    let request = unsafe ClientRequest(
      number, kind, body, deadline: deadline, session: session, answer)
    request.isStored = isStored
    request.age = RequestAge(askedAt: now)
    // A write from the callback of a refusal mustn't pay for the next refusal.
    if isStored, !isPumping { refusalBudget?.noteWrite(now: now) }
    let wait = deadline.saturatingMinus(now) / 1_000_000
    // The node answers a little before that, with what it knows.
    request.timer = loop.timers.start(
      afterMilliseconds: wait + 50
    ) { [weak self] in
      request.timer = nil
      self?.giveUp(request)
    }
    if let session {
      let others = earlier ?? ClientTurns()
      turns[session] = others
      guard others.underWay < options.writesPerSession else {
        others.waiting.append(request)
        heldCount += 1
        return number
      }
      others.underWay += 1
    }
    begin(request)
    return number
  }

  func window(of request: ClientRequest) -> SendWindow {
    request.isStored ? writeWindow : readWindow
  }

  /// Writes that have all places, and wait for the storage, leave room for one window of reads.
  private func hasRoom(for kind: ClientFrameKind) -> Bool {
    requests.count + heldCount < options.requestsMax
      || kind != .write && writeWindow.isFull && readWindow.count < SendWindow.sizeMax
  }

  /// Counts a refusal, and returns its answer.
  private func refuse() -> SessionOutcome {
    refusalsUnreported += 1
    return SessionOutcome(because: .queueFull(count: UInt64(requests.count + heldCount)))
  }

  private func begin(_ request: ClientRequest) {
    let window: SendWindow = window(of: request)
    window.count += 1
    requests[request.number] = request
    order.append(request.number)
    if order.count > 64, order.count > 2 * requests.count {
      order.removeAll { requests[$0] == nil }
    }
    guard let connection, connection.isUp else { return }
    window.append(request.number)
    pump()
  }

  /// Sends the waiting requests, as far as there is room.
  func pump() {
    // A refusal leads here again, and thousands may follow each other.
    if isPumping { return }
    isPumping = true
    defer { isPumping = false }
    // A previous frame may have ended the connection.
    while let connection, connection.isUp, !connection.isBlocked,
      let number: UInt32 = readWindow.next() ?? nextWrite()
    {
      if let request = requests[number], !request.isSent { send(request, connection) }
    }
  }

  private func nextWrite() -> UInt32? {
    refusalBudget?.isExhausted == true ? nil : writeWindow.next()
  }

  private func resumeRefusals() {
    refusalBudget?.refill()
    pump()
  }

  private func send(_ request: ClientRequest, _ connection: ClientConnection) {
    let now: UInt64 = loop.machine.now()
    if !request.wasSent, isTooLate(request, now: now) {
      if request.isStored, refusalBudget?.spend(now: now) == true {
        loop.executeUnrefused { [weak self] in self?.resumeRefusals() }
      }
      return unsafe finish(request, refuse(), UnsafeRawBufferPointer(start: nil, count: 0))
    }
    request.sentAt = now
    if request.wasSent {
      statistics.repeated += 1
    } else {
      request.since = knownIndex
    }
    (request.isSent, request.wasSent) = (true, true)
    let window: SendWindow = window(of: request)
    window.onTheirWay += 1
    overload.mark(&request.age, of: window.source, deadline: request.deadline, now: now)
    request.sentAmong = window.onTheirWay
    bytesOnTheirWay += request.body.count
    connection.send(request.frame(now: now))
    connection.watch?.begin(now: now)
  }

  /// Whether a request that hasn't been sent has waited too long behind others.
  private func isTooLate(_ request: ClientRequest, now: UInt64) -> Bool {
    let neededNs: UInt64 = request.isStored ? flight.usualNs : 0
    let window: SendWindow = window(of: request)
    return !window.limit.admits(
      request.age, of: window.source, deadline: request.deadline, neededNs: neededNs, now: now)
  }

  /// Sends the next write of a session when one of its writes has been answered.
  private func goOn(_ session: String) {
    // At the client's end all requests are answered, including the waiting ones.
    guard !isOver, let others = turns[session] else { return }
    if let next = others.waiting.next() {
      heldCount -= 1
      return begin(next)
    }
    others.underWay -= 1
    if others.underWay == 0 { turns[session] = nil }
  }

  /// The time of the request is over, or the client has ended.
  func giveUp(_ request: ClientRequest) {
    var outcome = SessionOutcome(.notAccepting)
    if request.wasSent {
      outcome = SessionOutcome(.uncertain)
      statistics.uncertain += 1
    } else if connection?.isUp == true,
      window(of: request).limit.isMoving(now: loop.machine.now())
    {
      outcome = refuse()
    }
    unsafe finish(request, outcome, UnsafeRawBufferPointer(start: nil, count: 0))
  }

  func finish(
    _ request: ClientRequest, _ outcome: SessionOutcome, _ rest: UnsafeRawBufferPointer
  ) {
    guard !request.isOver else { return }
    request.isOver = true
    if let timer = request.timer { loop.timers.cancel(timer) }
    request.timer = nil
    let now: UInt64 = loop.machine.now()
    let window: SendWindow = window(of: request)
    if request.kind == .write, !outcome.code.isInconclusive {
      flight.note(now.saturatingMinus(request.sentAt))
    }
    if request.isSent {
      request.isSent = false
      window.onTheirWay -= 1
      bytesOnTheirWay -= request.body.count
      window.adapt(to: outcome, of: request, now: now)
    }
    if requests.removeValue(forKey: request.number) != nil {
      window.count -= 1
      if let session = request.session { goOn(session) }
    } else if let session = request.session {
      heldCount -= 1
      turns[session]?.waiting.noteOver()
    }
    if window.count == 0 { window.noteIdle() }
    unsafe request.answer(outcome, rest)
    pump()
  }

  // MARK: Answers

  /// Returns false for a malformed frame.
  func received(_ kind: ClientFrameKind, _ reader: inout ByteReader) -> Bool {
    guard let number: UInt32 = try? reader.number() else { return false }
    switch kind {
    case .pong:
      connection?.ponged(number)
      onPong?(LivingMembers(&reader))
      return true
    case .answer:
      guard let index: UInt64 = try? reader.number(),
        let bytes = try? reader.array(SessionOutcome.byteCount),
        var outcome = try? SessionOutcome(bytes: bytes)
      else { return false }
      knownIndex = max(knownIndex, index)
      // The caller of a request that was given up doesn't wait any more.
      guard let request = requests[number] else { return true }
      if request.isRepeated, request.kind == .write, Self.leavesFirstAttemptOpen(outcome.code) {
        outcome = SessionOutcome(.uncertain, version: outcome.version)
      }
      if outcome.code == .uncertain { statistics.uncertain += 1 }
      unsafe finish(request, outcome, reader.rest())
      return true
    case .events: return events(number, &reader)
    case .ended:
      guard let code = (try? reader.byte()).flatMap(SessionCode.init) else { return false }
      if let subscription = receiver(number) { over(subscription, code) }
      return true
    default: return false
    }
  }

  /// Whether the answer to a repeated write only says that it isn't possible now, because of the
  /// node's state. Then it may have been done the first time.
  package static func leavesFirstAttemptOpen(_ code: SessionCode) -> Bool {
    switch code {
    case .busy, .notAccepting, .notReady, .moved, .behind, .weaker, .principalFull, .storeFull: true
    default: false
    }
  }
}
