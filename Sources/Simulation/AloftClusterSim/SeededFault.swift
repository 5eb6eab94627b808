package import AloftRaft

/// Faults that can be injected into a simulated cluster, to see that they are detected.
package enum SeededFault: String, CaseIterable, Sendable {
  /// Nodes accept messages from ended incarnations, and for slots that they don't own.
  case fenceUnchecked
  /// A leader counts half of the voters as a majority.
  case commitByHalf
  /// A proposal that is sent again gets a new number.
  case retryNotDeduplicated
  /// A refused connection ends the lease of the node that was dialled. Only with sessions.
  case refusalIsProof

  // Former faults, with which the cluster doesn't become stable.
  //
  // No node tells another that its incarnation is over.
  case overUntold
  /// A late snapshot removes acknowledged entries behind it.
  case installForgets
  /// A member that dies while it gets its vote is waited for, and no other one joins.
  case promotionWaits
  /// A node that loses its vote gets that change before it is committed.
  case demotionTold

  /// The corresponding fault of the log, if it is one.
  package var ofLog: RaftFault? {
    switch self {
    case .commitByHalf: .countsHalf
    case .installForgets: .installForgets
    case .promotionWaits: .promotionWaits
    case .demotionTold: .demotionTold
    case .refusalIsProof, .fenceUnchecked, .retryNotDeduplicated, .overUntold: nil
    }
  }
}
