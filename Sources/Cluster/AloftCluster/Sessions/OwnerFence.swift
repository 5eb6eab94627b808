package import AloftSession

/// A handler's right to write a session, which ends when that gets another owner.
package struct OwnerFence: Sendable {
  let id: SessionID
  /// See `SessionRequest.ownerTerm`.
  package let term: UInt64

  package init(of id: SessionID, at owner: SessionOwner) {
    self.id = id
    // A creation is also reported if the slot was lost just after it.
    term = id.slot.map { owner.isReady($0) ? owner.term(of: id) : .max } ?? 0
  }
}
