/// What a request that was done returns, apart from the session's version and contents.
///
/// It is stored and sent as one number without a tag, so only the request says what it is. That is
/// why this is no enum: each kind has a constructor for the owner, and a property for the caller.
@usableFromInline
package struct SessionResult: Hashable, Sendable {
  /// For tables of keys, which store a result without looking at it.
  @usableFromInline package let rawValue: UInt64

  @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }

  /// Of most requests.
  @inlinable package static var empty: Self { Self(rawValue: 0) }
  package var isEmpty: Bool { rawValue == 0 }

  /// Of a publish: the number of its event.
  package static func event(_ number: UInt64) -> Self { Self(rawValue: number) }
  package var event: UInt64 { rawValue }

  /// Of an acknowledgement, and of a query of events: the first event that is left in the outbox.
  package static func firstEvent(_ number: UInt64) -> Self { Self(rawValue: number) }
  package var firstEvent: UInt64 { rawValue }

  /// Of `publishAll`.
  package static func receipt(_ receipt: PublicationReceipt) -> Self {
    Self(rawValue: UInt64(receipt.count) << 48 | receipt.lastEvent)
  }
  package var receipt: PublicationReceipt {
    PublicationReceipt(count: Int(rawValue >> 48), lastEvent: rawValue & (1 << 48 - 1))
  }

  /// Of a write whose key an earlier write with other contents has had, where the session allows
  /// that. A publish keeps that write's event.
  static func otherContents(than earlier: Self) -> Self { Self(rawValue: max(earlier.rawValue, 1)) }
  /// Of a put: whether the stored state is not the one that the caller has sent.
  package var hasOtherContents: Bool { rawValue != 0 }

  /// Of a peek: what is left of the lifetime; 0 if the session has none.
  package static func remainingLifetime(ms: UInt64) -> Self { Self(rawValue: ms) }
  package var remainingLifetimeMs: UInt64 { rawValue }

  /// Of an attach or a subscription: ``SessionStore/creation(_:)``.
  package static func creation(_ version: UInt64) -> Self { Self(rawValue: version) }
  package var creation: UInt64 { rawValue }

  /// Of a query of a topic: whether the topic has the twin of the ID that was asked for.
  package static func topic(isAtTwin: Bool, latestProof: CursorProof?) -> Self {
    Self(rawValue: UInt64(latestProof?.rawValue ?? 0) << 32 | (isAtTwin ? 1 : 0))
  }
  package var isAtTwin: Bool { rawValue & 1 != 0 }
  package var latestProof: CursorProof? { CursorProof(rawValue: UInt32(rawValue >> 32)) }

  /// Of a query of a proof; nil if the key is forgotten.
  package static func proof(_ proof: CursorProof?) -> Self {
    Self(rawValue: UInt64(proof?.rawValue ?? 0))
  }
  package var proof: CursorProof? { CursorProof(rawValue: UInt32(truncatingIfNeeded: rawValue)) }

  /// Of an attach that another loop of the node has asked for: the node's number for it.
  package static func attachment(_ number: UInt64) -> Self { Self(rawValue: number) }
  package var attachment: UInt64 { rawValue }
}
