/// A named part of a state that is a list of fields.
@usableFromInline
package struct SessionField: Hashable, Sendable {
  /// 1 to 255 bytes.
  package var name: [UInt8]
  /// In a patch, nil removes the field.
  package var value: [UInt8]?

  package init(name: [UInt8], value: [UInt8]?) { (self.name, self.value) = (name, value) }
}

/// A write.
@usableFromInline
package enum SessionOperation: Hashable, Sendable {
  /// `name`: the name from which the ID was made, up to 255 bytes, if there is one.
  case create(SessionOptions, name: [UInt8], state: [UInt8])
  case put([UInt8])
  case append([UInt8])
  /// Up to 64 fields.
  case patch([SessionField])
  case setPhase(SessionPhase)
  /// 0 for none.
  case setIdleTimeout(milliseconds: UInt32)
  /// From now on; 0 for none. Only a stored session has one that isn't firm.
  case setLifetime(milliseconds: UInt64, isFirm: Bool)
  /// Changes nothing. Its sequence tells the session that the writer has all earlier outcomes.
  case releaseOutcomes
  /// An event for the outbox. `number` of the outcome is its number.
  case publish([UInt8])
  /// A ``EventPublication/body(_:)``, for which the oldest events are dropped. `number` of the
  /// outcome is a ``PublicationReceipt``.
  case publishAll([UInt8])
  /// All events up to this number have arrived. `number` of the outcome is the first one left.
  case acknowledge(through: UInt64)
  case close
  /// An operation of the fifth form that only nodes make, with its body.
  case encoded(SessionOperationKind, [UInt8])

  /// A patch of fields by name, in the names' order.
  package static func patch(_ fields: [String: [UInt8]?]) -> SessionOperation {
    .patch(
      fields.sorted { $0.key < $1.key }.map {
        SessionField(name: Array($0.key.utf8), value: $0.value)
      })
  }
}

/// A write, as nodes forward it to the session's owner.
package struct SessionRequest: Hashable, Sendable {
  package var id: SessionID
  package var principal: Principal
  /// Unique for each write, so that it may be repeated; 0 if it won't be.
  package var key: UInt64
  /// The key is a caller's own, which is kept for a time. Needs the fifth form.
  package var hasCallersKey: Bool = false
  /// The version that the session must have.
  package var expected: UInt64?
  package var operation: SessionOperation
  /// Set by the node that asks; never taken from a client.
  package var sequence = WriteSequence()
  /// Unless it is 0, the node that asks must own the session in this term. It isn't sent.
  package var ownerTerm: UInt64 = 0

  package init(
    id: SessionID, principal: Principal, key: UInt64 = 0, expected: UInt64? = nil,
    operation: SessionOperation
  ) {
    self.id = id
    self.principal = principal
    self.key = key
    self.expected = expected
    self.operation = operation
  }
}
