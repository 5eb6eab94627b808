import AloftAtomics
package import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
package import AloftSession
import AloftSystem

/// Requests of this node's programs and of other nodes.
extension ClusterSessions {
  // MARK: Requests of this node

  /// A write to a session with any owner. `answer` is called once, possibly at once; at the latest
  /// shortly after the deadline, on the monotonic clock.
  ///
  /// While no node may answer (a failover, a node that is cut off) it waits. Without a key it isn't
  /// repeated when it may have been done; the answer is `uncertain` then.
  ///
  /// `since`: for a write that may have been done before, the last applied entry at the node where
  /// it was first requested, at that time or earlier.
  package func write(
    _ request: SessionRequest, deadline: UInt64, repeatedSince since: UInt64? = nil,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let asked = PendingRequest(
      request.id, request.principal, .write(request), deadline: deadline
    ) { outcome, _ in answer(outcome) }
    if let since {
      asked.since = since
      asked.lastOutcome = SessionOutcome(.uncertain)
    }
    route(asked)
  }

  /// The same for a client, which may change to another node if the answer takes long.
  ///
  /// A request that was just read from the client's connection may have been sent long ago, if this
  /// process was stopped; but not before the last look at the clock but one, and not before the
  /// client was welcomed, when this node knew of `welcomeIndex`.
  package func writeForClient(
    _ request: SessionRequest, deadline: UInt64, repeatedSince since: UInt64?, welcomeIndex: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    if let since {
      return write(request, deadline: deadline, repeatedSince: since, answer)
    }
    let asked = PendingRequest(
      request.id, request.principal, .write(request), deadline: deadline
    ) { outcome, _ in answer(outcome) }
    asked.since = max(looks.before.appliedIndex, welcomeIndex)
    asked.doubtedFrom = looks.before.at + Self.clientStaysNs
    route(asked)
  }

  /// A query to a session with any owner. If the outcome is `done`, the session is passed, too; it
  /// is valid until the closure returns.
  package func query(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void
  ) {
    route(PendingRequest(id, principal, .query(query), deadline: deadline, answer))
  }

  /// An ID for a session that is about to be created: at the node with the fewest, or in this
  /// node's memory.
  package func mint(isLocal: Bool = false) -> SessionID? {
    if !isLocal { return owner.mint(high: random(), low: random()) }
    let node = node.core.identity.id
    return node.rawValue == 0 ? nil : SessionID(high: random(), low: random(), localTo: node)
  }

  /// A unique key for a write.
  package func newKey() -> UInt64 { random() | 1 }

  /// A random word of the system; several are fetched at a time.
  private func random() -> UInt64 {
    if randomWords.isEmpty { randomWords = machine.randomWords() }
    return randomWords.removeLast()
  }

  /// The node that serves the session; nil while there is none.
  func server(of id: SessionID) -> NodeID? {
    if let node = id.localNode { return node }
    guard let slot = id.slot else { return nil }
    let owner = owner.server(of: slot)
    return owner.rawValue == 0 ? nil : owner
  }

  func route(_ pending: PendingRequest) {
    guard !hasStopped else { return finish(pending, SessionOutcome(.notAccepting), nil) }
    if !hasFourthForm, pending.needsFourthForm {
      return handleReply(needsUpgrade ? .needsUpgrade : .init(.notAccepting), nil, pending)
    }
    if pending.since == nil { pending.since = knownIndex }
    guard let server = server(of: pending.id) else {
      return park(pending, SessionOutcome(.notAccepting))
    }
    if server == owner.identity.id { serve(pending) } else { pass(pending, to: server) }
  }

  /// Whether an older member keeps the cluster from format version 4. A founder accepts requests a
  /// moment before it has raised the version, and those requests must wait.
  var needsUpgrade: Bool {
    guard owner.isAccepting, !hasFourthForm else { return false }
    return node.core.state.members.count > 1 || node.core.description.forms < EntryForm.fourth
  }

  private func serve(_ pending: PendingRequest) {
    switch pending.body {
    case .write(let request):
      let outcome = submit(.local(pending)) { owner, token, now in
        if pending.sequence.isSet {
          return owner.submit(request, in: pending.attempt, token: token, now: now)
        }
        guard pending.isRepeated(machine) else {
          return owner.submit(request, token: token, now: now)
        }
        return unsafe request.bytes.withUnsafeBytes {
          unsafe owner.submit(bytes: $0, repeatedSince: pending.since, token: token, now: now)
        }
      }
      if let outcome { handleReply(outcome, nil, pending) }
    case .query(let query):
      answer(query, pending.id, pending.principal, from: owner.identity) { outcome, view in
        handleReply(outcome, view, pending)
      }
    }
  }

  /// Sends a request to the owner, which is another node.
  private func pass(_ pending: PendingRequest, to id: NodeID) {
    statistics.requestsOut += 1
    let (kind, bytes): (UInt8, [UInt8]) =
      switch pending.body {
      case .write(let request) where pending.sequence.isSet:
        (NodeKind.write, pending.sequenced(request).bytes)
      case .write(let request) where pending.isRepeated(machine):
        (NodeKind.repeatedWrite, SessionWire.repeated(request, since: pending.since ?? 0))
      case .write(let request): (NodeKind.write, request.bytes)
      case .query(let query):
        (NodeKind.query, SessionWire.query(query, pending.id, pending.principal))
      }
    let left: UInt64 = pending.deadline.saturatingMinus(machine.now())
    let milliseconds = UInt32(clamping: left / 1_000_000 + 1)
    let start = unsafe bytes.withUnsafeBytes { bytes in
      unsafe node.links.call(
        to: id, stream: NodeStream.sessions, kind: kind, bytes, timeout: milliseconds
      ) { [self] outcome in
        if case .reply(let bytes) = outcome, let answer = unsafe SessionWire.answer(bytes) {
          if !pending.id.isLocal { partitioned?.partition.heard(version: answer.0.version) }
          return handleReply(answer.0, answer.1, pending)
        }
        handleReply(SessionOutcome(.uncertain), nil, pending)
      }
    }
    switch start {
    case .started: break
    case .wouldBlock: parkForRoom(pending, bytes.count)
    case .tooMany: finish(pending, SessionOutcome(.busy), nil)
    case .tooLarge: finish(pending, SessionOutcome(.tooLarge), nil)
    case .noLink: park(pending, SessionOutcome(.notAccepting))
    }
  }

  /// An owner has answered. If the answer only says that the node can't serve the session at the
  /// moment, it is kept from the caller as long as there is time.
  private func handleReply(
    _ outcome: SessionOutcome, _ view: SessionView?, _ pending: PendingRequest
  ) {
    switch outcome.code {
    case .moved, .notReady, .notAccepting: park(pending, outcome)
    case .behind where pending.isPipelined: returned(pending, nil)
    // Number 1 means that the key may be forgotten, so a repetition can't find out.
    case .uncertain where pending.isRepeatable && outcome.number == 0: park(pending, outcome)
    case .weaker where partitioned == nil && expectsVoters: park(pending, outcome)
    default: finish(pending, outcome, view)
    }
  }

  /// Whether there are members for three votes. They get them, and owners hear of that, a moment
  /// after they have joined.
  private var expectsVoters: Bool {
    min(node.core.options.votersMax, node.core.state.members.count(where: \.mayVote)) >= 3
  }

  private func finish(_ pending: PendingRequest, _ outcome: SessionOutcome, _ view: SessionView?) {
    var outcome = outcome
    // It may have been done the first time.
    if pending.lastOutcome.code == .uncertain, outcome.code.isOfNode {
      outcome = SessionOutcome(.uncertain)
    }
    conclude(pending, outcome, view)
  }

  // MARK: Parked requests

  private func park(_ pending: PendingRequest, _ outcome: SessionOutcome) {
    if pending.lastOutcome.code != .uncertain { pending.lastOutcome = outcome }
    if pending.isPipelined {
      pending.bytesHeld = 0
      return returned(pending, nil)
    }
    pending.wasParked = true
    if pending.isQueued { ordered.queues[pending.id]?.interrupt() }
    guard !hasStopped, machine.now() < pending.deadline, parked.count < parkedMax else {
      return conclude(pending, pending.lastOutcome, nil)
    }
    statistics.requestsHeld += 1
    parkedUntil = min(parkedUntil, pending.deadline)
    bytesHeld += pending.bytesHeld
    parked.append(pending)
  }

  /// The link to the owner has no room: the request waits until it has, unless too many wait
  /// already.
  private func parkForRoom(_ pending: PendingRequest, _ bytes: Int) {
    guard bytesHeld + bytes <= limits.queuedBytesMax else {
      return finish(pending, SessionOutcome(.busy), nil)
    }
    pending.bytesHeld = bytes
    park(pending, SessionOutcome(.busy))
  }

  /// Removes all waiting requests, and returns them.
  private func takeParked() -> [PendingRequest] {
    let requests = parked
    parked = []
    bytesHeld = 0
    return requests
  }

  /// Maximum number of waiting requests; further ones are answered at once with what is known.
  private var parkedMax: Int { 1 << 16 }

  func retryParked() {
    guard !parked.isEmpty, owner.isAccepting else { return }
    for waiting in takeParked() {
      waiting.bytesHeld = 0
      route(waiting)
    }
  }

  func endOverdue(_ now: UInt64) {
    endOverdueInQueues(now)
    if now >= pendingRepliesUntil { endOverdueWrites(now) }
    guard now >= parkedUntil else { return }
    parkedUntil = .max
    for waiting in takeParked() {
      if waiting.deadline <= now {
        conclude(waiting, waiting.lastOutcome, nil)
      } else {
        parkedUntil = min(parkedUntil, waiting.deadline)
        bytesHeld += waiting.bytesHeld
        parked.append(waiting)
      }
    }
  }

  /// Answers writes on this node's slots that the log hasn't returned in time: it may have them, or
  /// may still get them.
  private func endOverdueWrites(_ now: UInt64) {
    pendingRepliesUntil = .max
    var overdue: [PendingRequest] = []
    for token in pendingReplies.indices {
      guard case .local(let pending)? = pendingReplies[token] else { continue }
      if pending.deadline <= now {
        // The owner will still answer with this token.
        pendingReplies[token] = .nobody
        overdue.append(pending)
      } else {
        pendingRepliesUntil = min(pendingRepliesUntil, pending.deadline)
      }
    }
    for pending in overdue { conclude(pending, SessionOutcome(.uncertain), nil) }
  }

  // MARK: Requests of other nodes

  func called(_ peer: LinkPeer, _ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    if call.stream == NodeStream.entries { return unsafe entryCame(call, message) }
    statistics.requestsIn += 1
    switch call.kind {
    case NodeKind.write:
      let outcome = submit(.remote(call)) { owner, token, now in
        unsafe owner.submit(bytes: message, token: token, now: now)
      }
      if let outcome { reply(call, outcome) }
    case NodeKind.repeatedWrite:
      guard let (since, request) = unsafe SessionWire.repeated(message) else {
        return reply(call, SessionOutcome(.malformed))
      }
      let outcome = submit(.remote(call)) { owner, token, now in
        unsafe owner.submit(bytes: request, repeatedSince: since, token: token, now: now)
      }
      if let outcome { reply(call, outcome) }
    case NodeKind.query:
      guard let (query, id, principal) = unsafe SessionWire.query(message) else {
        return reply(call, SessionOutcome(.malformed))
      }
      let sender = NodeIdentity(
        cluster: owner.identity.cluster, id: peer.id, incarnation: peer.incarnation)
      reply(call, query, id, principal, from: sender)
    case NodeKind.census: unsafe censusCalled(call, message)
    default: reply(call, SessionOutcome(.malformed))
    }
  }

  /// Submits a write on the owner; nil when the answer comes later.
  private func submit(
    _ target: ReplyTarget, _ body: (SessionOwner, UInt64, UInt64) -> SessionOutcome?
  ) -> SessionOutcome? {
    let now = machine.now()
    guard isInTime(now) else { return SessionOutcome(.notAccepting) }
    let token = wait(target)
    if let outcome = body(owner, token, now) {
      forget(token)
      // A local session is written at once, and its handler or subscribers must hear of that.
      if outcome.code == .done, owner.reportsNews || store.watched.isOn { due() }
      return outcome
    }
    due()
    return nil
  }

  /// Whether the lease still runs by the present clock. The loop's last reading isn't enough,
  /// because the process may have been stopped since.
  func isInTime(_ now: UInt64) -> Bool { now < acceptsUntil }

  /// Passes the session's state, if this node owns it and it may be read now; otherwise returns
  /// false, and the caller has to use `query`. Nothing is allocated.
  package func readHere(
    _ id: SessionID, _ principal: Principal,
    _ body: (SessionOutcome, UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    let now = machine.now()
    guard isInTime(now) else { return false }
    return unsafe report(owner.read(id, by: principal, now: now), body)
  }

  @inline(__always)
  private func report(
    _ reading: SessionReading, _ body: (SessionOutcome, UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    switch reading {
    case .found(let ref):
      let outcome = SessionOutcome(.done, version: store.version(ref))
      unsafe store.withState(ref) { unsafe body(outcome, $0) }
    case .refused(let outcome):
      switch outcome.code {
      case .moved, .notReady, .notAccepting: return false
      default: unsafe body(outcome, UnsafeRawBufferPointer(start: nil, count: 0))
      }
    }
    return true
  }

  /// The same for many sessions, each with its index; `elsewhere` is called for those that need
  /// `query`.
  ///
  /// They are looked up in groups as of one moment, for which the clock is read once, and their
  /// memory is prefetched together. Later entries of the log are not applied before all of them
  /// have been passed.
  package func readHere(
    _ ids: [SessionID], _ principal: Principal,
    _ body: (Int, SessionOutcome, UnsafeRawBufferPointer) -> Void, elsewhere: (Int) -> Void
  ) {
    let atATime = 16
    let (owner, store) = (owner, store)
    unsafe withUnsafeTemporaryAllocation(of: SessionReading.self, capacity: atATime) { readings in
      for start in stride(from: 0, to: ids.count, by: atATime) {
        let places = start..<min(start + atATime, ids.count)
        store.lookAhead(ids[places])
        let now = machine.now()
        let isInTime = isInTime(now)
        for place in places {
          let reading =
            isInTime
            ? owner.read(ids[place], by: principal, now: now)
            : .refused(SessionOutcome(.notAccepting))
          unsafe readings.initializeElement(at: place - start, to: reading)
        }
        for place in places {
          let reading = unsafe readings[place - start]
          // The receiver of the previous one may have closed this one, if it is in this node's
          // memory.
          if case .found(let ref) = reading, !store.isStill(ref, ids[place]) {
            elsewhere(place)
          } else if unsafe !report(reading, { unsafe body(place, $0, $1) }) {
            elsewhere(place)
          }
        }
      }
    }
  }

  /// Answers a query on the owner. `sender` is the node that asks, to which attached connections
  /// belong.
  func answer(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, from sender: NodeIdentity,
    _ body: (SessionOutcome, SessionView?) -> Void
  ) {
    let now = machine.now()
    guard isInTime(now) else { return body(SessionOutcome(.notAccepting), nil) }
    if query.isUse, owner.isStoringUse(of: id, by: principal, now: now) {
      due()
      return body(SessionOutcome(.notReady), nil)
    }
    let reading: SessionReading
    switch query {
    case .touch: return body(owner.touch(id, by: principal, now: now), nil)
    case .detach(let number):
      owner.detach(id, Self.connection(sender, number), now: now)
      return body(SessionOutcome(.done), nil)
    case .attach(let number, let since):
      guard owner.term(of: id) >= since else { return body(SessionOutcome(.notReady), nil) }
      reading = owner.attach(id, by: principal, Self.connection(sender, number), now: now)
    case .read: reading = owner.read(id, by: principal, now: now)
    case .peek:
      reading = owner.peek(id, by: principal, now: now)
      guard let ref: SessionRef = reading.ref else { break }
      let leftMs: UInt64 = owner.remainingLifetimeMs(ref)
      return view(ref) { body(SessionOutcome(.done, version: $0.version, number: leftMs), $1) }
    case .follow(let from):
      let open = owner.peek(id, by: principal, now: now)
      reading = open.refusal == .closed ? store.read(id, by: principal, toldUntil: from) : open
      if let ref = reading.ref { return events(ref, from, 1_024, 64 << 10, body) }
    case .events(let from, _, _):
      let open = owner.read(id, by: principal, now: now)
      // A client that is attached elsewhere to a session in this node's memory requests events,
      // including the last ones.
      let isOver = open.refusal == .closed && id.isLocal && sender.id != owner.identity.id
      reading = isOver ? store.read(id, by: principal, toldUntil: from) : open
    }
    switch reading {
    case .refused(let outcome): body(outcome, nil)
    case .found(let ref):
      if case .events(let from, let countMax, let bytesMax) = query {
        events(ref, from, Int(countMax), Int(bytesMax), body)
      } else {
        view(ref, body)
      }
    }
  }

  private static func connection(_ sender: NodeIdentity, _ number: UInt64) -> SessionConnection {
    SessionConnection(node: sender.id, incarnation: sender.incarnation, number: number)
  }

  func view(_ ref: SessionRef, _ body: (SessionOutcome, SessionView?) -> Void) {
    let info = store.summary(ref)
    unsafe store.withState(ref) { bytes in
      let view = unsafe SessionView(
        phase: info.phase, version: info.version, firstEvent: info.firstEvent,
        nextEvent: info.nextEvent, bytes: bytes)
      body(SessionOutcome(.done, version: info.version), view)
    }
  }

  private func events(
    _ ref: SessionRef, _ from: UInt64, _ countMax: Int, _ bytesMax: Int,
    _ body: (SessionOutcome, SessionView?) -> Void
  ) {
    let info = store.info(ref)
    let found = store.events(ref, from: from, countMax: countMax, bytesMax: bytesMax)
    var packed: [UInt8] = []
    for event in found.events {
      let length = UInt32(event.count)
      for shift in [0, 8, 16, 24] as [UInt32] {
        packed.append(UInt8(truncatingIfNeeded: length >> shift))
      }
      packed += event
    }
    unsafe packed.withUnsafeBytes { bytes in
      let view = unsafe SessionView(
        phase: info.phase, version: info.version, firstEvent: found.first,
        nextEvent: info.nextEvent, bytes: bytes)
      body(SessionOutcome(.done, version: info.version, number: info.firstEvent), view)
    }
  }

  // MARK: Waiting callers

  func wait(_ target: ReplyTarget) -> UInt64 {
    if case .local(let pending) = target, pending.deadline < pendingRepliesUntil {
      pendingRepliesUntil = pending.deadline
    }
    if let free = freePendingReplies.popLast() {
      pendingReplies[free] = target
      return UInt64(free)
    }
    pendingReplies.append(target)
    return UInt64(pendingReplies.count - 1)
  }

  func forget(_ token: UInt64) {
    pendingReplies[Int(token)] = nil
    freePendingReplies.append(Int(token))
  }

  func deliver(_ answer: SessionAnswer) {
    guard Int(answer.token) < pendingReplies.count, let target = pendingReplies[Int(answer.token)]
    else { return }
    forget(answer.token)
    switch target {
    case .local(let pending): handleReply(answer.outcome, nil, pending)
    case .remote(let call): reply(call, answer.outcome)
    case .nobody: return
    }
  }
}
