internal import AloftMembership

extension SessionOwner {
  /// Accepts a write. Returns its outcome if that is known at once; otherwise nil, and `nextAnswer`
  /// returns it with this token. After `lent` the caller recalls the loan, and submits it again.
  package func submit(
    _ request: SessionRequest, token: UInt64, now: UInt64
  ) -> SessionOutcome? {
    submit(request, in: request.sequence, token: token, now: now)
  }

  /// The same with another sequence than the request's own, which spares the caller a copy.
  package func submit(
    _ request: SessionRequest, in sequence: WriteSequence, token: UInt64,
    deadline: UInt64 = .max, now: UInt64
  ) -> SessionOutcome? {
    scratch.removeAll()
    request.operation.writeBody(&scratch)
    var head = request.head
    head.sequence = sequence
    head.principal = request.principal
    return unsafe scratch.withBytes {
      unsafe submit(head, $0, token: token, deadline: deadline, now: now)
    }
  }

  /// Accepts a write in the form in which nodes forward it: ``SessionRequest/bytes``.
  /// - Parameter since: for a write that may have been done before, the last applied entry where it
  ///   was first requested, at that time. If its key may be forgotten by now, the answer is
  ///   `uncertain` and `unresolvable`: doing it again could mean doing it twice.
  package func submit(
    bytes: UnsafeRawBufferPointer, repeatedSince since: UInt64? = nil, token: UInt64,
    deadline: UInt64 = .max, now: UInt64
  ) -> SessionOutcome? {
    var reader = unsafe ByteReader(bytes)
    guard let view = try? OperationView(&reader), reader.remaining == 0, view.head.kind.isUsers
    else { return SessionOutcome(.malformed) }
    var head = view.head
    head.principal = head.principal ?? .anyone
    if let since {
      self.now = now
      let isServed = head.id.slot.map { standing($0) == nil } ?? true
      if isServed, head.kind.isPublication {
        head.id = store.topicID(near: head.id)
        if let known = unsafe repeatedPublication(head, view.body, since: since) { return known }
      } else if isServed, unsafe mayHaveForgotten(head, view.body, since: since) {
        return SessionOutcome(because: .unresolvable)
      }
    }
    return unsafe submit(head, view.body, token: token, deadline: deadline, now: now)
  }

  /// Whether its key may be forgotten when its turn comes, because of the other operations that
  /// were done since, or are in flight.
  private func mayHaveForgotten(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, since: UInt64
  ) -> Bool {
    let number = store.number(of: head.id)
    guard number != 0, head.key != 0, unsafe store.formerAnswer(head, body, on: number) == nil
    else {
      return false
    }
    if head.hasCallersKey { return store.callerKeys[number]?.hasDropped(after: since) ?? false }
    if head.kind == .create, store.writers.forgotten[number] > since { return true }
    let newer = store.keysNewer(number, than: since << 16 | 0xFFFF)
    return newer + Int(records[number].inFlight) >= Int(records[number].keysMax)
  }

  /// `head.principal` is the principal to which the session must belong.
  @inline(__always)
  private func submit(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, token: UInt64, deadline: UInt64,
    now: UInt64
  ) -> SessionOutcome? {
    self.now = now
    if let slot = head.id.slot {
      if let refusal = standing(slot) { return refusal }
    } else if head.id.localNode != identity.id {
      return SessionOutcome(because: .moved(to: head.id.localNode ?? NodeID(rawValue: 0)))
    }
    // Before any check, whose result may depend on the writes that wait already.
    if lender.isOut(head.id, at: self) { return SessionOutcome(because: .lent) }
    var number = store.number(of: head.id)
    if number == 0, head.kind != .create, let twin: OperationHead = twinHead(head) {
      return unsafe submitToTwin(twin, body, token: token, deadline: deadline)
    }
    if let outcome = unsafe check(head, body, number) {
      if outcome.isDone { touched(number) }
      if outcome.code == .exists, let first = unsafe reorderedRepetition(head, body, number) {
        return first
      }
      guard outcome.code.isAbsent, unsafe head.isBarrier(body) else {
        return store.visible(outcome, of: head.id)
      }
      // Only the lease says that there is no session, so the log has to confirm it. That is no
      // use of a closed session's record.
      number = 0
    }
    if head.id.isLocal { return unsafe performLocal(head, body, number) }
    guard pendingBytes + body.count <= limits.queuedBytesMax else {
      return shed.refuse(at: .storage, waiting: pendingOperations)
    }
    unsafe add(head, body, number, token: token, deadline: deadline, isAwaited: true)
    return nil
  }

  /// The same operation for the topic that has the twin of its ID; nil if that isn't meant.
  @inline(never)
  private func twinHead(_ head: OperationHead) -> OperationHead? {
    guard head.principal == .anyone else { return nil }
    var twin: OperationHead = head
    switch head.kind {
    case .writeTopic, .configureTopic: twin.id = store.topicID(near: head.id)
    // A program may delete a topic by closing the session with its name.
    case .close where store.histories.isTopic(store.number(of: head.id.twin)):
      twin.id = head.id.twin
    default: return nil
    }
    return twin.id == head.id ? nil : twin
  }

  @inline(never)
  private func submitToTwin(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, token: UInt64, deadline: UInt64
  ) -> SessionOutcome? {
    unsafe submit(head, body, token: token, deadline: deadline, now: now)
  }

  /// The outcome as far as it is known at once: if nothing of the session is in flight, everything
  /// that follows from its state; and what limits require.
  @inline(__always)
  private func check(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32
  ) -> SessionOutcome? {
    if number != 0 {
      if head.sequence.isSet, let former = store.formerOutcome(head.sequence, on: number) {
        return repeated(former, of: number)
      }
      if records[number].isFirm, endIfOverdue(number) { return SessionOutcome(.notReady) }
      if records[number].inFlight == 0 {
        if let refusal = unsafe store.refusal(head, body, on: number) {
          return repeated(refusal, of: number)
        }
        if !store.isNext(head.sequence, on: number) { return SessionOutcome(.behind) }
      } else if let answer = unsafe answered(head, body, number) {
        return repeated(answer, of: number)
      }
      guard records[number].inFlight < .max else {
        return shed.refuse(at: .session, waiting: Int(UInt16.max))
      }
      if head.kind != .create {
        if records[number].durability == .replicated, voters < 2 { return weaker }
        if head.kind.adds, body.count > Int(records[number].stateMax),
          body.count > Int(records[number].outboxBytesMax), !head.kind.isPublication
        {
          return SessionOutcome(because: .tooLarge(limit: UInt64(records[number].stateMax)))
        }
      }
    } else if head.kind != .create {
      // Only a session whose creation is in flight can still appear.
      guard let slot = head.id.slot, slotInFlight[Int(slot.rawValue)] > 0 else {
        return SessionOutcome(.unknown)
      }
    }
    if head.kind == .create {
      if let refusal = unsafe checkCreate(head, body, number) { return refusal }
    }
    guard head.kind.adds else { return nil }
    if isHandlerBehind { return shed.refuse(at: .loop, waiting: pendingOperations) }
    if isDiskLow, !head.id.isLocal {
      refusedForDisk &+= 1
      return SessionOutcome(because: .diskLow)
    }
    if body.count > bodyMax { return SessionOutcome(because: .tooLarge(limit: UInt64(bodyMax))) }
    if head.hasCallersKey || head.kind.bringsKeys, unsafe !hasRoomForKey(head, body, number) {
      refusedForMemory &+= 1
      return SessionOutcome(because: .keysFull)
    }
    if head.kind == .writeTopic, unsafe !store.hasRoomForStates(in: body, number) {
      refusedForMemory &+= 1
      return SessionOutcome(because: .statesFull)
    }
    let bytes: Int = growth(head, body.count, number)
    return unsafe checkMemory(head, body, number, growth: bytes) ?? checkRoom(head, bytes)
  }

  /// Checks the limit for all sessions. Only the owner does, before it proposes: what is in the log
  /// is applied by every node, whatever its limit. So other owners may exceed the limit by what
  /// they have in flight.
  @inline(__always)
  private func checkMemory(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32, growth: Int
  ) -> SessionOutcome? {
    let inFlight: Int = pendingBytes &+ pendingCreates &* SessionStore.overheadBytes
    guard growth > 0, store.countedBytes &+ inFlight &+ growth > limits.memoryBytesMax else {
      return nil
    }
    return unsafe checkBeyondLimit(head, body, number, growth: growth, inFlight: inFlight)
  }

  @inline(never)
  private func checkBeyondLimit(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32, growth: Int,
    inFlight: Int
  ) -> SessionOutcome? {
    var need: HistoryBudget.Need = .session
    if head.kind.isPublication, number == 0 || store.histories.isTopic(number) { need = .events }
    if head.kind == .writeTopic, unsafe store.stateGrowth(by: body, number) > 0 { need = .topic }
    if head.kind == .create, (try? unsafe CreateBody(body))?.topicAgeSeconds != nil {
      need = .topic
    }
    if store.histories.topicCount > 0 { upkeep.noteShortage() }
    let verdict: HistoryBudget.Verdict = HistoryBudget(store).admit(
      need, growth: growth, inFlight: inFlight)
    if verdict == .accept { return nil }
    if verdict == .wait, !upkeep.isStalled { return SessionOutcome(.notReady) }
    return refuseForMemory()
  }

  private func refuseForMemory() -> SessionOutcome {
    refusedForMemory &+= 1
    return SessionOutcome(because: .memoryFull(limit: UInt64(limits.memoryBytesMax)))
  }

  /// A repetition needs no room.
  @inline(never)
  private func hasRoomForKey(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32
  ) -> Bool {
    if number == 0 || store.hasRoomForKey(number) { return true }
    guard head.kind == .writeTopic else { return false }
    guard let all = unsafe PublicationView.all(in: body, of: head.kind) else { return true }
    return all.allSatisfy { $0.fingerprint == 0 } || store.earlierOutcome(of: all, number) != nil
  }

  /// The answer of the time when it was done before. Operations in flight can't change it, but
  /// might cause the key to be forgotten before the log is applied.
  private func answered(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32
  ) -> SessionOutcome? {
    guard head.key != 0, store.principal(of: number) == head.principal ?? .anyone else {
      return nil
    }
    return unsafe store.formerAnswer(head, body, on: number)
  }

  /// The longest body that fits into an entry with the longest head.
  private var bodyMax: Int {
    limits.logEntryBytesMax - SessionEntryHeader.byteCount - OperationLayout.headMax
  }

  /// The number of bytes by which its principal's total may grow: a new state replaces the old one.
  @inline(__always)
  private func growth(_ head: OperationHead, _ bytes: Int, _ number: UInt32) -> Int {
    guard head.kind == .put || head.kind == .putWithKeys, number != 0 else { return bytes }
    return max(0, bytes - Int(records[number].stateLength))
  }

  private var records: Slab<SessionRecord> {
    @inline(__always) _read { yield store.records }
  }

  private var weaker: SessionOutcome { SessionOutcome(because: .weaker(voters: UInt64(voters))) }

  @inline(__always)
  private func checkCreate(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32
  ) -> SessionOutcome? {
    guard let create = try? unsafe CreateBody(body),
      (create.options.durability == .local) == head.id.isLocal
    else { return SessionOutcome(.malformed) }
    let options = create.options
    if options.stateMax > limits.stateMax {
      return SessionOutcome(because: .tooLarge(limit: UInt64(limits.stateMax)))
    }
    if options.outboxBytesMax > limits.outboxBytesMax {
      return SessionOutcome(because: .tooLarge(limit: UInt64(limits.outboxBytesMax)))
    }
    if options.keysMax > limits.keysMax {
      return SessionOutcome(because: .tooLarge(limit: UInt64(limits.keysMax)))
    }
    if unsafe create.state.count > Int(options.stateMax) {
      return SessionOutcome(because: .tooLarge(limit: UInt64(options.stateMax)))
    }
    if options.durability == .replicated, voters < 2 { return weaker }
    let sessionsMax: Int = limits.sessionsMax
    if store.countedSessions + pendingCreates >= sessionsMax {
      return SessionOutcome(because: .storeFull(limit: UInt64(sessionsMax)))
    }
    return store.isOverrun ? refuseForMemory() : nil
  }

  /// Checks a principal's limits: counts what it has and what this node has in flight for it. Other
  /// owners may exceed the limit by what they have in flight.
  @inline(__always)
  private func checkRoom(_ head: OperationHead, _ bytes: Int) -> SessionOutcome? {
    guard let principal = head.principal, principal != .anyone else { return nil }
    var taken = room.taken(by: principal)
    if let others: PrincipalUsage = store.usage?.elsewhere(principal) {
      taken.sessions += others.sessions
      taken.bytes += others.bytes
    }
    if head.kind == .create,
      store.count(principal: principal) + taken.sessions >= limits.sessionsPerPrincipalMax
    {
      return SessionOutcome(because: .principalFull(limit: UInt64(limits.sessionsPerPrincipalMax)))
    }
    if bytes > 0,
      store.bytes(principal: principal) + taken.bytes + bytes > limits.bytesPerPrincipalMax
    {
      return SessionOutcome(because: .principalFull(limit: UInt64(limits.bytesPerPrincipalMax)))
    }
    return nil
  }

  /// Whether the entry that is being built lacks the room for these.
  @inline(__always)
  func isEntryFull(operations: Int, bytes: Int) -> Bool {
    building.count + bytes > window.entryBytes
      || buildingOperations.count + operations > limits.entryOperationsMax
  }

  /// Adds an operation to the entry that is being built.
  @inline(__always)
  func add(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32, token: UInt64,
    deadline: UInt64 = .max, isAwaited: Bool
  ) {
    if isEntryFull(operations: 1, bytes: body.count) { closeEntry() }
    if building.count == 0 { beginEntry() }
    var stored = head
    if head.kind == .create {
      if head.principal == .anyone { stored.principal = nil }
    } else if number != 0, records[number].inFlight == 0 {
      // It was checked, and no operation in flight could change it.
      stored.principal = nil
    }
    let start = building.count
    unsafe write(stored, body, to: &building)
    let bytes = building.count - start
    var operation = PendingOperation(
      token: token, deadline: deadline, number: number, room: 0,
      bytes: UInt32(truncatingIfNeeded: bytes),
      isCreate: head.kind == .create && isAwaited, isAwaited: isAwaited,
      retiresName: !isAwaited && head.principal != nil, isUpkeep: head.kind == .upkeep)
    if head.kind.adds, let principal = head.principal, principal != .anyone {
      operation.growth = UInt32(truncatingIfNeeded: growth(head, body.count, number))
      operation.room = room.take(
        principal, sessions: operation.isCreate ? 1 : 0, bytes: Int(operation.growth))
    }
    buildingOperations.append(operation)
    if isAwaited { (awaitedBytes, lastBytes) = (awaitedBytes &+ bytes, bytes) }
    buildingDeadline = min(buildingDeadline, deadline)
    pendingBytes &+= bytes
    pendingOperations &+= 1
    if operation.isCreate { pendingCreates &+= 1 }
    slotInFlight[Int(head.id.place)] &+= 1
    if number != 0 {
      store.records[number].inFlight &+= 1
      if !operation.isUpkeep { touched(number) }
    }
  }

  /// The body as it is stored in an entry: the remaining lifetime becomes the time of the end.
  @inline(__always)
  private func write(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, to writer: inout ByteWriter
  ) {
    let start = writer.begin(head)
    let bodyAt = writer.count
    unsafe writer.put(raw: body)
    writer.finish(start)
    guard head.kind == .create || head.kind == .setLifetime,
      let at: Int = unsafe head.kind == .create ? CreateBody.deadlineOffset(body) : 0,
      at + 8 <= body.count
    else { return }
    let lifetime = unsafe body.loadUnaligned(fromByteOffset: at, as: UInt64.self)
    if lifetime == 0 { return }
    let (end, isOver) = clusterNowMs.addingReportingOverflow(
      UInt64(littleEndian: lifetime))
    writer.set(isOver ? UInt64.max : end, at: bodyAt + at)
  }

  /// A session in this node's memory: done at once.
  private func performLocal(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32
  ) -> SessionOutcome {
    store.localVersion += 1
    // In the form of an entry, for the deadline.
    var writer = ByteWriter(capacity: 64 + body.count)
    unsafe write(head, body, to: &writer)
    let evaluation = unsafe writer.withBytes { bytes in
      var reader = unsafe ByteReader(bytes)
      guard let view = try? OperationView(&reader, timeMs: clusterNowMs) else {
        return Evaluation(SessionOutcome(.malformed))
      }
      return store.perform(view, version: store.localVersion)
    }
    stateChanged(evaluation, head.id)
    return evaluation.outcome
  }
}

extension SessionOperationKind {
  /// Whether it can be requested, and isn't the owner's own.
  var isUsers: Bool { self != .expire && self != .remove && self != .markIdle && self != .upkeep }

  /// Whether its body is a series of publications.
  var isPublication: Bool { self == .publishAll || self == .writeTopic }

  /// Whether its body has callers' keys.
  @inline(__always)
  var bringsKeys: Bool { self == .writeTopic || self == .putWithKeys || self == .appendWithKeys }

  /// Whether it may need more room.
  @inline(__always)
  var adds: Bool {
    switch self {
    case .create, .put, .append, .patch, .publish, .publishAll, .writeTopic: true
    case .putWithKeys, .appendWithKeys: true
    case .setPhase, .acknowledge, .close, .expire, .remove: false
    case .markIdle, .setIdleTimeout, .setLifetime, .releaseOutcomes: false
    case .configureTopic, .upkeep: false
    }
  }
}
