internal import AloftMembership

/// The effect of an operation, for the session's owner.
enum OperationEffect: UInt8 {
  case none, created, changed, published, trimmed, closed, expired, removed
  /// An empty topic was removed while it was open.
  case evicted
}

/// The result of an operation.
package struct Evaluation {
  var outcome: SessionOutcome
  var effect = OperationEffect.none
  /// The session's record; 0 when it has none.
  var number: UInt32 = 0

  init(_ outcome: SessionOutcome, _ effect: OperationEffect = .none, _ number: UInt32 = 0) {
    (self.outcome, self.effect, self.number) = (outcome, effect, number)
  }
}

/// The operations. Their results depend only on the session that they concern, so that all nodes
/// get the same, and they change it completely or not at all.
extension SessionStore {
  /// - Parameter version: the session's new version, if the operation changes its state.
  @inline(__always)
  func perform(_ view: OperationView, version: UInt64) -> Evaluation {
    let number = number(of: view.head.id)
    if view.head.sequence.isSet { return performInSequence(view, on: number, version: version) }
    return perform(view, found: number, version: version)
  }

  /// - Parameter number: the session's record; 0 when it has none.
  @inline(__always)
  func perform(_ view: OperationView, found number: UInt32, version: UInt64) -> Evaluation {
    if number == 0 {
      guard view.head.kind == .create else { return Evaluation(SessionOutcome(.unknown)) }
      return create(view, over: 0, version)
    }
    return perform(view, on: number, version: version)
  }

  @inline(never)
  private func perform(_ view: OperationView, on number: UInt32, version: UInt64) -> Evaluation {
    let head = view.head
    if let refusal = unsafe refusal(head, view.body, on: number) {
      return Evaluation(refusal, .none, number)
    }
    if records[number].isDormant, head.kind != .upkeep { removeIdleMark(number) }
    let was = SessionOutcome(.done, version: records[number].version)
    switch head.kind {
    case .create: return create(view, over: number, version)
    case .put: return put(view, number, keeping: 0, version)
    case .append:
      return put(view, number, keeping: Int(records[number].stateLength), version)
    case .putWithKeys, .appendWithKeys: return writeWithKeys(view, number, version)
    case .patch: return patch(view, number, version)
    case .setPhase:
      guard unsafe view.body.count == 1, let next = unsafe SessionPhase(rawValue: view.body[0])
      else {
        return Evaluation(SessionOutcome(.malformed, version: was.version), .none, number)
      }
      guard records[number].phase.mayBecome(next) else {
        return Evaluation(SessionOutcome(.badTransition, version: was.version), .none, number)
      }
      capture(number)
      if next == .closed { return close(number, view, version, .closed) }
      records[number].phase = next
      return changed(number, view, version)
    case .publish: return publish(view, number, version)
    case .publishAll, .writeTopic: return publishAll(view, number, version)
    case .configureTopic: return configureTopic(view, number)
    case .upkeep: return performUpkeep(view, number)
    case .acknowledge: return acknowledge(view, number, version)
    case .close:
      capture(number)
      return close(number, view, version, .closed)
    case .markIdle: return markIdle(view, number)
    case .setIdleTimeout, .setLifetime: return setTimeout(view, number, version)
    case .releaseOutcomes: return unchanged(number, .done)
    case .expire:
      // The end of a lifetime names it, because a write in flight may have set another one.
      if let deadline: UInt64 = view.time, deadline != records[number].deadline {
        return unchanged(number, .conflict)
      }
      capture(number)
      return close(number, view, version, .expired)
    case .remove:
      let effect: OperationEffect = records[number].phase == .closed ? .removed : .evicted
      capture(number)
      unlink(number)
      return Evaluation(was, effect, 0)
    }
  }

  /// The reason why the operation isn't possible, or its answer if it was done before.
  @inline(__always)
  func refusal(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, on number: UInt32
  ) -> SessionOutcome? {
    let version = records[number].version
    let isClosed = records[number].phase == .closed
    if let principal = head.kind == .create ? head.principal ?? .anyone : head.principal,
      principal != self.principal(of: number)
    {
      // A session that is over doesn't keep its name from others.
      return isClosed && head.kind == .create ? nil : SessionOutcome(.forbidden)
    }
    if head.key != 0, let answer = unsafe formerAnswer(head, body, on: number) { return answer }
    switch head.kind {
    case .create: return isClosed ? nil : SessionOutcome(.exists, version: version)
    case .remove:
      guard isClosed || isEmptyTopic(number) else {
        return SessionOutcome(.conflict, version: version)
      }
    case .upkeep: break
    default: if isClosed { return SessionOutcome(.closed, version: version) }
    }
    if let expected = head.expected, expected != version, !has(.versionUnchecked) {
      return SessionOutcome(.conflict, version: version)
    }
    return nil
  }

  /// The session has changed: stores its version, and the answer under the key.
  @inline(__always)
  func changed(
    _ number: UInt32, _ view: OperationView, _ version: UInt64,
    _ effect: OperationEffect = .changed
  ) -> Evaluation {
    records[number].version = version
    if view.head.key != 0 { remember(view, number, version: version, 0) }
    return Evaluation(SessionOutcome(.done, version: version), effect, number)
  }

  // MARK: The requests

  @inline(__always)
  private func create(
    _ view: OperationView, over tombstone: UInt32, _ version: UInt64
  ) -> Evaluation {
    guard let body = unsafe try? CreateBody(view.body),
      (body.options.durability == .local) == view.head.id.isLocal
    else { return Evaluation(SessionOutcome(.malformed)) }
    guard unsafe body.state.count <= Int(body.options.stateMax) else {
      return Evaluation(SessionOutcome(because: .tooLarge(limit: UInt64(body.options.stateMax))))
    }
    if unsafe !body.name.isEmpty, wouldDoubleTopic(view, body) {
      return Evaluation(SessionOutcome(.exists))
    }
    var number = tombstone
    if tombstone != 0 {
      capture(tombstone)
      bury(tombstone, for: view)
      leavePrincipal(tombstone)
      tombstones -= 1
      cancelTimer(number)
      records[number].flags = SessionRecord.linked
    } else {
      number = records.take(&slabs.pages)
      let id = view.head.id
      (records[number].high, records[number].low) = (id.high, id.low)
      records[number].place = id.place
      records[number].mark = snapshot.generation
      copy?.passOver(number)
      link(number, id)
    }
    if unsafe tombstone != 0 || !body.name.isEmpty { lineage[number] = version }
    records[number].phase = body.options.phase
    records[number].durability = body.options.durability
    records[number].idleMs = body.options.idleTimeoutMs
    records[number].deadline = body.deadline
    if body.options.hasFirmLifetime { records[number].flags |= SessionRecord.firm }
    markTimeless(number)
    records[number].stateMax = body.options.stateMax
    records[number].outboxBytesMax = body.options.outboxBytesMax
    records[number].outboxEventsMax = body.options.outboxEventsMax
    records[number].keysMax = body.options.keysMax
    records[number].hasStrictKeys = body.options.isStrict
    if view.timeMs != 0 { times[number] = SessionTimes(createdAtMs: view.timeMs) }
    keepKeys(number, Int(body.options.keysMax))
    joinPrincipal(number, view.head.principal ?? .anyone)
    unsafe setBlock(number, name: body.name, state: body.state)
    countOpen(number, 1)
    if body.options.stateMax == 0 { beginTopic(number, ageSeconds: body.topicAgeSeconds) }
    return changed(number, view, version, .created)
  }

  /// Removes the rest of a closed session, for a new one with its name. Requests of its principal
  /// may still be repeated, and clients may wait for the next event: so the second form keeps the
  /// keys and continues the numbers.
  private func bury(_ number: UInt32, for view: OperationView) {
    if records[number].eventCount > 0 {
      let last = SessionLineage.Predecessor(
        principal: principal(of: number),
        versions: min(lineage[number], records[number].version)...records[number].version,
        events: events(SessionRef(number: number)))
      lineage.add(last, of: view.head.id)
    }
    freeBlock(number)
    freeOutbox(number)
    let isHeirs = principal(of: number) == view.head.principal ?? .anyone
    // A topic's keys stand for cursors, which end with it.
    if !isHeirs || histories.isTopic(number) { callerKeys.remove(number) }
    freeHistory(number)
    if view.form == EntryForm.first || !isHeirs { freeKeys(number) }
    if view.form == EntryForm.first { records[number].firstEvent = 1 }
  }

  private func put(
    _ view: OperationView, _ number: UInt32, keeping kept: Int, _ version: UInt64
  ) -> Evaluation {
    guard unsafe writeState(number, keeping: kept, view.body) else { return tooLarge(number) }
    return changed(number, view, version)
  }

  /// Returns false, and changes nothing, if the state would be too large.
  @inline(__always)
  func writeState(_ number: UInt32, keeping kept: Int, _ bytes: UnsafeRawBufferPointer) -> Bool {
    guard kept + bytes.count <= Int(records[number].stateMax) else { return false }
    capture(number)
    unsafe setState(number, keeping: kept, bytes)
    return true
  }

  func tooLarge(_ number: UInt32) -> Evaluation {
    Evaluation(
      SessionOutcome(
        because: .tooLarge(limit: UInt64(records[number].stateMax)),
        version: records[number].version),
      .none, number)
  }

  private func patch(_ view: OperationView, _ number: UInt32, _ version: UInt64) -> Evaluation {
    let was = records[number].version
    guard let fields = try? unsafe FieldList.pieces(view.body),
      fields.count <= FieldList.fieldsMax
    else { return Evaluation(SessionOutcome(.malformed, version: was), .none, number) }
    guard let patch = unsafe FieldPatch(fields, on: stateBytes(number)) else {
      return Evaluation(SessionOutcome(.notFields, version: was), .none, number)
    }
    guard patch.byteCount <= Int(records[number].stateMax) else { return tooLarge(number) }
    capture(number)
    setState(number, by: patch)
    return changed(number, view, version)
  }

  private func publish(
    _ view: OperationView, _ number: UInt32, _ own: UInt64
  ) -> Evaluation {
    let version = records[number].version
    let isFirstForm = view.form == EntryForm.first
    func full(_ limit: Int) -> Evaluation {
      Evaluation(
        SessionOutcome(because: .outboxFull(limit: UInt64(limit)), version: version), .none, number)
    }
    let (countMax, bytesMax) = (
      Int(records[number].outboxEventsMax), Int(records[number].outboxBytesMax)
    )
    if Int(records[number].eventCount) >= countMax { return full(countMax) }
    // The first form also counts the length of each event.
    let lengths = isFirstForm ? -4 : 4 * Int(records[number].eventCount)
    if unsafe outboxBytes(number) - lengths + view.body.count > bytesMax { return full(bytesMax) }
    capture(number)
    let event = records[number].nextEvent
    unsafe addEvent(number, view.body)
    watched.add(view.head.id)
    if view.head.key != 0 {
      remember(view, number, version: isFirstForm ? version : own, event)
    }
    recount(number)
    let outcome = SessionOutcome(.done, version: version, result: .event(event))
    return Evaluation(outcome, .published, number)
  }

  private func acknowledge(
    _ view: OperationView, _ number: UInt32, _ own: UInt64
  ) -> Evaluation {
    let version = records[number].version
    guard unsafe view.body.count == 8 else {
      return Evaluation(SessionOutcome(.malformed, version: version), .none, number)
    }
    let last = unsafe UInt64(littleEndian: view.body.loadUnaligned(as: UInt64.self))
    guard last < records[number].nextEvent else {
      let outcome = SessionOutcome(
        because: .badNumber(lastEvent: records[number].nextEvent - 1), version: version)
      return Evaluation(outcome, .none, number)
    }
    capture(number)
    trim(number, through: has(.outboxTrimmedTooFar) ? last + 1 : last)
    recount(number)
    let first = records[number].firstEvent
    if view.head.key != 0 {
      let isFirstForm = view.form == EntryForm.first
      remember(number, view.head.key, version: isFirstForm ? version : own, first)
    }
    let outcome = SessionOutcome(.done, version: version, result: .firstEvent(first))
    return Evaluation(outcome, .trimmed, number)
  }

  /// Deletes the state. The name and the keys remain until the tombstone is removed; so do the
  /// events, for attached readers that don't have them yet. A session that expires has no such
  /// readers, unless its lifetime is firm.
  private func close(
    _ number: UInt32, _ view: OperationView, _ version: UInt64, _ effect: OperationEffect
  ) -> Evaluation {
    let head = view.head
    records[number].phase = .closed
    if effect == .expired { records[number].flags |= SessionRecord.expired }
    addTombstone(number)
    countOpen(number, -1)
    unsafe setState(number, keeping: 0, UnsafeRawBufferPointer(start: nil, count: 0))
    if view.form == EntryForm.first || effect == .expired && !records[number].isFirm {
      freeOutbox(number)
    }
    recount(number)
    records[number].flags &= ~SessionRecord.firm
    watched.add(head.id)
    return changed(number, view, version, effect)
  }
}
