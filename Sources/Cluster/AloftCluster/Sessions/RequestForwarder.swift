import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Makes attempts at other owners: by a call on the link, or for a read from the copy that the
/// owner has lent.
final class RequestForwarder {
  /// The number of calls.
  @safe @exclusivity(unchecked) private(set) var callCount: UInt64 = 0
  private let links: LinkTable
  private let owner: SessionOwner
  private let borrower: Borrower
  private let reader: OwnerReader
  private let machine: Machine
  private unowned let requests: RequestDispatcher
  @safe @exclusivity(unchecked) private var buffer: MessageBuffer = .init()

  init(
    for requests: RequestDispatcher, _ owner: SessionOwner, _ reader: OwnerReader,
    _ borrower: Borrower, _ links: LinkTable, _ machine: Machine
  ) {
    self.requests = requests
    self.owner = owner
    self.reader = reader
    self.borrower = borrower
    self.links = links
    self.machine = machine
  }

  // MARK: Requests

  /// Sends a read that nothing keeps from another owner, or returns false. Nearly all of these are
  /// answered at the first attempt, so the router only hears of the others.
  func forwardRead(
    _ id: SessionID, _ principal: Principal, deadline: UInt64,
    _ answer: @escaping PendingRequest.Answer
  ) -> Bool {
    guard let node: NodeID = owner.otherServer(of: id), !borrower.mayAnswer(id) else {
      return false
    }
    var writer: ByteWriter = buffer.take()
    SessionWire.put(.read, id, principal, loanBytesMax: borrower.wantedBytesMax, &writer)
    let start: CallStart = call(node, NodeKind.query, writer, deadline, now: machine.now()) {
      [self] reply in
      let (outcome, view): (SessionOutcome, SessionView?) = read(reply, id, principal)
      guard outcome.code.isInconclusive else { return answer(outcome, view) }
      let request = PendingRequest(id, principal, .query(.read), deadline: deadline, answer)
      requests.carryOut(requests.router.adopt(request, triedAt: node, outcome))
    }
    return if case .started = start { true } else { false }
  }

  /// An attempt of the router's.
  func forward(_ request: PendingRequest, to node: NodeID) {
    let now: UInt64 = machine.now()
    if case .query(.read) = request.body,
      borrower.hold(request, now: now) || readCopy(request, now: now)
    {
      return
    }
    var writer: ByteWriter = buffer.take()
    let age: UInt32 = request.age.word(now: now)
    var wrapper: UInt8? = age == 0 ? nil : NodeKind.agedWrite
    if let share: Principal = request.share, owner.formatVersion >= Forms.causal {
      wrapper = NodeKind.sharedWrite
      writer.put(share.high)
      writer.put(share.low)
    }
    if wrapper != nil {
      writer.put(age)
      writer.put(0 as UInt8)
    }
    let headBytes: Int = writer.count
    let kind: UInt8 = put(request, now: now, &writer)
    if wrapper != nil { writer.set(kind, at: headBytes - 1) }
    let outerKind: UInt8 = wrapper ?? kind
    let bytes: Int = writer.count
    let start: CallStart = call(node, outerKind, writer, request.deadline, now: now) {
      [self] reply in
      let (outcome, view): (SessionOutcome, SessionView?) =
        read(reply, request.id, request.principal)
      if kind == NodeKind.holderWrite { route(borrower.releaseReads(of: request.id)) }
      requests.returned(request, outcome, view)
    }
    guard case .started = start else { return refuse(request, start, bytes: bytes) }
    if kind == NodeKind.holderWrite, !requests.router.isSlow(node) {
      borrower.holdReads(of: request.id, now: now)
    }
  }

  @inline(__always)
  private func call(
    _ node: NodeID, _ kind: UInt8, _ message: consuming ByteWriter, _ deadline: UInt64, now: UInt64,
    _ answer: @escaping (CallOutcome) -> Void
  ) -> CallStart {
    var leftNs: UInt64 = deadline.saturatingMinus(now)
    if owner.store.has(.clockReadTwice), leftNs > 0 {
      let later: UInt64 = machine.now()
      leftNs = deadline - later
    }
    let start: CallStart = unsafe message.withBytes {
      unsafe links.call(
        to: node, stream: NodeStream.sessions, kind: kind, $0,
        timeout: UInt32(clamping: leftNs / 1_000_000 + 1), answer)
    }
    buffer.keep(message)
    if case .started = start { callCount &+= 1 }
    return start
  }

  private func readCopy(_ request: PendingRequest, now: UInt64) -> Bool {
    reader.borrowed(request.id, request.principal, now: now) { requests.returned(request, $0, $1) }
  }

  /// Returns the message's kind.
  private func put(_ request: PendingRequest, now: UInt64, _ writer: inout ByteWriter) -> UInt8 {
    switch request.body {
    case .query(let query):
      SessionWire.put(
        query, request.id, request.principal, loanBytesMax: borrower.wantedBytesMax, &writer)
      return NodeKind.query
    case .write(let write):
      let since: UInt64? = request.repeatedSince(now: now)
      let kind: UInt8 = since == nil ? NodeKind.write : NodeKind.repeatedWrite
      let loan: UInt64? = borrower.giveBack(request.id)
      if let loan { LoanWire.put(returning: loan, kind: kind, &writer) }
      if let since { writer.put(since) }
      write.write(in: since == nil ? request.attempt : write.sequence, to: &writer)
      return loan == nil ? kind : NodeKind.holderWrite
    }
  }

  @inline(never)
  private func refuse(_ request: PendingRequest, _ start: CallStart, bytes: Int) {
    let requests: RequestDispatcher = requests
    switch start {
    case .wouldBlock:
      let action: RequestRouter.Action? = requests.router.blocked(request, bytes: bytes)
      if case .answer? = action { owner.shed.count(at: .owner) }
      requests.carryOut(action)
    case .tooMany:
      owner.shed.count(at: .owner)
      requests.carryOut(requests.router.finish(request, SessionOutcome(.busy)))
    case .tooLarge: requests.carryOut(requests.router.finish(request, SessionOutcome(.tooLarge)))
    case .noLink: requests.returned(request, SessionOutcome(.notAccepting))
    case .started: preconditionFailure("a call that has started is refused")
    }
  }

  // MARK: Answers

  /// The result of a call, whose loan it takes.
  @inline(__always)
  private func read(
    _ reply: CallOutcome, _ id: SessionID, _ principal: Principal
  ) -> (SessionOutcome, SessionView?) {
    guard case .reply(let bytes) = reply,
      let (outcome, view) = unsafe SessionWire.answer(bytes) ?? borrow(bytes, id, principal)
    else { return (SessionOutcome(.uncertain), nil) }
    if !id.isLocal { owner.heard(version: outcome.version) }
    return (outcome, view)
  }

  private func borrow(
    _ bytes: UnsafeRawBufferPointer, _ id: SessionID, _ principal: Principal
  ) -> (SessionOutcome, SessionView?)? {
    guard let answer: LoanWire.Answer = unsafe LoanWire.answer(bytes) else { return nil }
    borrower.take(answer.loan, of: id, principal, answer.copy, now: machine.now())
    return (answer.outcome, answer.copy)
  }

  func tick(now: UInt64) { route(borrower.tick(at: owner, now: now)) }

  private func route(_ reads: [PendingRequest]) {
    for read in reads { requests.carryOut(requests.router.route(read, at: owner)) }
  }

  /// An owner wants these copies back.
  func recalled(_ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    var reader = unsafe ByteReader(message)
    for id in SessionWire.ids(&reader) { _ = borrower.drop(id) }
    // Without room for the answer, the owner asks again.
    _ = unsafe links.reply(to: call, .init(start: nil, count: 0))
  }
}
