/// The state that all nodes of a cluster share: its members, and the owner of each slot. The state
/// after an entry of the log depends on the state before and on the entry alone.
///
/// **Memory**: 16 KiB for the slots, some 200 bytes a member.
package struct ClusterState: Hashable, Sendable {
  /// The cluster's own number, chosen at random when it was founded; 0 before.
  package internal(set) var cluster: UInt64 = 0
  /// Log index of the last change of members or slots.
  package internal(set) var epoch = Epoch(rawValue: 0)
  /// Log index of the last change of slots.
  package internal(set) var slotsEpoch = Epoch(rawValue: 0)
  /// By number, ascending; including those that have left, until their number is needed.
  package var members: [Member] = []
  package internal(set) var slots = SlotTable()
  /// Entries that had no effect, and those of them that were malformed.
  package internal(set) var refusals: UInt64 = 0
  package internal(set) var malformed: UInt64 = 0
  /// The last applied entry that belongs to the cluster.
  package internal(set) var appliedIndex: UInt64 = 0
  /// The newest form of entries, snapshots and messages that every member reads. Newer ones aren't
  /// written before all members read them.
  package internal(set) var forms: UInt8 = 1
  package internal(set) var history = ServiceHistory()
  /// Tells the cluster's database from its copies and its promoted standbys; 0 until it is noted.
  package internal(set) var storeIdentity: UInt64 = 0
  /// The last entry which says that the database may have lost commits; 0 for none.
  package internal(set) var lossIndex: UInt64 = 0

  /// The last number that was assigned to a member.
  var lastID: UInt8 = 0
  var windows: [Incarnation: ProposalWindow] = [:]

  package init() {}

  package subscript(id: NodeID) -> Member? { position(of: id).map { members[$0] } }

  package subscript(incarnation: Incarnation) -> Member? {
    members.first { $0.incarnation == incarnation }
  }

  /// The member of this name that hasn't left for good: at most one.
  package func member(named name: String) -> Member? {
    members.first { $0.name == name && $0.status != .left }
  }

  package var living: [Member] { members.filter(\.isAlive) }

  /// Whether this incarnation of the node is the current one, and not over.
  package func isCurrent(_ id: NodeID, _ incarnation: Incarnation) -> Bool {
    guard let member = self[id] else { return false }
    return member.isAlive && member.incarnation == incarnation
  }

  func position(of id: NodeID) -> Int? {
    var (low, high) = (0, members.count)
    while low < high {
      let middle = (low + high) / 2
      if members[middle].id == id { return middle }
      if members[middle].id < id { low = middle + 1 } else { high = middle }
    }
    return nil
  }

  /// Applies an entry of the log that belongs to the cluster.
  package mutating func apply(index: UInt64, entry: [UInt8]) -> AppliedCommand {
    appliedIndex = max(appliedIndex, index)
    let proposal: ClusterProposal
    do {
      proposal = try ClusterProposal(bytes: entry)
    } catch {
      malformed += 1
      refusals += 1
      return AppliedCommand(index: index, proposal: nil, result: .refused(.malformed))
    }
    if case .raiseForms(let form, let base, let leases) = proposal.command {
      let result = raise(to: form, base: base, leases, index: index)
      return AppliedCommand(index: index, proposal: proposal, result: result)
    }
    let result: CommandResult
    do {
      try checkProposer(of: proposal)
      result = try perform(proposal.command, index: index) ? .done : .unchanged
    } catch {
      refusals += 1
      result = .refused(error)
    }
    if result == .done { epoch = Epoch(rawValue: index) }
    return AppliedCommand(index: index, proposal: proposal, result: result)
  }

  /// A living member's proposal takes effect once. Founding and admitting are recognised by the
  /// birth that they contain, and don't require that the proposer is a member: there may be none,
  /// after all were down.
  private mutating func checkProposer(of proposal: ClusterProposal) throws(CommandRefusal) {
    switch proposal.command {
    case .found, .admit: return
    case .declareDead, .forget: if proposal.proposer == .newcomer { return }
    default: break
    }
    guard let proposer = self[proposal.proposer], proposer.isAlive else { throw .staleProposer }
    guard windows[proposal.proposer, default: ProposalWindow()].insert(proposal.sequence) else {
      throw .repeated
    }
  }
}
