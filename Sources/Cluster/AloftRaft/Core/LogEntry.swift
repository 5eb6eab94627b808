package import AloftMembership

/// An entry of the replicated log.
package struct LogEntry: Hashable, Sendable {
  package enum Kind: UInt8, Sendable {
    /// For the state machine.
    case command = 1
    /// A leader's first entry, or a check whether it still leads: it changes no state.
    case barrier = 2
    /// The members from this entry on.
    case members = 3
  }

  package var term: UInt64
  package var kind: Kind
  package var bytes: [UInt8]

  package init(term: UInt64, kind: Kind, bytes: [UInt8] = []) {
    self.term = term
    self.kind = kind
    self.bytes = bytes
  }
}

/// The members of the log, by number.
package struct LogMembers: Hashable, Sendable {
  package let all: [LogMember]
  package let voters: [NodeID]

  package init(_ members: [LogMember] = []) {
    all = members.sorted { $0.id < $1.id }
    voters = all.filter { $0.role == .voter }.map(\.id)
  }

  package func role(of node: NodeID) -> LogRole? { all.first { $0.id == node }?.role }

  /// Whether a node gets the log.
  package func isFed(_ node: NodeID) -> Bool {
    let role = role(of: node)
    return role == .voter || role == .standby
  }

  package func isMajority(_ has: (NodeID) -> Bool) -> Bool {
    2 * voters.count(where: has) > voters.count
  }

  package func changed(by change: LogChange) -> LogMembers {
    switch change {
    case .add(let node, let role), .assign(let node, let role):
      LogMembers(all.filter { $0.id != node } + [LogMember(id: node, role: role)])
    case .remove(let node): LogMembers(all.filter { $0.id != node })
    }
  }

  /// In the form of entries and snapshots: pairs of number and role.
  package var bytes: [UInt8] { all.flatMap { [$0.id.rawValue, $0.role.rawValue] } }

  /// Nil for malformed bytes: an unknown role, or a node that is repeated or out of order.
  package init?(bytes: [UInt8]) {
    guard bytes.count % 2 == 0 else { return nil }
    var members: [LogMember] = []
    for at in stride(from: 0, to: bytes.count, by: 2) {
      guard let role = LogRole(rawValue: bytes[at + 1]),
        bytes[at] > (members.last?.id.rawValue ?? 0)
      else { return nil }
      members.append(LogMember(id: NodeID(rawValue: bytes[at]), role: role))
    }
    self.init(members)
  }
}
