import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Passes requests for this node's slots to the owner, from this node and from others, and brings
/// each answer back to its caller.
final class OwnerService {
  private enum Caller {
    case local(PendingRequest)
    case remote(IncomingCall)
    /// It has given a loan back with the write, and wants another with the answer. In a box, so
    /// that all other writes don't have to copy its size.
    indirect case holder(IncomingCall, Target)
    /// It has been told that no answer came in time.
    case gone
  }

  /// A session, and the node that asks for it.
  private struct Target {
    let id: SessionID
    let principal: Principal
    let sender: NodeInstance
  }

  /// What comes with another node's write.
  private struct RemoteWrite {
    let caller: Caller
    /// For one that may have been done before.
    let since: UInt64?
    let node: NodeID
    let timeout: UInt32
    /// Nil unless it has had to wait.
    var arrivedAt: UInt64?

    func deadline(now: UInt64) -> UInt64 { (arrivedAt ?? now) + UInt64(timeout) * 1_000_000 }
  }

  private enum Reply {
    case outcome(SessionOutcome)
    case outcomeForHolder(SessionOutcome, Target)
    /// The session is looked up when there is room, because that needs no memory until then.
    case query(SessionQuery, Target, loanBytesMax: Int?)
  }

  /// An answer to another node for which the link has no room.
  private struct OwedReply {
    let call: IncomingCall
    let reply: Reply
    /// When the caller stops waiting.
    let deadline: UInt64
  }

  /// A larger state isn't lent with the answer to each write, but at its next read.
  private static var returnedBytesMax: Int { 4 << 10 }
  /// Two ticks, so that a write which waits in vain is refused before its caller gives up.
  private static var refusalLeadNs: UInt64 { 20_000_000 }

  let recalls: Recalls
  private let queue: FairQueue
  private let reader: OwnerReader
  private let links: LinkTable
  private unowned let requests: RequestDispatcher
  private let scheduler: SessionScheduler
  private let owner: SessionOwner
  private let machine: Machine
  /// Those whose writes are in flight, by the owner's token.
  @safe @exclusivity(unchecked) private var callers: [Caller?] = []
  @safe @exclusivity(unchecked) private var freeTokens: [Int] = []
  /// No local caller has a deadline before this time.
  @safe @exclusivity(unchecked) private var deadline: UInt64 = .max
  @safe @exclusivity(unchecked) private var isDelivering: Bool = false
  /// By the peer's number on the link.
  @safe @exclusivity(unchecked) private var owedReplies: [UInt32: [OwedReply]] = [:]
  @safe @exclusivity(unchecked) private var buffer: MessageBuffer = .init()

  init(
    for requests: RequestDispatcher, _ owner: SessionOwner, _ reader: OwnerReader,
    _ links: LinkTable, _ scheduler: SessionScheduler
  ) {
    self.requests = requests
    self.owner = owner
    self.reader = reader
    self.links = links
    self.scheduler = scheduler
    recalls = Recalls(owner, links, scheduler)
    queue = FairQueue(for: owner)
    machine = scheduler.loop.machine
  }

  // MARK: Requests

  /// A request of this node.
  func serve(_ request: PendingRequest) {
    switch request.body {
    case .write(let write):
      if queue.isOpen || !queue.concerns(request.id) { return submit(request, write) }
      enqueue(request, write)
    case .query(let query):
      let own = NodeInstance(owner.identity.id, owner.identity.incarnation)
      reader.answer(query, request.id, request.principal, from: own) {
        if $0.code == .notReady { scheduler.due() }
        requests.returned(request, $0, $1)
      }
    }
  }

  private func submit(_ request: PendingRequest, _ write: SessionRequest) {
    let outcome: SessionOutcome? = submit(.local(request)) { token, now in
      guard let since: UInt64 = request.repeatedSince(now: now) else {
        return owner.submit(
          write, in: request.attempt, token: token, deadline: request.deadline, now: now)
      }
      return unsafe write.bytes.withUnsafeBytes {
        unsafe owner.submit(
          bytes: $0, repeatedSince: since, token: token, deadline: request.deadline, now: now)
      }
    }
    guard let outcome else { return }
    if outcome.isLent { hold(request, write) } else { requests.returned(request, outcome) }
  }

  @inline(never)
  private func enqueue(_ request: PendingRequest, _ write: SessionRequest) {
    let queued = FairQueue.Write(
      to: request.id, in: request.attempt, bytes: write.byteCount, age: request.age,
      deadline: request.deadline
    ) { [self] in
      if let refusal = $0 { requests.returned(request, refusal) } else { submit(request, write) }
    }
    queue.add(queued, of: request.share ?? request.principal, now: machine.now())
  }

  @inline(never)
  private func hold(_ request: PendingRequest, _ write: SessionRequest) {
    let held = Recalls.Write(deadline: request.deadline, bytes: write.byteCount) { [self] in
      if let refusal = $0 { requests.returned(request, refusal) } else { submit(request, write) }
    }
    recalls.hold(held, of: request.id, from: owner.identity.id)
  }

  /// A request of another node.
  func called(_ peer: LinkPeer, _ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    let sender = NodeInstance(peer.id, peer.incarnation)
    switch call.kind {
    case NodeKind.write, NodeKind.repeatedWrite, NodeKind.holderWrite:
      return unsafe write(message, kind: call.kind, age: 0, share: nil, for: call, from: sender)
    case NodeKind.agedWrite, NodeKind.sharedWrite:
      var reader = unsafe ByteReader(message)
      let share: Principal? =
        call.kind == NodeKind.sharedWrite
        ? try? Principal(high: reader.long(), low: reader.long()) : nil
      guard let age: UInt32 = try? reader.number(), let kind = try? reader.byte() else { break }
      return unsafe write(
        reader.rest(), kind: kind, age: age, share: share, for: call, from: sender)
    case NodeKind.query:
      guard let (query, id, principal) = unsafe SessionWire.query(message) else { break }
      let target = Target(id: id, principal: principal, sender: sender)
      let bytesMax: Int? = unsafe query.mayBringLoan ? SessionWire.loanBytesMax(message) : nil
      return reply(.query(query, target, loanBytesMax: bytesMax), to: call)
    default: break
    }
    reply(.outcome(SessionOutcome(.malformed)), to: call)
  }

  private func write(
    _ message: UnsafeRawBufferPointer, kind: UInt8, age: UInt32, share: Principal?,
    for call: IncomingCall, from sender: NodeInstance
  ) {
    var (loan, since, kind): (UInt64?, UInt64?, UInt8) = (nil, nil, kind)
    var request: UnsafeRawBufferPointer = unsafe message
    if kind == NodeKind.holderWrite, let inner = unsafe LoanWire.write(request) {
      unsafe (loan, kind, request) = (inner.loan, inner.kind, inner.message)
    }
    if kind == NodeKind.repeatedWrite, let repeated = unsafe SessionWire.repeated(request) {
      unsafe (since, kind, request) = (repeated.since, NodeKind.write, repeated.request)
    }
    guard kind == NodeKind.write else {
      return reply(.outcome(SessionOutcome(.malformed)), to: call)
    }
    var caller: Caller = .remote(call)
    if loan != nil || owner.store.has(.writeReturnsAnyLoan),
      let (id, principal) = unsafe SessionRequest.target(of: request)
    {
      if loan != nil {
        caller = .holder(call, Target(id: id, principal: principal, sender: sender))
      }
      owner.note(now: machine.now())
      owner.lender.givenBack(id, number: loan, by: sender, at: owner)
      recalls.resumeWrites()
    }
    let write = RemoteWrite(caller: caller, since: since, node: sender.node, timeout: call.timeout)
    guard !queue.isOpen, let (id, principal) = unsafe SessionRequest.target(of: request),
      queue.concerns(id)
    else { return unsafe submit(request, write) }
    let now: UInt64 = machine.now()
    let word: UInt32 = owner.store.has(.agesForgotten) ? 0 : age
    let held: Recalls.Write = unsafe keep(request, write, now: now)
    let queued = FairQueue.Write(
      to: id, in: unsafe SessionRequest.sequence(of: request), bytes: request.count,
      age: RequestAge(word: word, readAt: now), deadline: held.deadline, resume: held.resume)
    queue.add(queued, of: share ?? principal, now: now)
  }

  private func submit(_ request: UnsafeRawBufferPointer, _ write: RemoteWrite) {
    let outcome: SessionOutcome? = submit(write.caller) { token, now in
      unsafe owner.submit(
        bytes: request, repeatedSince: write.since, token: token,
        deadline: write.deadline(now: now), now: now)
    }
    guard let outcome else { return }
    guard outcome.isLent, let (id, _) = unsafe SessionRequest.target(of: request) else {
      return answer(write.caller, outcome)
    }
    recalls.hold(unsafe keep(request, write, now: machine.now()), of: id, from: write.node)
  }

  /// Copies a write that has to wait.
  private func keep(
    _ request: UnsafeRawBufferPointer, _ write: RemoteWrite, now: UInt64
  ) -> Recalls.Write {
    let bytes: [UInt8] = unsafe Array(request)
    var kept: RemoteWrite = write
    kept.arrivedAt = write.arrivedAt ?? now
    let deadline: UInt64 = kept.deadline(now: now).saturatingMinus(Self.refusalLeadNs)
    return Recalls.Write(deadline: deadline, bytes: bytes.count) { [self, kept] refusal in
      if let refusal { return answer(kept.caller, refusal) }
      unsafe bytes.withUnsafeBytes { unsafe submit($0, kept) }
    }
  }

  /// Returns nil when the answer comes later.
  @inline(__always)
  private func submit(
    _ caller: Caller, _ body: (_ token: UInt64, _ now: UInt64) -> SessionOutcome?
  ) -> SessionOutcome? {
    let now: UInt64 = machine.now()
    guard reader.isInTime(now) else { return SessionOutcome(.notAccepting) }
    if freeTokens.isEmpty {
      freeTokens.append(callers.count)
      callers.append(nil)
    }
    guard let outcome: SessionOutcome = body(UInt64(freeTokens[freeTokens.count - 1]), now) else {
      callers[freeTokens.removeLast()] = caller
      if case .local(let request) = caller { deadline = min(deadline, request.deadline) }
      scheduler.due()
      return nil
    }
    // A local session is written at once, and its handler or subscribers must hear of that.
    if outcome.code == .done, owner.reportsNews || owner.store.watched.isOn || owner.hasWakes {
      scheduler.due()
    }
    return outcome
  }

  // MARK: Answers

  func deliverAnswers() {
    if exchange(&isDelivering, with: true) { return }
    owner.refreshCache()
    while let answer: SessionAnswer = owner.nextAnswer() {
      let token = Int(answer.token)
      guard token < callers.count, let caller: Caller = callers[token].take() else { continue }
      freeTokens.append(token)
      self.answer(caller, answer.outcome)
    }
    if queue.count > 0 { queue.release(now: machine.now()) }
    isDelivering = false
  }

  @inline(__always)
  private func answer(_ caller: Caller, _ outcome: SessionOutcome) {
    switch caller {
    case .local(let request): requests.returned(request, outcome)
    case .remote(let call): reply(.outcome(outcome), to: call)
    case .holder(let call, let target): reply(.outcomeForHolder(outcome, target), to: call)
    case .gone: break
    }
  }

  var needsEveryTick: Bool { !owedReplies.isEmpty || recalls.hasWaitingWrites || queue.count > 0 }

  func tick(now: UInt64) {
    if now >= deadline { giveUp(until: now) }
    queue.tick(now: now)
    sendOwedReplies()
  }

  func stop() {
    recalls.stop()
    queue.stop()
    giveUp(until: .max)
    (callers, freeTokens, owedReplies) = ([], [], [:])
  }

  /// Answers the writes that the log hasn't returned in time: it may have them, or still get them.
  private func giveUp(until now: UInt64) {
    deadline = .max
    var overdue: [PendingRequest] = []
    for token in callers.indices {
      guard case .local(let request)? = callers[token] else { continue }
      if request.deadline <= now {
        // The owner will still answer with this token.
        callers[token] = .gone
        overdue.append(request)
      } else {
        deadline = min(deadline, request.deadline)
      }
    }
    for request in overdue {
      requests.carryOut(requests.router.finish(request, SessionOutcome(.uncertain)))
    }
  }

  /// An answer without room waits for it, and so do those behind it: otherwise large ones would
  /// never have their turn.
  @inline(__always)
  private func reply(_ reply: Reply, to call: IncomingCall) {
    if owedReplies.isEmpty || owedReplies[call.peer] == nil, send(reply, to: call) { return }
    owe(reply, to: call)
  }

  @inline(never)
  private func owe(_ reply: Reply, to call: IncomingCall) {
    let deadline: UInt64 = scheduler.deadline(inMs: call.timeout)
    owedReplies[call.peer, default: []].append(
      OwedReply(call: call, reply: reply, deadline: deadline))
  }

  /// A link may have room again.
  func sendOwedReplies() {
    if owedReplies.isEmpty { return }
    let now: UInt64 = machine.now()
    for (peer, replies) in owedReplies {
      let rest: Int? = replies.firstIndex { now < $0.deadline && !send($0.reply, to: $0.call) }
      owedReplies[peer] = rest.map { Array(replies[$0...]) }
    }
  }

  /// Returns false when there is no room. A loan that isn't sent then stays out, which is safe.
  @inline(__always)
  private func send(_ reply: Reply, to call: IncomingCall) -> Bool {
    var writer: ByteWriter = buffer.take()
    switch reply {
    case .outcome(let outcome): put(outcome, nil, &writer)
    case .outcomeForHolder(let outcome, let target):
      reader.answer(.peek, target.id, target.principal, from: target.sender) { _, view in
        let isLent: Bool = lend(
          view, target, outcome, on: .holderWrite, bytesMax: Self.returnedBytesMax, &writer)
        if !isLent { put(outcome, nil, &writer) }
      }
    case .query(let query, let target, let bytesMax):
      reader.answer(query, target.id, target.principal, from: target.sender) { outcome, view in
        let occasion: Lender.Occasion = if case .read = query { .read } else { .attach }
        if let bytesMax, lend(view, target, outcome, on: occasion, bytesMax: bytesMax, &writer) {
          return
        }
        put(outcome, view, &writer)
      }
    }
    let result: LinkSendResult = unsafe writer.withBytes { unsafe links.reply(to: call, $0) }
    buffer.keep(writer)
    return result != .wouldBlock
  }

  @inline(__always)
  private func put(_ outcome: SessionOutcome, _ view: SessionView?, _ writer: inout ByteWriter) {
    if case .notReady = outcome.code { scheduler.due() }
    SessionWire.put(outcome, view, &writer)
  }

  /// Writes the answer with a loan of the session that has just been read, or returns false.
  private func lend(
    _ view: SessionView?, _ target: Target, _ outcome: SessionOutcome, on occasion: Lender.Occasion,
    bytesMax: Int, _ writer: inout ByteWriter
  ) -> Bool {
    guard let view,
      let loan = owner.lender.lend(
        target.id, to: target.sender, on: occasion, stateBytesMax: bytesMax, at: owner)
    else { return false }
    LoanWire.put(LoanWire.Answer(outcome: outcome, loan: loan, copy: view), &writer)
    return true
  }
}
