import AloftCluster
import AloftEngine
import AloftHTTP
import AloftHTTPCodec
import AloftSession

/// Sends topics to one client as server-sent events. It has no task and no buffer: when the
/// connection has no room, its positions stay where they are.
final class TopicStream<Output: StreamOutput>: HTTPResponder, TopicConsumer, @unchecked Sendable {
  // @unchecked: used on the output's event loop only.

  /// The head waits for the positions, so that a client misses nothing that it publishes once its
  /// stream is open.
  private final class Opening {
    let response: TopicResponse
    let fields: HTTPFields
    var topics: [NodeTopics.Opened?]
    var awaitsLogin: Bool

    init(_ response: TopicResponse, _ fields: HTTPFields) {
      self.response = response
      self.fields = fields
      topics = response.sources.map { _ in nil }
      awaitsLogin = response.login != nil
    }
  }

  private enum State {
    case opening(Opening)
    /// The usual case needs no array, and shares its framed events with other streams.
    case one(TopicReader)
    case several([TopicReader])
    case over

    var readers: [TopicReader] {
      switch self {
      case .one(let reader): [reader]
      case .several(let readers): readers
      case .opening, .over: []
      }
    }
  }

  private let output: Output
  private var state: State
  private var login: SessionEndWatch?
  /// That of the login.
  private var principal: Principal?
  /// By epoch, the last event that a login's stream may get of a topic that it hasn't resumed.
  ///
  /// The program has checked the user's rights before the stream found its place, so a revocation
  /// may lie before that place. The client has to return with a cursor, and is checked again.
  private var ends: [UInt64: UInt64] = [:]

  init(_ response: TopicResponse, _ fields: HTTPFields, to output: Output) {
    self.output = output
    state = .opening(Opening(response, fields))
  }

  /// Clients that lose their node together return spread over a second.
  private static var retry: String { "retry: \(Int.random(in: 200...1_200))\n" }
  private static var promptRetry: String { "retry: 100\n" }
  /// Ends an ID that a client must return with. Firefox, Safari and other clients take an ID only
  /// from an event that they dispatch.
  private static var cursorEvent: String { "event: cursor\ndata:\n\n" }

  // MARK: The beginning

  func open(on loop: EventLoop) {
    guard case .opening(let opening) = state else { return }
    for (index, source) in opening.response.sources.enumerated() {
      source.route.open(source.spec, after: opening.response.cursors ?? [], on: loop) {
        [self] outcome, opened in
        guard case .opening(let opening) = state else { return }
        guard let opened else { return end(outcome) }
        opening.topics[index] = opened
        beginIfReady(opening, on: loop)
      }
    }
    guard let (route, find) = opening.response.login else { return }
    login = SessionEndWatch(route, find, on: loop) { [self] code in
      guard code == .done else { return ended(code) }
      guard case .opening(let opening) = state else { return }
      opening.awaitsLogin = false
      beginIfReady(opening, on: loop)
    }
  }

  private func beginIfReady(_ opening: Opening, on loop: EventLoop) {
    guard !opening.awaitsLogin, opening.topics.allSatisfy({ $0 != nil }) else { return }
    var readers: [TopicReader] = []
    var gaps: [String] = []
    var endsAtOnce: Bool = false
    var lacksCursor: Bool = false
    let epochs: [UInt64?] = opening.topics.map { $0?.bounds.epoch }
    // If a page's cursors are all valid, any further topic is new to it, and has no gap.
    let isPartial: Bool =
      opening.response.isFromPage
      && opening.response.cursors.map { !$0.isEmpty && $0.allSatisfy { epochs.contains($0.epoch) } }
        == true
    principal = opening.topics[0].flatMap { opening.response.login?.find($0.keys)?.1 }
    for case let topic? in opening.topics {
      guard let feed = topic.feed else { preconditionFailure("a route opens topics with feeds") }
      let given: TopicCursor? = opening.response.cursors.flatMap { cursors in
        cursors.first { $0.epoch == feed.epoch }
          ?? (isPartial ? nil : TopicCursor(epoch: 0, number: 0))
      }
      if given == nil { lacksCursor = true }
      let first: TopicCursor = topic.bounds.resolve(given, else: opening.response.start)
      let hasGap: Bool = topic.bounds.hasGap(after: given)
      if hasGap { gaps.append(feed.name) }
      readers.append(TopicReader(feed, after: first, on: loop, self))
      guard principal != nil, first.number > 0 else { continue }
      if given == nil || hasGap {
        // A history goes first, because the cursor of its oldest event would soon be too old.
        ends[feed.epoch] = topic.bounds.latest.number
        if first == topic.bounds.latest { endsAtOnce = true }
      } else if given?.proof == nil, first.proof != nil {
        // The client may have guessed this cursor before its event was published.
        endsAtOnce = true
      }
    }
    state = readers.count == 1 ? .one(readers[0]) : .several(readers)
    // An ID at once, so that a quiet stream can be resumed, too.
    let id: String = readers.map(\.cursor.description).joined(separator: ".")
    var out: [UInt8] = Array("\(endsAtOnce ? Self.promptRetry : Self.retry)id: \(id)\n".utf8)
    if gaps.isEmpty {
      out += (endsAtOnce || lacksCursor ? Self.cursorEvent : "\n").utf8
    } else {
      Self.appendGap(gaps, to: &out)
    }
    guard output.begin(opening.fields) else { return closed() }
    if output.send(out), !endsAtOnce { writable() } else { draining() }
  }

  // MARK: Events

  func writable() {
    for reader in state.readers { reader.resume() }
  }

  func take(_ batch: TopicBatch, from reader: TopicReader) -> Bool {
    var last: UInt64? = principal.flatMap { Self.lastNumber(for: $0, in: batch, of: reader) }
    if !ends.isEmpty, let end: UInt64 = ends[reader.cursor.epoch],
      batch.events[batch.events.count - 1].number >= end
    {
      last = min(last ?? end, end)
    }
    let bytes: [UInt8]
    switch state {
    case .one where last == nil:
      bytes = batch.framed ?? frame(batch, through: .max, of: reader, among: [])
      batch.framed = bytes
    case .one, .several:
      bytes = frame(batch, through: last ?? .max, of: reader, among: state.readers)
    case .opening, .over: return false
    }
    guard output.send(bytes) else { return false }
    if last == nil, let event: NumberedEvent = batch.events.last {
      reader.move(behind: event.number, proof: event.proof)
    } else {
      draining()
    }
    return true
  }

  /// Where a principal's stream has to end, so that the program checks its rights again: behind
  /// its revocation, or behind a gap that may hide one. Nil if it goes on.
  private static func lastNumber(
    for principal: Principal, in batch: TopicBatch, of reader: TopicReader
  ) -> UInt64? {
    let end: UInt64 = batch.events[batch.events.count - 1].number + 1
    if batch.revocations.isEmpty, end - reader.position == batch.events.count { return nil }
    var expected: UInt64 = reader.position
    for event in batch.events {
      if event.number != expected, reader.mayMissRevocation { return event.number - 1 }
      if batch.revocations[event.number] == principal { return event.number }
      expected = event.number + 1
    }
    return nil
  }

  private func frame(
    _ batch: TopicBatch, through last: UInt64, of reader: TopicReader, among readers: [TopicReader]
  ) -> [UInt8] {
    // Cursors are found by their epochs, so the one that changes can come last.
    let others: String = readers.lazy.filter { $0 !== reader }.map { "\($0.cursor)." }.joined()
    let zero = TopicCursor(epoch: reader.cursor.epoch, number: 0)
    let prefix: [UInt8] = Array("id: \(others)\(zero)".utf8.dropLast())
    var out: [UInt8] = []
    out.reserveCapacity(batch.events.reduce(0) { $0 + prefix.count + $1.bytes.count + 32 })
    func appendID(_ number: UInt64, proof: CursorProof?) {
      out += prefix
      out += TopicCursor(epoch: zero.epoch, number: number, proof: proof).textAfterEpoch.utf8
      out.append(10)
    }
    var expected: UInt64 = reader.position
    for event in batch.events where expected <= last {
      if event.number != expected {
        appendID(event.number - 1, proof: nil)
        Self.appendGap([reader.name], to: &out)
      }
      if event.number > last { break }
      appendID(event.number, proof: event.proof)
      // An ID without data moves the browser's cursor, and is no message.
      if batch.revocations[event.number] == nil {
        EventFraming.appendData(event.bytes, to: &out)
      } else {
        out += (event.number == last ? Self.cursorEvent : "\n").utf8
      }
      expected = event.number + 1
    }
    return out
  }

  private static func appendGap(_ names: [String], to out: inout [UInt8]) {
    out += "event: gap\n".utf8
    EventFraming.appendData(Array(names.joined(separator: "\n").utf8), to: &out)
  }

  // MARK: The end

  func ended(_ reason: SessionCode) { end(SessionOutcome(reason)) }

  func draining() { end(nil) }

  func closed() {
    for reader in state.readers { reader.close() }
    state = .over
    login.take()?.cancel()
  }

  private func end(_ outcome: SessionOutcome?) {
    let before: State = state
    closed()
    switch before {
    case .over: break
    case .one, .several: output.finish()
    case .opening(let opening):
      let reason: String = outcome?.sentence(durable: "a durable topic") ?? "the stream has to end"
      if let code = outcome?.code, [.closed, .unknown, .forbidden].contains(code) {
        return output.refuse(HTTPError(.forbidden, reason))
      }
      // An `EventSource` never returns after another status than 200.
      guard output.begin(opening.fields) else { return }
      _ = output.send(Array(": \(reason)\n\(Self.retry)".utf8))
      output.finish()
    }
  }
}
