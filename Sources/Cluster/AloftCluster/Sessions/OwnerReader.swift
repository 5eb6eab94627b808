import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

/// Answers queries from the committed state of this node's slots, as long as its lease runs. Reads
/// without a request also find the copies that it has borrowed.
package final class OwnerReader {
  /// Gets a read's outcome and the state, which is valid until the closure returns.
  private typealias StateReceiver = (SessionOutcome, UnsafeRawBufferPointer) -> Void

  /// As of the core's last event.
  @safe @exclusivity(unchecked) package internal(set) var acceptsUntil: UInt64 = 0
  private let owner: SessionOwner
  private let store: SessionStore
  private let borrower: Borrower
  private let machine: Machine

  /// Sessions that are looked up as of one moment.
  private static let groupSize: Int = 16

  init(_ owner: SessionOwner, _ borrower: Borrower, on machine: Machine) {
    self.owner = owner
    self.borrower = borrower
    self.machine = machine
    store = owner.store
  }

  /// Whether the lease still runs by the present clock. The loop's last reading isn't enough,
  /// because the process may have been stopped since.
  func isInTime(_ now: UInt64) -> Bool { now < acceptsUntil }

  // MARK: Reads without a request

  /// Passes this node's borrowed copy of the session, or returns false. A node without any copies
  /// doesn't read the clock.
  @inline(__always)
  func borrowed(
    _ id: SessionID, _ principal: Principal, now: @autoclosure () -> UInt64,
    _ body: (SessionOutcome, SessionView) -> Void
  ) -> Bool {
    guard borrower.count > 0 else { return false }
    return unsafe borrower.cache.read(id, by: principal, now: now()) {
      body(SessionOutcome(.done, version: $0.version), unsafe SessionView($0, $1))
    }
  }

  @inline(__always)
  private func report(_ reading: SessionReading, _ body: StateReceiver) -> Bool {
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

  /// Passes the state of each session that may be read now, with its index. `elsewhere` is called
  /// for those that need `query`.
  ///
  /// They are looked up in groups as of one moment, for which the clock is read once, and their
  /// memory is prefetched together. Later entries of the log are not applied before all of them
  /// have been passed.
  func read(
    _ ids: [SessionID], _ principal: Principal,
    _ body: (Int, SessionOutcome, UnsafeRawBufferPointer) -> Void, elsewhere: (Int) -> Void
  ) {
    unsafe withUnsafeTemporaryAllocation(of: SessionReading.self, capacity: Self.groupSize) {
      readings in
      for start in stride(from: 0, to: ids.count, by: Self.groupSize) {
        let places: Range<Int> = start..<min(start + Self.groupSize, ids.count)
        store.lookAhead(ids[places])
        let now: UInt64 = machine.now()
        let isInTime: Bool = isInTime(now)
        for place in places {
          let reading: SessionReading =
            isInTime
            ? owner.read(ids[place], by: principal, now: now)
            : .refused(SessionOutcome(.notAccepting))
          unsafe readings.initializeElement(at: place - start, to: reading)
        }
        for place in places {
          let reading: SessionReading = unsafe readings[place - start]
          if unsafe !report(reading, { unsafe body(place, $0, $1) }) {
            elsewhere(place)
          }
        }
      }
    }
  }

  /// Passes a session that this node has, unless its read has to wait or fails.
  func view(_ id: SessionID, _ principal: Principal, _ body: (SessionView) -> Void) -> Bool {
    if owner.isForeign(id) { return borrowed(id, principal, now: machine.now()) { body($1) } }
    let now: UInt64 = machine.now()
    guard isInTime(now), case .found(let ref) = owner.read(id, by: principal, now: now),
      !owner.needsOwner(ref, now: now)
    else { return false }
    store.withView(ref, body)
    return true
  }

  // MARK: Queries

  /// After `notReady` the owner may have an entry to send.
  /// - Parameter sender: the node that asks, to which attached connections belong.
  func answer(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, from sender: NodeInstance,
    _ body: PendingRequest.Answer
  ) {
    let now: UInt64 = machine.now()
    guard isInTime(now) else { return body(SessionOutcome(.notAccepting), nil) }
    if case .topic(let part, let proofs) = query {
      return answer(part, proofs, ofTopic: id, now: now, body)
    }
    // A read, which is the most frequent, makes this check with its own look-up.
    if case .read = query {
    } else if query.isUse, owner.isStoringUse(of: id, by: principal, now: now) {
      return body(SessionOutcome(.notReady), nil)
    }
    func connection(_ number: UInt64) -> SessionConnection {
      SessionConnection(node: sender.node, incarnation: sender.incarnation, number: number)
    }
    switch query {
    case .read:
      let reading: SessionReading = owner.read(id, by: principal, now: now)
      let waits: Bool = reading.ref != nil && owner.isStoringUse(of: id)
      pass(waits ? .refused(SessionOutcome(.notReady)) : reading, result: { _ in .empty }, body)
    case .peek:
      let reading: SessionReading = owner.peek(id, by: principal, now: now)
      pass(reading, result: { .remainingLifetime(ms: owner.remainingLifetimeMs($0)) }, body)
    case .describe:
      switch owner.peek(id, by: principal, now: now) {
      case .refused(let outcome): body(outcome, nil)
      case .found(let ref): pass(owner.description(of: ref), of: ref, result: .empty, body)
      }
    case .topic: preconditionFailure("a topic's query is answered as a session's")
    case .proof(let key):
      switch owner.peek(store.topicID(near: id), by: principal, now: now) {
      case .refused(let outcome): body(outcome, nil)
      case .found(let ref): pass([], of: ref, result: .proof(store.proof(of: key, ref)), body)
      }
    case .touch: body(owner.touch(id, by: principal, now: now), nil)
    case .attach(let number, let since):
      guard owner.term(of: id) >= since else { return body(SessionOutcome(.notReady), nil) }
      let reading: SessionReading = owner.attach(id, by: principal, connection(number), now: now)
      pass(reading, result: { .creation(store.creation($0)) }, body)
    case .detach(let number):
      owner.detach(id, connection(number), now: now)
      body(SessionOutcome(.done), nil)
    case .follow(let from, let version):
      if case .refused(let why) = owner.peek(id, by: principal, now: now), why.code.isOfNode {
        return body(why, nil)
      }
      pass(store.follow(id, by: principal, from: from, version: version, upTo: .oneMessage), body)
    case .events(let from, let countMax, let bytesMax):
      // A reader that is attached elsewhere to a session in this node's memory gets the last ones.
      let isFollowing: Bool = id.isLocal && sender.node != owner.identity.id
      if case .refused(let why) = owner.read(id, by: principal, now: now),
        why.code != .closed || !isFollowing
      {
        return body(why, nil)
      }
      let limit = OutboxBatch.Limit(events: Int(countMax), bytes: Int(bytesMax))
      pass(store.follow(id, by: principal, from: from, version: 0, upTo: limit), body)
    }
  }

  @inline(never)
  private func answer(
    _ part: SessionQuery.TopicPart, _ proofs: CursorProofs.Selection, ofTopic given: SessionID,
    now: UInt64, _ body: PendingRequest.Answer
  ) {
    let id: SessionID = store.topicID(near: given)
    if part != .description, owner.isStoringUse(of: id, by: .anyone, now: now) {
      return body(SessionOutcome(.notReady), nil)
    }
    let reading: SessionReading = owner.peek(id, by: .anyone, now: now)
    guard let ref: SessionRef = reading.ref else {
      return pass(reading, result: { _ in .empty }, body)
    }
    let last: UInt64 = store.nextEvent(ref) - 1
    let latest: CursorProof? = CursorProofs(last..<last + 1, of: ref, in: store)[last]
    let result: SessionResult = .topic(isAtTwin: id != given, latestProof: latest)
    switch part {
    case .state: pass(reading, result: { _ in result }, body)
    case .description: pass(store.topicDescription(ref), of: ref, result: result, body)
    case .nothing:
      var writer = ByteWriter()
      CursorProofs(proofs.numbers, of: ref, in: store).write(to: &writer)
      pass(writer.take(), of: ref, result: result, body)
    }
  }

  private func pass(
    _ bytes: [UInt8], of ref: SessionRef, result: SessionResult, _ body: PendingRequest.Answer
  ) {
    let outcome = SessionOutcome(.done, version: store.version(ref), result: result)
    unsafe bytes.withUnsafeBytes { body(outcome, unsafe SessionView(store.summary(ref), $0)) }
  }

  @inline(__always)
  private func pass(
    _ reading: SessionReading, result: (SessionRef) -> SessionResult, _ body: PendingRequest.Answer
  ) {
    switch reading {
    case .refused(let outcome): body(outcome, nil)
    case .found(let ref):
      let result: SessionResult = result(ref)
      store.withView(ref) { body(SessionOutcome(.done, version: $0.version, result: result), $0) }
    }
  }

  private func pass(_ reading: OutboxReading, _ body: PendingRequest.Answer) {
    switch reading {
    case .refused(let outcome): body(outcome, nil)
    case .found(let batch): SessionWire.answer(batch, body)
    }
  }
}
