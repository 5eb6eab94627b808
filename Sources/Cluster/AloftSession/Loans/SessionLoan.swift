package import AloftMembership

/// An owner's promise to change a session only after one other node, the holder, has dropped its
/// copy. ``Lender`` and ``Borrower`` keep the two sides of it.
package struct SessionLoan: Hashable, Sendable {
  /// Tells it from earlier loans of the session, whose messages may still be on their way. Not 0.
  package let number: UInt64
  /// The owner's ``SessionOwner/term(of:)``.
  package let term: UInt64
  /// The incarnation that has asked for it.
  package let holder: Incarnation
  /// The end of a firm lifetime by the cluster's clock, or `UInt64.max`.
  package let endsAtMs: UInt64

  /// The loan with these parts.
  package init(number: UInt64, term: UInt64, holder: Incarnation, endsAtMs: UInt64) {
    (self.number, self.term, self.holder, self.endsAtMs) = (number, term, holder, endsAtMs)
  }
}

/// An incarnation of a node, such as a loan's holder.
package struct NodeInstance: Hashable, Sendable {
  /// Its node.
  package let node: NodeID
  /// Its incarnation.
  package let incarnation: Incarnation

  /// The one with these parts.
  package init(_ node: NodeID, _ incarnation: Incarnation) {
    (self.node, self.incarnation) = (node, incarnation)
  }
}

/// A session's ID as the key of a table on a hot path. Its bits are random, so one word is hashed.
struct LoanKey: Hashable {
  let id: SessionID

  init(_ id: SessionID) { self.id = id }

  func hash(into hasher: inout Hasher) { hasher.combine(id.low) }

  // swift-format-ignore: NoLeadingUnderscores
  /// What sets and dictionaries call. SipHash would take a tenth of a holder's write.
  func _rawHashValue(seed: Int) -> Int {
    let product: (high: UInt64, low: UInt64) =
      (id.low ^ UInt64(truncatingIfNeeded: seed)).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
    return Int(truncatingIfNeeded: product.high ^ product.low)
  }
}
