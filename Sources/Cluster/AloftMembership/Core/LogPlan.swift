/// The next step towards the configuration that the log should have.
///
/// It should have an odd number of voters, as many as there are members for, up to a limit. A new
/// member is a standby first. A voter that is down keeps its vote until another node can take it,
/// because fewer voters would have to return otherwise; then it is the first to lose its vote.
/// Reducing an odd number of voters by one leaves the majority as large as before, so that costs
/// nothing. Adding one would make the majority larger, and the death of one more node could end it.
///
/// Two voters are never reduced to one while both may vote, because replicated sessions accept no
/// write with one. When nothing else is to be done, votes move from full zones to emptier ones.
package struct LogPlan {
  let members: [Member]
  let log: [LogMember]
  let leader: NodeID
  /// Members that have left and don't need the log any more.
  let gone: Set<NodeID>
  /// Members that are known to follow the log. A member that hasn't received its own admission yet
  /// must not get a vote, because that vote might be needed to deliver the admission.
  let ready: Set<NodeID>
  let votersMax: Int
  /// The nodes that answer the leader at present.
  let heard: Set<NodeID>

  package init(
    members: [Member], log: [LogMember], leader: NodeID, gone: Set<NodeID>, ready: Set<NodeID>,
    votersMax: Int, heard: Set<NodeID>
  ) {
    self.members = members
    self.log = log
    self.leader = leader
    self.gone = gone
    self.ready = ready
    self.votersMax = votersMax
    self.heard = heard
  }

  /// The next step; nil when the configuration is as it should be.
  package var next: LogChange? {
    arrival ?? exchange ?? surplus ?? removal ?? spread
  }

  private func role(_ id: NodeID) -> LogRole? { log.first { $0.id == id }?.role }

  private var voters: [LogMember] { log.filter { $0.role == .voter } }

  private var upVoters: [Member] { members.filter { $0.mayVote && role($0.id) == .voter } }

  /// Members that are down count as long as they have a vote, because they may return.
  private var target: Int {
    let eligible = members.filter { member in
      member.mayVote || member.status == .down && role(member.id) == .voter
    }
    let most = max(1, Self.votersWanted(among: eligible, atMost: votersMax))
    if most == 2, voters.count >= 2 { return 2 }
    return most % 2 == 1 ? most : most - 1
  }

  /// As many voters as possible, unless fewer survive the loss of any zone, and more don't: in the
  /// zones a a a b c, five voters end with a, and three don't.
  package static func votersWanted(among members: [Member], atMost limit: Int) -> Int {
    let most: Int = min(limit, members.count)
    // Nodes without a zone may be anywhere.
    if members.contains(where: \.description.zone.isEmpty) { return most }
    var sizes: [String: Int] = [:]
    for member in members { sizes[member.description.zone, default: 0] += 1 }
    let safe: Int? = stride(from: (most - 1) | 1, through: 3, by: -2).first { count in
      sizes.values.reduce(0) { $0 + min($1, count / 2) } >= count
    }
    return safe ?? most
  }

  /// Members that could get a vote, best first: witnesses, whose purpose it is; then members of the
  /// zones with the fewest voters.
  private var candidates: [Member] {
    let voters = upVoters
    func rank(_ member: Member) -> (Int, Int, NodeID) {
      let zone = member.description.zone
      let neighbours = voters.count { $0.description.zone == zone }
      return (member.description.role == .witness ? 0 : 1, neighbours, member.id)
    }
    let able = members.filter {
      $0.mayVote && role($0.id) == .standby && ready.contains($0.id) && heard.contains($0.id)
    }
    return able.sorted { rank($0) < rank($1) }
  }

  private var arrival: LogChange? {
    for member in members where member.isAlive {
      switch role(member.id) {
      case nil: return .add(member.id, role: .standby)
      case .spare: return .assign(member.id, role: .standby)
      case .standby, .voter: continue
      }
    }
    return nil
  }

  private var exchange: LogChange? {
    guard upVoters.count < target, let next = candidates.first else { return nil }
    if voters.count % 2 == 1 {
      if worn.contains(where: { !lives($0) }) { return dismissal { !lives($0) } }
      // A single additional voter would only make the majority larger; but a living voter that
      // leaves needs a successor.
      guard candidates.count > 1 || !worn.isEmpty else { return nil }
    }
    return .assign(next.id, role: .voter)
  }

  private var surplus: LogChange? {
    guard voters.count > target else { return nil }
    if let dismissal = dismissal(where: { _ in true }) { return dismissal }
    guard upVoters.count > target else { return nil }
    func rank(_ member: Member) -> (Int, Int, Int, NodeID) {
      let isWitness: Bool = member.description.role == .witness
      return (votes(beside: member), isHeard(member) ? 0 : 1, isWitness ? 0 : 1, member.id)
    }
    let able: [Member] = upVoters.filter { $0.id != leader && isBorne(without: $0.id) }
    guard let least: Member = able.max(by: { rank($0) < rank($1) }) else { return nil }
    // A silent voter is heard again, or declared dead: until then no sound one gives up its vote.
    guard !isHeard(least) || upVoters.allSatisfy(isHeard) else { return nil }
    return .assign(least.id, role: .standby)
  }

  /// The first half of a move: a vote for a zone that has at least two fewer than another one.
  /// `surplus` then takes one from the fullest zone. Each move lowers the sum of the squares of the
  /// zones' votes, so moves come to an end; and with all voters up, one more costs nothing.
  private var spread: LogChange? {
    let up: [Member] = upVoters
    guard members.contains(where: { $0.description.zone != up.first?.description.zone }),
      voters.count == up.count, up.count == target, up.allSatisfy(isHeard),
      let fullest: Int = up.map(votes(beside:)).max(),
      let next: Member = candidates.first(where: { votes(beside: $0) + 2 <= fullest })
    else { return nil }
    return .assign(next.id, role: .voter)
  }

  /// The living voters in a member's zone.
  private func votes(beside member: Member) -> Int {
    members.count {
      $0.description.zone == member.description.zone && $0.mayVote && role($0.id) == .voter
    }
  }

  private func isHeard(_ member: Member) -> Bool {
    member.id == leader || heard.contains(member.id)
  }

  /// Voters that can't use their vote, or won't for long: first those that won't return, then those
  /// that are down, then living ones.
  private var worn: [NodeID] {
    func rank(_ member: Member) -> Int {
      switch member.status {
      case .left: 0
      case .down: 1
      case .up, .leaving: 2
      }
    }
    let worn = members.filter { role($0.id) == .voter && !$0.mayVote }
    return worn.sorted { (rank($0), $0.id) < (rank($1), $1.id) }.map(\.id)
  }

  private func lives(_ id: NodeID) -> Bool { members.contains { $0.id == id && $0.isAlive } }

  private func dismissal(where isIncluded: (NodeID) -> Bool) -> LogChange? {
    let first = worn.first { $0 != leader && isIncluded($0) && isBorne(without: $0) }
    return first.map { .assign($0, role: lives($0) ? .standby : .spare) }
  }

  /// Whether the leader hears enough of the other voters. A node that is dead according to the
  /// state may be the one whose vote the leader needs, and one that is alive according to the state
  /// may be dead.
  private func isBorne(without id: NodeID) -> Bool {
    let others = voters.filter { $0.id != id }
    return 2 * others.count { $0.id == leader || heard.contains($0.id) } > others.count
  }

  /// Members that have left, and nodes that the state doesn't contain any more.
  private var removal: LogChange? {
    for entry in log
    where entry.id != leader && (entry.role != .voter || isBorne(without: entry.id)) {
      guard let member = members.first(where: { $0.id == entry.id }) else {
        return .remove(entry.id)
      }
      if member.status == .left, gone.contains(member.id) { return .remove(entry.id) }
    }
    return nil
  }
}
