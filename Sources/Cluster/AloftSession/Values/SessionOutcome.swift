package import AloftMembership

/// The result of a request.
@usableFromInline
package enum SessionCode: UInt8, Hashable, Sendable, CaseIterable, BitwiseCopyable {
  case done
  /// It was done before, under the same key: the answer is that of the first time.
  case repeated

  // Certainly not done, because of the session's state.
  case exists
  case unknown
  case closed
  /// Another write came first: `version` is its version.
  case conflict
  /// It belongs to another principal.
  case forbidden
  case tooLarge
  case outboxFull
  /// The state isn't a list of fields.
  case notFields
  case badTransition
  /// The number of an event that was never sent.
  case badNumber
  case malformed

  // Certainly not done, because of the node's state.
  case principalFull
  case storeFull
  /// The durability isn't possible with so few voters.
  case weaker
  case moved
  /// This node will own the slot, but the former owner may still serve it.
  case notReady
  case notAccepting
  case busy
  case attachmentsFull

  /// It may be done, or may still be done later: a request with the same key returns the answer.
  case uncertain
  /// The requested version is later than what this node has.
  case behind

  /// The end of a subscription whose next events were acknowledged before it got them. It travels
  /// as a code that otherwise ends none, and that clients of 0.6.0 report as a limit, too.
  package static var overtaken: SessionCode { .attachmentsFull }

  /// Not done because of the node's state: that says nothing about an earlier attempt.
  package var isOfNode: Bool {
    switch self {
    case .principalFull, .storeFull, .weaker, .moved, .notReady, .notAccepting, .busy,
      .attachmentsFull:
      true
    default: false
    }
  }

  /// Whether there is no such session, or it has ended.
  package var isAbsent: Bool { self == .unknown || self == .closed }

  /// Whether it says nothing about the session, so that a later request may find out more.
  package var isInconclusive: Bool { isOfNode || self == .uncertain }
}

/// The answer to a request.
@usableFromInline
package struct SessionOutcome: Hashable, Sendable {
  package var code: SessionCode
  /// The session's version: after the write, or the current one if it was refused. 0 when there is
  /// no session.
  package var version: UInt64
  /// The ``result`` or the ``reason`` as it is stored, sent, and shown by the public APIs. Only
  /// code that copies it to or from there uses this.
  package let rawNumber: UInt64

  @usableFromInline
  package init(_ code: SessionCode, version: UInt64 = 0, rawNumber: UInt64 = 0) {
    self.code = code
    self.version = version
    self.rawNumber = rawNumber
  }

  /// Of a request that was done, now or before.
  package init(_ code: SessionCode, version: UInt64 = 0, result: SessionResult) {
    assert(code == .done || code == .repeated)
    self.init(code, version: version, rawNumber: result.rawValue)
  }

  /// It has a meaning only if the request was done.
  package var result: SessionResult { SessionResult(rawValue: rawNumber) }

  package var isDone: Bool { code == .done || code == .repeated }

  package static let byteCount = 17

  package var bytes: [UInt8] {
    var writer = ByteWriter(capacity: Self.byteCount)
    write(to: &writer)
    return writer.take()
  }

  func write(to writer: inout ByteWriter) {
    writer.put(code.rawValue)
    writer.put(version)
    writer.put(rawNumber)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard let code = SessionCode(rawValue: try reader.byte()) else { throw MalformedBytes() }
    self.init(code, version: try reader.long(), rawNumber: try reader.long())
  }

  package init(bytes: [UInt8]) throws(MalformedBytes) {
    self = try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      let outcome = try SessionOutcome(from: &reader)
      try reader.end()
      return outcome
    }
  }
}

/// An answer that `submit` didn't return at once.
package struct SessionAnswer: Hashable, Sendable {
  package var token: UInt64
  package var outcome: SessionOutcome

  package init(token: UInt64, outcome: SessionOutcome) {
    self.token = token
    self.outcome = outcome
  }
}
