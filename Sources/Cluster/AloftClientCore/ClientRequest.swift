import AloftAtomics
import AloftEngine
import AloftMembership
package import AloftSession

/// A client's request that isn't answered yet.
@safe
package final class ClientRequest {
  package typealias Answer = (SessionOutcome, UnsafeRawBufferPointer) -> Void

  package let number: UInt32
  let kind: ClientFrameKind
  /// The part behind the number and the time-out.
  let body: [UInt8]
  let deadline: UInt64
  /// The session to which it writes: writes of one session wait for each other.
  let session: String?
  let answer: Answer
  /// It is a write that waits for the cluster's storage.
  var isStored: Bool = false
  /// It was sent on the present connection.
  var isSent = false
  /// It was sent on any connection.
  var wasSent = false
  /// The last entry of the log that was known when it was first sent.
  var since: UInt64 = 0
  /// It was sent on an earlier connection.
  var isRepeated = false
  var sentAt: UInt64 = 0
  var age: RequestAge = .init(askedAt: .max)
  /// The requests of its window that were on their way then, with this one.
  var sentAmong: Int = 0
  var timer: TimerID?
  package var isOver = false

  package init(
    _ number: UInt32, _ kind: ClientFrameKind, _ body: [UInt8], deadline: UInt64, session: String?,
    _ answer: @escaping Answer
  ) {
    self.number = number
    self.kind = kind
    self.body = body
    self.deadline = deadline
    self.session = session
    unsafe self.answer = unsafe answer
  }

  /// Whether the next node may be too old to know it.
  var isForOneNode: Bool {
    kind == .query && body[SessionKeys.textLength] == ClientQuery.follow.rawValue
  }

  package func frame(now: UInt64) -> [UInt8] {
    let tellsSince = kind == .write && isRepeated
    let kind: ClientFrameKind = tellsSince ? .repeatedWrite : kind
    var frame = ByteWriter(kind, capacity: body.count + 16)
    let start: Int = frame.count - 1
    frame.put(number)
    let left = deadline.saturatingMinus(now) / 1_000_000
    frame.put(UInt32(clamping: left))
    if tellsSince {
      // Behind the session's text.
      frame.put(raw: Array(body.prefix(SessionKeys.textLength)))
      frame.put(since)
      frame.put(raw: Array(body.dropFirst(SessionKeys.textLength)))
    } else {
      frame.put(raw: body)
    }
    let word: UInt32 = age.word(now: now)
    if word != 0, let offset: Int = ClientWriteMark.ageOffset(in: kind) {
      frame.set(word, at: start + offset)
    }
    return frame.finish()
  }
}

extension ClientRequest {
  /// The body of a write to the session with this text; nil if it is too large for a frame.
  package static func body(
    _ text: [UInt8], _ operation: SessionOperation, key: UInt64, isCallersKey: Bool,
    expected: UInt64?
  ) -> [UInt8]? {
    let mark: UInt64 = isCallersKey ? ClientWriteMark.callersKey : 0
    let request = SessionRequest(
      id: SessionID(high: mark, low: 0, slot: Slot(rawValue: 0)), principal: .anyone, key: key,
      expected: expected, operation: operation)
    // The rest of the frame has at most 64 bytes, and 256 for a principal's name.
    return request.byteCount < 2 << 20 - 64 - 256 ? text + request.bytes : nil
  }

  /// The body of a query to the session with this text.
  package static func body(
    _ text: [UInt8], _ query: ClientQuery, _ word: UInt64 = 0, _ countMax: UInt32 = 0,
    _ bytesMax: UInt32 = 0
  ) -> [UInt8] {
    ByteWriter.array(capacity: text.count + 17) { writer in
      writer.put(raw: text)
      writer.put(query.rawValue)
      writer.put(word)
      writer.put(countMax)
      writer.put(bytesMax)
    }
  }
}

/// A session to which a client is attached, across connections.
@safe
package final class ClientSubscription {
  /// The number from which a client begins that wants no events.
  package static var noEvents: UInt64 { .max }
  /// Follows that number if the subscription doesn't count as use.
  package static var passive: UInt8 { 1 }

  package let session: String
  /// The name of the principal for which the client acts; nil for the token's own.
  var principal: String?
  /// The next event to deliver; `noEvents` for none.
  package internal(set) var next: UInt64
  let told: (UInt64, [UInt8]) -> Void
  /// Called when it ends.
  let ended: (SessionCode) -> Void
  var number: UInt32 = 0
  /// The session's version when it was first attached.
  var version: UInt64 = .max
  /// The store's, to which `next` belongs; nil until a node has told it.
  var epoch: UInt64?
  /// Whether it is attached on the present connection.
  var isAttached = false
  var countsAsUse: Bool = true
  /// Its session has ended, and the last events are being fetched.
  var isEnding: Bool = false
  var isOver = false

  init(
    _ session: String, from next: UInt64, _ told: @escaping (UInt64, [UInt8]) -> Void,
    _ ended: @escaping (SessionCode) -> Void
  ) {
    self.session = session
    self.next = next
    self.told = told
    self.ended = ended
  }
}
