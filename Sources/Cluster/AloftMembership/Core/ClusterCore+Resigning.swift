extension ClusterCore {
  /// The entries with which a leader that has stopped ends all members; nil unless all are leaving.
  package var resignation: [[UInt8]]? {
    let living: [Member] = state.living
    guard hasStore, phase == .stopped, living.allSatisfy({ $0.status == .leaving }) else {
      return nil
    }
    // `depart` would be refused, because nobody is left to take their slots.
    let commands: [ClusterCommand] = living.flatMap { member -> [ClusterCommand] in
      [.declareDead(member.incarnation), .forget(member.incarnation)]
    }
    return commands.map { ClusterProposal(proposer: .newcomer, sequence: 1, command: $0).bytes }
  }
}
