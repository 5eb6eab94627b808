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
    /// It has been told that no answer came in time.
    case gone
  }

  private enum Reply {
    case outcome(SessionOutcome)
    /// The session is looked up when there is room, because that needs no memory until then.
    case query(SessionQuery, SessionID, Principal, NodeIdentity)
  }

  /// An answer to another node for which the link has no room.
  private struct OwedReply {
    let call: IncomingCall
    let reply: Reply
    /// When the caller stops waiting.
    let deadline: UInt64
  }

  private let reader: OwnerReader
  private unowned let sessions: ClusterSessions
  private let owner: SessionOwner
  private let machine: Machine
  /// Those whose writes are in flight, by the owner's token.
  @safe @exclusivity(unchecked) private var callers: [Caller?] = []
  @safe @exclusivity(unchecked) private var freeTokens: [Int] = []
  /// No local caller has a deadline before this time.
  @safe @exclusivity(unchecked) private var deadline: UInt64 = .max
  @safe @exclusivity(unchecked) private var isDelivering: Bool = false
  /// By the peer's number on the link.
  private var owedReplies: [UInt32: [OwedReply]] = [:]

  init(_ sessions: ClusterSessions) {
    self.sessions = sessions
    owner = sessions.owner
    machine = sessions.loop.machine
    reader = sessions.reader
  }

  // MARK: Requests

  /// A request of this node.
  func serve(_ request: PendingRequest) {
    switch request.body {
    case .write(let write):
      let outcome: SessionOutcome? = submit(.local(request)) { token, now in
        guard let since: UInt64 = request.repeatedSince(now: now) else {
          return owner.submit(write, in: request.attempt, token: token, now: now)
        }
        return unsafe write.bytes.withUnsafeBytes {
          unsafe owner.submit(bytes: $0, repeatedSince: since, token: token, now: now)
        }
      }
      if let outcome { sessions.returned(request, outcome) }
    case .query(let query):
      reader.answer(query, request.id, request.principal, from: owner.identity) {
        if $0.code == .notReady { sessions.due() }
        sessions.returned(request, $0, $1)
      }
    }
  }

  /// A request of another node.
  func called(_ peer: LinkPeer, _ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    sessions.statistics.requestsIn += 1
    switch call.kind {
    case NodeKind.write: return unsafe write(message, repeatedSince: nil, for: call)
    case NodeKind.repeatedWrite:
      guard let (since, request) = unsafe SessionWire.repeated(message) else { break }
      return unsafe write(request, repeatedSince: since, for: call)
    case NodeKind.query:
      guard let (query, id, principal) = unsafe SessionWire.query(message) else { break }
      let sender = NodeIdentity(
        cluster: owner.identity.cluster, id: peer.id, incarnation: peer.incarnation)
      return reply(.query(query, id, principal, sender), to: call)
    case NodeKind.census: return unsafe CensusTaker(sessions).called(call, message)
    default: break
    }
    reply(.outcome(SessionOutcome(.malformed)), to: call)
  }

  private func write(
    _ request: UnsafeRawBufferPointer, repeatedSince since: UInt64?, for call: IncomingCall
  ) {
    let outcome: SessionOutcome? = submit(.remote(call)) { token, now in
      unsafe owner.submit(bytes: request, repeatedSince: since, token: token, now: now)
    }
    if let outcome { reply(.outcome(outcome), to: call) }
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
      sessions.due()
      return nil
    }
    // A local session is written at once, and its handler or subscribers must hear of that.
    if outcome.code == .done, owner.reportsNews || owner.store.watched.isOn || owner.hasWakes {
      sessions.due()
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
      switch caller {
      case .local(let request): sessions.returned(request, answer.outcome)
      case .remote(let call): reply(.outcome(answer.outcome), to: call)
      case .gone: break
      }
    }
    isDelivering = false
  }

  func tick(now: UInt64) {
    if now >= deadline { giveUp(until: now) }
    sendOwedReplies()
  }

  func stop() {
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
      sessions.carryOut(sessions.router.finish(request, SessionOutcome(.uncertain)))
    }
  }

  /// An answer without room waits for it, and so do those behind it: otherwise large ones would
  /// never have their turn.
  private func reply(_ reply: Reply, to call: IncomingCall) {
    if owedReplies.isEmpty || owedReplies[call.peer] == nil, send(reply, to: call) { return }
    let deadline: UInt64 = machine.now() + UInt64(call.timeout) * 1_000_000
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

  /// Returns false when there is no room.
  private func send(_ reply: Reply, to call: IncomingCall) -> Bool {
    var isSent: Bool = true
    func send(_ outcome: SessionOutcome, _ view: SessionView?) {
      if outcome.code == .notReady { sessions.due() }
      isSent = unsafe SessionWire.answer(outcome, view).withUnsafeBytes {
        unsafe sessions.node.links.reply(to: call, $0) != .wouldBlock
      }
    }
    switch reply {
    case .outcome(let outcome): send(outcome, nil)
    case .query(let query, let id, let principal, let sender):
      reader.answer(query, id, principal, from: sender, send)
    }
    return isSent
  }
}
