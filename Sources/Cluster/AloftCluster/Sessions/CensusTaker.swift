import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
package import AloftSession

/// Counts of the cluster's sessions, and a page of one principal's.
package struct SessionCensus: Sendable {
  /// Of all principals.
  package var open: Int = 0
  /// With those that were closed a moment ago.
  package var ofPrincipal: Int = 0
  package var page: [SessionID] = []

  package init() {}
}

/// Lists come from all owners. Counts come from this node's copy, or with a store from all owners.
package struct CensusTaker {
  private struct Question {
    let principal: Principal
    let after: SessionID?
    let max: Int
  }

  /// Of IDs in one answer.
  private static var pageMax: Int { 4_096 }
  private static var censusPauseMs: UInt64 { 20 }

  private let owner: SessionOwner
  private let reader: OwnerReader
  private let requests: RequestDispatcher
  private let backend: any SessionBackend
  private let links: LinkTable
  private let membership: MembershipView
  private let scheduler: SessionScheduler

  init(
    _ owner: SessionOwner, _ reader: OwnerReader, _ requests: RequestDispatcher,
    _ backend: any SessionBackend, _ links: LinkTable, _ membership: MembershipView,
    _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.reader = reader
    self.requests = requests
    self.backend = backend
    self.links = links
    self.membership = membership
    self.scheduler = scheduler
  }

  /// Asks again while slots move. The answer is nil unless it is complete by the deadline.
  package func census(
    of principal: Principal, after: SessionID?, max: Int, deadline: UInt64,
    _ answer: @escaping (SessionCensus?) -> Void
  ) {
    var all: SessionCensus?
    func ask(after last: SessionID?, left: Int) {
      let question = Question(principal: principal, after: last, max: min(left, Self.pageMax))
      askOwners(question, deadline: deadline) { found in
        guard let found else { return answer(nil) }
        if all == nil { all = found } else { all?.page += found.page }
        guard left > Self.pageMax, found.page.count == Self.pageMax else { return answer(all) }
        all?.page.reserveCapacity(min(max, found.ofPrincipal))
        // Each page has a turn of its own.
        let goOn: () -> Void = { ask(after: found.page.last, left: left - Self.pageMax) }
        let timer: TimerID? = scheduler.loop.timers.start(afterMilliseconds: 1, goOn)
        if timer == nil { goOn() }
      }
    }
    ask(after: after, left: Swift.max(0, max))
  }

  /// A page of the principal's sessions in which none is missing, or a failure.
  func list(
    _ principal: Principal, after: SessionID?, max: Int, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, [SessionID]) -> Void
  ) {
    askOwners(Question(principal: principal, after: after, max: max), deadline: deadline) {
      answer(SessionOutcome($0 == nil ? .notAccepting : .done), $0?.page ?? [])
    }
  }

  private func ownCensus(_ question: Question) -> SessionCensus {
    var census: SessionCensus = SessionCensus()
    census.open = owner.store.openCount
    census.ofPrincipal = owner.store.count(principal: question.principal)
    guard question.max > 0 else { return census }
    census.page = owner.store.sortedList(
      principal: question.principal, after: question.after, max: question.max
    ) { [owner] place in
      SessionID(high: 0, low: 0, place: place).flatMap(owner.server) == owner.identity.id
    }
    return census
  }

  private func askOwners(
    _ question: Question, deadline: UInt64, _ answer: @escaping (SessionCensus?) -> Void
  ) {
    if scheduler.hasStopped { return answer(nil) }
    let state: ClusterState = membership.state
    let isCopyEnough: Bool = question.max == 0 && requests.hasAllSessions
    let others: [NodeID] = state.members.map(\.id).filter {
      !isCopyEnough && $0 != owner.identity.id
        && (state.slots.owns($0) || state[$0]?.isAlive == true)
    }
    var sum: SessionCensus = SessionCensus()
    var missing: Int = others.count + 1
    var isComplete: Bool = isCopyEnough || !state.slots.owns(NodeID(rawValue: 0))
    func add(_ part: SessionCensus?) {
      (missing, isComplete) = (missing - 1, isComplete && part != nil)
      sum.open += part?.open ?? 0
      sum.ofPrincipal += part?.ofPrincipal ?? 0
      sum.page += part?.page ?? []
      guard missing == 0 else { return }
      sum.page = Array(sum.page.sorted { $0.precedes($1) }.prefix(question.max))
      if isComplete { return answer(sum) }
      if scheduler.hasStopped || scheduler.now() >= deadline { return answer(nil) }
      let timer: TimerID? = scheduler.loop.timers.start(afterMilliseconds: Self.censusPauseMs) {
        askOwners(question, deadline: deadline, answer)
      }
      if timer == nil { answer(nil) }
    }
    add(isSettled(in: owner.epoch.rawValue, isList: question.max > 0) ? ownCensus(question) : nil)
    for id in others { ask(id, question, add) }
  }

  /// Whether this node's memory has exactly its slots of that epoch.
  private func isSettled(in epoch: UInt64, isList: Bool) -> Bool {
    // Without a lease, others may have taken them over.
    guard owner.isServing, reader.isInTime(scheduler.now()) else { return false }
    // Until then the store's counts lack `local` sessions.
    if !isList, owner.store.isInheriting { return false }
    return owner.epoch.rawValue == epoch && membership.isMember && backend.isSettled
  }

  private func ask(_ id: NodeID, _ question: Question, _ done: @escaping (SessionCensus?) -> Void) {
    let request: [UInt8] = ByteWriter.array(capacity: 44) { writer in
      writer.put(owner.epoch.rawValue)
      writer.put(question.principal.high)
      writer.put(question.principal.low)
      writer.put(UInt16(question.max))
      writer.put(raw: SessionWire.ids(question.after.map { [$0] } ?? []))
    }
    let start = unsafe request.withUnsafeBytes { bytes in
      unsafe links.call(
        to: id, stream: NodeStream.sessions, kind: NodeKind.census, bytes, timeout: 1_000
      ) { outcome in
        guard case .reply(let bytes) = outcome else { return done(nil) }
        var reader: ByteReader = unsafe ByteReader(bytes)
        guard let open = try? reader.word(), let own = try? reader.word() else { return done(nil) }
        var census: SessionCensus = SessionCensus()
        (census.open, census.ofPrincipal) = (Int(open), Int(own))
        census.page = SessionWire.ids(&reader)
        done(census)
      }
    }
    if case .started = start { return }
    done(nil)
  }

  /// The answer is empty if this node can't give one now.
  func called(_ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    var reader: ByteReader = unsafe ByteReader(message)
    var writer: ByteWriter = ByteWriter()
    if let epoch: UInt64 = try? reader.long(),
      let principal = try? Principal(high: reader.long(), low: reader.long()),
      let max: UInt16 = try? reader.short(), isSettled(in: epoch, isList: max > 0)
    {
      let census: SessionCensus = ownCensus(
        Question(principal: principal, after: SessionWire.ids(&reader).first, max: Int(max)))
      writer.put(UInt32(clamping: census.open))
      writer.put(UInt32(clamping: census.ofPrincipal))
      writer.put(raw: SessionWire.ids(census.page))
    }
    _ = unsafe writer.withBytes { unsafe links.reply(to: call, $0) }
  }
}
