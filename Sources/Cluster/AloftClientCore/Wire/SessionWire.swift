package import AloftMembership
package import AloftSession

/// The form of queries and answers between nodes.
package enum SessionWire {
  static let queryBytes = 55
  /// The last word of a query: its sender borrows states that are smaller.
  private static var loanOffset: Int { 51 }
  /// Bytes of an answer before the session's bytes.
  static let answerBytes = SessionOutcome.byteCount + 17
  /// Stands between events and their proofs. No event has this length, so all releases stop there.
  private static var proofsMark: UInt32 { .max }

  /// Appends a query.
  package static func put(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, loanBytesMax: Int?,
    _ writer: inout ByteWriter
  ) {
    let (kind, a, b): (UInt8, UInt64, UInt64) =
      switch query {
      case .read: (1, 0, 0)
      case .peek: (7, 0, 0)
      case .touch: (2, 0, 0)
      case .attach(let number, let since): (3, number, since)
      case .detach(let number): (4, number, 0)
      case .events(let from, let countMax, let bytesMax):
        (5, from, UInt64(bytesMax) << 32 | UInt64(countMax))
      case .follow(let from, let version): (6, from, version)
      case .topic(let part, let proofs): (8, part.rawValue, proofs.rawValue)
      case .describe: (9, 0, 0)
      case .proof(let key): (16, key, 0)
      }
    writer.put(kind)
    writer.put(id.high)
    writer.put(id.low)
    writer.put(id.place)
    writer.put(principal.high)
    writer.put(principal.low)
    writer.put(a)
    writer.put(b)
    writer.put(UInt32(truncatingIfNeeded: (loanBytesMax ?? -1) &+ 1))
  }

  /// The largest state that the sender of a well-formed query borrows; nil for none.
  package static func loanBytesMax(_ query: UnsafeRawBufferPointer) -> Int? {
    let word: UInt32 = unsafe query.loadUnaligned(fromByteOffset: loanOffset, as: UInt32.self)
    return word == 0 ? nil : Int(UInt32(littleEndian: word)) - 1
  }

  package static func query(
    _ bytes: UnsafeRawBufferPointer
  ) -> (SessionQuery, SessionID, Principal)? {
    guard bytes.count == queryBytes else { return nil }
    var reader = unsafe ByteReader(bytes)
    return try? query(&reader)
  }

  private static func query(
    _ reader: inout ByteReader
  ) throws(MalformedBytes) -> (SessionQuery, SessionID, Principal)? {
    let kind = try reader.byte()
    let id = SessionID(high: try reader.long(), low: try reader.long(), place: try reader.short())
    let principal = Principal(high: try reader.long(), low: try reader.long())
    let (a, b) = (try reader.long(), try reader.long())
    let query: SessionQuery
    switch kind {
    case 1: query = .read
    case 2: query = .touch
    case 3: query = .attach(number: a, since: b)
    case 4: query = .detach(number: a)
    case 5:
      query = .events(from: a, countMax: UInt32(truncatingIfNeeded: b), bytesMax: UInt32(b >> 32))
    case 6: query = .follow(from: a, version: b)
    case 7: query = .peek
    case 8:
      guard let part = SessionQuery.TopicPart(rawValue: a),
        let proofs = CursorProofs.Selection(rawValue: b)
      else { return nil }
      query = .topic(part, proofs: proofs)
    case 9: query = .describe
    case 16: query = .proof(key: a)
    default: return nil
    }
    return id.map { (query, $0, principal) }
  }

  /// A repeated write, preceded by `since`.
  package static func repeated(
    _ bytes: UnsafeRawBufferPointer
  ) -> (since: UInt64, request: UnsafeRawBufferPointer)? {
    var reader = unsafe ByteReader(bytes)
    guard let since = try? reader.long(), reader.remaining > 0 else { return nil }
    return unsafe (since, reader.rest())
  }

  package static func answer(_ outcome: SessionOutcome, _ view: SessionView?) -> [UInt8] {
    let count = view.map { unsafe answerBytes + $0.bytes.count } ?? SessionOutcome.byteCount
    return ByteWriter.array(capacity: count) { put(outcome, view, &$0) }
  }

  /// Appends an answer.
  package static func put(
    _ outcome: SessionOutcome, _ view: SessionView?, _ writer: inout ByteWriter
  ) {
    writer.put(outcome.code.rawValue)
    writer.put(outcome.version)
    writer.put(outcome.rawNumber)
    guard let view else { return }
    writer.put(view.phase.rawValue)
    writer.put(view.firstEvent)
    writer.put(view.nextEvent)
    unsafe writer.put(raw: view.bytes)
  }

  package static func answer(_ bytes: UnsafeRawBufferPointer) -> (SessionOutcome, SessionView?)? {
    var reader = unsafe ByteReader(bytes)
    guard let code = (try? reader.byte()).flatMap(SessionCode.init(rawValue:)),
      let version = try? reader.long(), let number = try? reader.long()
    else { return nil }
    let outcome = SessionOutcome(code, version: version, rawNumber: number)
    guard let phase = (try? reader.byte()).flatMap(SessionPhase.init(rawValue:)),
      let firstEvent = try? reader.long(), let nextEvent = try? reader.long()
    else { return (outcome, nil) }
    let view = unsafe SessionView(
      phase: phase, version: version, firstEvent: firstEvent, nextEvent: nextEvent,
      bytes: reader.rest())
    return (outcome, view)
  }

  /// Passes the answer to a query of events.
  package static func answer(_ batch: OutboxBatch, _ body: PendingRequest.Answer) {
    let session: SessionSummary = batch.session
    var writer = ByteWriter()
    put(batch.events.events[...], &writer)
    if !batch.events.proofs.isEmpty {
      writer.put(proofsMark)
      batch.events.proofs.write(to: &writer)
    }
    unsafe writer.withBytes { bytes in
      var view = unsafe SessionView(session, bytes)
      view.firstEvent = batch.events.first
      let result: SessionResult = .firstEvent(session.firstEvent)
      body(SessionOutcome(.done, version: session.version, result: result), view)
    }
  }

  /// What such an answer says.
  package static func reading(_ outcome: SessionOutcome, _ view: SessionView?) -> OutboxReading {
    guard let view else { return .refused(outcome) }
    let session = SessionSummary(
      phase: view.phase, version: view.version, firstEvent: outcome.result.firstEvent,
      nextEvent: view.nextEvent)
    var reader = unsafe ByteReader(view.bytes)
    var found = SessionEvents(first: view.firstEvent, events: events(&reader))
    if reader.remaining > 0 { found.proofs = CursorProofs(&reader) }
    return .found(OutboxBatch(found, of: session))
  }

  /// IDs without a count or a separator.
  package static func ids(_ ids: [SessionID]) -> [UInt8] {
    ByteWriter.array(capacity: 18 * ids.count) { writer in
      for id in ids {
        writer.put(id.high)
        writer.put(id.low)
        writer.put(id.place)
      }
    }
  }

  /// All IDs up to the end.
  package static func ids(_ reader: inout ByteReader) -> [SessionID] {
    var ids: [SessionID] = []
    while let id = try? SessionID(high: reader.long(), low: reader.long(), place: reader.short()) {
      ids.append(id)
    }
    return ids
  }

  /// Writes events, each preceded by its length in four bytes.
  package static func put(_ events: ArraySlice<[UInt8]>, _ writer: inout ByteWriter) {
    for event in events {
      writer.put(UInt32(event.count))
      writer.put(raw: event)
    }
  }

  /// Reads such events.
  package static func events(_ bytes: UnsafeRawBufferPointer) -> [[UInt8]] {
    var reader = unsafe ByteReader(bytes)
    return events(&reader)
  }

  private static func events(_ reader: inout ByteReader) -> [[UInt8]] {
    var events: [[UInt8]] = []
    while let length: UInt32 = try? reader.number(), let event = try? reader.array(Int(length)) {
      events.append(event)
    }
    return events
  }
}
