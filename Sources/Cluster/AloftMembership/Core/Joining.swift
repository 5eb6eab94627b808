/// Which node a node that wants to be admitted asks next.
struct Joining {
  var seeds: [String]
  private var cursor = 0
  private var leaderAddress: String?
  /// The last request went to the leader that is known here. It may not be the leader any more, so
  /// the next request goes to another node.
  var hasAskedLeader = false
  var askedAt: UInt64?
  /// The form that its requests name: the same in all requests of one birth.
  var forms = Forms.first
  /// Since when its name has been taken at each request.
  var takenSince: UInt64?
  /// On a leader: where to send the answer for each birth.
  var waiting: [UInt64: MessageSource] = [:]

  init(seeds: [String]) { self.seeds = seeds }

  var hasHint: Bool { leaderAddress != nil }

  /// The leader's address if another node has just reported it, otherwise all known addresses in
  /// turn.
  mutating func nextAddress(_ known: [String]) -> String? {
    if let address = leaderAddress {
      leaderAddress = nil
      return address
    }
    let all = seeds + known
    guard !all.isEmpty else { return nil }
    cursor += 1
    return all[(cursor - 1) % all.count]
  }

  /// A node has reported the leader: that is asked at once. If no leader is known, all nodes are
  /// asked in turn.
  mutating func redirect(to address: String) {
    guard !address.isEmpty else { return }
    leaderAddress = address
    askedAt = nil
  }
}
