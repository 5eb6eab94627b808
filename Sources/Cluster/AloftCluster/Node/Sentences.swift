import AloftLinks
package import AloftMembership

// Sentences for people, the same in all APIs.

extension ClusterNode {
  /// The probable reason why it hasn't been admitted yet.
  package var joiningTrouble: String {
    if let trouble: String = storeJoiningTrouble { return trouble }
    if isJoinWithheld {
      return "the cluster has yet to raise its format version from \(core.state.forms): start a "
        + "majority of its nodes with this release"
    }
    if core.isFetchingLog {
      return "the cluster has admitted this node, which is still fetching the sessions: allow it "
        + "more time to join"
    }
    guard case .resume = core.start else { return troubleWithPeers }
    return "\(troubleWithPeers); if it was still loading its sessions, allow it more time to join"
  }

  private var troubleWithPeers: String {
    if let gathered: Int = core.gathered, let expected: Int = options.expectedNodes,
      gathered > 1 || lastRefusal == nil
    {
      return "no cluster answers, and \(gathered) of the \(expected) nodes that found one are "
        + "here: start the others, and check that the seeds lead to all of them"
    }
    if linkStatistics.linksUp > 0 {
      return "other nodes answer, but none admits this node: check that a majority is up"
    }
    if let (address, told) = lastRefusal {
      return "there is no link with \(address): \(told)"
    }
    let seeds = options.seeds.map { "\($0)" }.joined(separator: ", ")
    return seeds.isEmpty
      ? "none of the nodes in its data directory answers"
      : "no node answers at \(seeds): check the address, and that the node runs"
  }
}

extension ClusterEnd {
  package var text: String {
    switch self {
    case .left: "it has left the cluster"
    case .notAdmitted(.nameTaken):
      "it was not admitted: the cluster has a running node with this name; give it another name, "
        + "or stop the other node"
    case .notAdmitted(let reason): "it was not admitted: \(reason.text)"
    case .displaced:
      "this node is a member of another cluster, so it founds no second one: its data directory "
        + "was lost, or isn't the one that it used. Start it with a node of that cluster as a "
        + "seed, and it joins again"
    case .formerClusterLives:
      "a node of the cluster that this node's state comes from still runs, and dials it: stop that "
        + "cluster's nodes for good, then start this one"
    case .formatHeld(let version):
      "nodes of an earlier release hold the cluster at format version \(version), and this release "
        + "serves only \(Forms.oldestServed) or later: stop all nodes, upgrade them, and start "
        + "them without a lower limit of the format version"
    case .logEnded(let reason): reason
    }
  }
}

extension CommandRefusal {
  package var text: String {
    switch self {
    case .malformed: "the leader can't read the form of the request"
    case .repeated: "the request was made before"
    case .staleProposer:
      "the requesting node was declared dead; repeat the request when it has rejoined"
    case .nameTaken: "the cluster has a running node with this name"
    case .alreadyFounded: "there is a cluster already"
    case .notFounded: "there is no cluster yet"
    case .full: "254 nodes are in the cluster or may return, the maximum: forget those that won't"
    case .unknownMember: "that node is no longer a member"
    case .unknownFormer:
      "the cluster doesn't know the incarnation in this data directory: the node has left or was "
        + "forgotten, or the directory is an old copy or another cluster's. Move it aside, and "
        + "the node joins as a new one"
    case .wrongStatus: "the node's present state doesn't allow that: `members` shows it"
    case .ownsSlots: "the node still owns slots"
    case .staleBase: "the cluster has changed meanwhile; repeat the request"
    case .wrongOwner: "a node that should own slots may not have any"
    case .badDescription: "its name, address or zone is too long, or missing"
    case .outdated:
      "the cluster writes a format version that this release can't read: run the others' release"
    }
  }
}

extension RequestOutcome {
  /// Nil if it was done.
  package var text: String? {
    switch self {
    case .done: nil
    case .refused(let reason): "the cluster refused: \(reason.text)"
    case .unknownName:
      "no member has that name, or it has left for good: `members` lists all"
    case .needed:
      "without this node fewer than two voters would be up, and replicated sessions would accept "
        + "no writes: add a node first, or close those sessions. To end the cluster, stop its nodes"
    case .busy: "too many requests are under way, or the node is not a member"
    case .unknown: "the cluster didn't answer in time: it may be done now or later"
    }
  }
}
