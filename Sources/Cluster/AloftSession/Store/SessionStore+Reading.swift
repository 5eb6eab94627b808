internal import AloftMembership

/// A session's properties, without its state and its events.
package struct SessionInfo: Hashable, Sendable {
  package var id: SessionID
  package var principal: Principal
  package var version: UInt64
  package var phase: SessionPhase
  package var durability: SessionDurability
  /// The name with which it was created.
  package var name: [UInt8]
  package var stateLength: Int
  /// The oldest unacknowledged event, and the number of the next one.
  package var firstEvent: UInt64
  package var nextEvent: UInt64
  package var idleTimeoutMs: UInt32
  /// In milliseconds since 1970; 0 for none.
  package var deadlineMs: UInt64
  /// It was closed by a time-out.
  package var isExpired: Bool
  /// The number of attached connections, if this node owns the session.
  package var attachments: Int
}

/// A session that may be read, or the reason why not.
package enum SessionReading: Hashable, Sendable {
  case found(SessionRef)
  case refused(SessionOutcome)

  package var ref: SessionRef? {
    if case .found(let ref) = self { ref } else { nil }
  }

  /// The reason why it can't be read.
  package var refusal: SessionCode? {
    if case .refused(let outcome) = self { outcome.code } else { nil }
  }
}

extension SessionStore {
  /// For a reader at any node that has seen the version `token`, the greatest one of all its
  /// answers: never returns an older state than that, though it may be older than the owner's.
  package func read(
    _ id: SessionID, by principal: Principal, token: UInt64 = 0
  ) -> SessionReading {
    let number = number(of: id)
    let isThere = appliedIndex >= token &>> Self.versionShift
    guard number != 0 else { return .refused(SessionOutcome(isThere ? .unknown : .behind)) }
    guard isThere || records[number].version >= token else {
      return .refused(SessionOutcome(.behind, version: records[number].version))
    }
    return reading(number, by: principal)
  }

  @inline(__always)
  func reading(_ number: UInt32, by principal: Principal) -> SessionReading {
    guard self.principal(of: number) == principal else {
      return .refused(visible(SessionOutcome(.forbidden), of: records[number].id))
    }
    if records[number].phase == .closed {
      return .refused(SessionOutcome(.closed, version: records[number].version))
    }
    return .found(SessionRef(number: number))
  }

  /// The events from `next` on for a reader of the session that has had `version`, also the last
  /// ones of a session that is closed or has been replaced. Version 0 stands for any session.
  package func follow(
    _ id: SessionID, by principal: Principal, from next: UInt64, version: UInt64,
    upTo limit: OutboxBatch.Limit
  ) -> OutboxReading {
    let ref = SessionRef(number: number(of: id))
    if ref.number == 0 { return .refused(SessionOutcome(.unknown)) }
    if version != 0, lineage[ref.number] > version, !has(.endUntold) {
      guard let last = lineage.predecessor(of: id, at: version), last.principal == principal else {
        return .refused(SessionOutcome(.closed))
      }
      let end: UInt64 = last.events.first + UInt64(last.events.events.count)
      let first: UInt64 = min(max(next, last.events.first), end)
      var events = SessionEvents(first: first, events: [])
      var bytes: Int = 0
      for event in last.events.events.dropFirst(Int(first - last.events.first)).prefix(limit.events)
      where bytes < limit.bytes {
        events.events.append(event)
        bytes += event.count
      }
      let session = SessionSummary(
        phase: .closed, version: last.versions.upperBound, firstEvent: first, nextEvent: end)
      return .found(OutboxBatch(events, of: session))
    }
    let session: SessionSummary = summary(ref)
    let hasEvents: Bool = max(next, session.firstEvent) < session.nextEvent
    if case .refused(let outcome) = reading(ref.number, by: principal),
      outcome.code != .closed || !hasEvents
    {
      return .refused(outcome)
    }
    var found = events(ref, from: next, countMax: limit.events, bytesMax: limit.bytes)
    if version != 0, histories.isTopic(ref.number) {
      let numbers: Range<UInt64> = found.first..<found.first + UInt64(found.events.count)
      found.proofs = CursorProofs(numbers, of: ref, in: self)
    }
    return .found(OutboxBatch(found, of: session))
  }

  /// The version with which a named session was created. It is 1, which is below all versions, if
  /// the session has no name, or this node hasn't seen its creation.
  package func creation(_ ref: SessionRef) -> UInt64 { max(1, lineage[ref.number]) }

  package func isClosed(_ ref: SessionRef) -> Bool { records[ref.number].phase == .closed }

  package func info(_ ref: SessionRef) -> SessionInfo {
    let record = records[ref.number]
    return unsafe SessionInfo(
      id: record.id, principal: principal(of: ref.number), version: record.version,
      phase: record.phase, durability: record.durability, name: Array(nameBytes(ref.number)),
      stateLength: Int(record.stateLength), firstEvent: record.firstEvent,
      nextEvent: record.nextEvent, idleTimeoutMs: record.idleMs, deadlineMs: record.deadline,
      isExpired: record.flags & SessionRecord.expired != 0, attachments: attachmentCount(ref.number)
    )
  }

  /// The number of the next event.
  package func nextEvent(_ ref: SessionRef) -> UInt64 { records[ref.number].nextEvent }

  package func version(_ ref: SessionRef) -> UInt64 { records[ref.number].version }

  package func state(_ ref: SessionRef) -> [UInt8] { unsafe Array(stateBytes(ref.number)) }

  /// Calls `body` with the state, without a copy.
  @inline(__always)
  package func withState<Result>(
    _ ref: SessionRef, _ body: (UnsafeRawBufferPointer) -> Result
  ) -> Result {
    unsafe body(stateBytes(ref.number))
  }

  /// Calls `body` with the session, without a copy of its state.
  @inline(__always)
  package func withView(_ ref: SessionRef, _ body: (SessionView) -> Void) {
    body(unsafe SessionView(summary(ref), stateBytes(ref.number)))
  }

  /// Its fields, if the state is a list of fields.
  package func fields(_ ref: SessionRef) -> [SessionField]? {
    var reader = unsafe ByteReader(stateBytes(ref.number))
    var fields: [SessionField] = []
    while reader.remaining > 0 {
      guard let field = try? FieldList.field(&reader) else { return nil }
      fields.append(field)
    }
    return fields
  }
}

extension SessionField {
  /// The state that consists of these fields.
  package static func state(_ fields: [SessionField]) -> [UInt8] {
    var writer = ByteWriter()
    for field in fields where field.value != nil { FieldList.write(field, to: &writer) }
    return writer.take()
  }
}
