package import AloftMembership

/// The result of a request.
@usableFromInline
package enum SessionCode: UInt8, Hashable, Sendable, CaseIterable, BitwiseCopyable {
  case done
  /// It was done before, under the same key: the answer is that of the first time.
  case repeated

  // Certainly not done, because of the session's state.
  /// With a `number` other than 0: the key is that of another write.
  case exists
  case unknown
  case closed
  /// Another write came first: `version` is its version.
  case conflict
  /// It belongs to another principal.
  case forbidden
  /// `number` is the limit.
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
  /// The durability isn't possible with `number` voters.
  case weaker
  /// `number` is the node to ask.
  case moved
  /// This node will own the slot, but the former owner may still serve it, for `number`
  /// milliseconds at most; 0 when that isn't known.
  case notReady
  case notAccepting
  /// `number` operations are waiting.
  case busy
  case attachmentsFull

  /// It may be done, or may still be done later: a request with the same key returns the answer.
  case uncertain
  /// The requested version is later than what this node has.
  case behind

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
  /// Depends on the code: an event's number, the first event left in the outbox, a limit, or a
  /// node.
  package var number: UInt64

  @usableFromInline
  package init(_ code: SessionCode, version: UInt64 = 0, number: UInt64 = 0) {
    (self.code, self.version, self.number) = (code, version, number)
  }

  package var isDone: Bool { code == .done || code == .repeated }

  package static let byteCount = 17

  package var bytes: [UInt8] {
    var writer = ByteWriter(capacity: Self.byteCount)
    writer.put(code.rawValue)
    writer.put(version)
    writer.put(number)
    return writer.take()
  }

  package init(bytes: [UInt8]) throws(MalformedBytes) {
    self = try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      guard let code = SessionCode(rawValue: try reader.byte()) else { throw MalformedBytes() }
      let outcome = SessionOutcome(code, version: try reader.long(), number: try reader.long())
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
