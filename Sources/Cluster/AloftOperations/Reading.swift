@_exported public import AloftFigures
package import AloftNode
import AloftSession

/// The figures of a node, its cluster and their sessions.
extension Reading {
  /// All figures of a node; none when it has ended.
  package static func all(of node: Node) async -> [Reading] {
    guard let status = await node.status() else { return [] }
    guard let statistics = await node.sessions.statistics() else { return all(of: status) }
    return all(of: status) + all(of: statistics, count: await node.sessions.reportedCount())
  }

  package static func all(of status: Node.Status) -> [Reading] {
    var states: [Node.Member.State: Int] = [.up: 0, .leaving: 0, .down: 0]
    for member in status.members where member.state != .left {
      states[member.state, default: 0] += 1
    }
    let own = status.members.first { $0.node == status.node }
    let leads = status.isMember && status.leader == status.node
    return [
      .level("node_accepting", status.isAccepting ? 1 : 0, "1 while the node accepts requests."),
      .level("node_ready", status.isReady ? 1 : 0, "1 while /ready answers 200."),
      .level("node_leading", leads ? 1 : 0, "1 while this node leads."),
      .level("node_slots", own?.slots ?? 0, "Slots that this node owns, of 16,384."),
      .level(
        "node_epoch", Int(clamping: status.epoch),
        "Increases with each change of the cluster."),
      .level("node_term", Int(clamping: status.term), "Increases with each election."),
      .level(
        "cluster_format_version", status.formatVersion,
        "The format version that the cluster writes."),
      .level(
        "cluster_format_holders", status.formatHolders.count,
        "Members whose release or limit defers the newest format version."),
      .level(
        "cluster_deaths_borne", status.deathsBorne,
        "Voters, or on a store members, that may still die without stopping the cluster."),
      .level(
        "node_suspects", status.members.count { $0.isSuspected },
        "Members that are silent, as seen by this node."),
      .level(
        "log_snapshot_bytes", Int(clamping: status.snapshotBytes),
        "Bytes of the last snapshot; the next needs as many in addition."),
      .total(
        "log_snapshots_put_off", status.snapshotsPutOff,
        "Snapshots postponed for lack of disk space."),
      .total(
        "log_snapshots_damaged", status.snapshotsDamaged, "Snapshots found damaged, and replaced."),
    ]
      + states.sorted { $0.key.rawValue < $1.key.rawValue }.map {
        .level("cluster_members", $0.value, "Members by state.", [("state", $0.key.rawValue)])
      }
  }

  /// Not for swift-metrics, whose gauges would outlive the versions in their labels.
  static func versions(of members: [Node.Member]) -> [Reading] {
    members.filter { $0.state != .left }.map {
      .level(
        "member_format_version_max", $0.formatVersionMax,
        "The newest format version that a member allows, with its release.",
        [("name", $0.name), ("version", $0.version ?? "unknown")])
    }
  }

  package static func all(of sessions: Sessions.Statistics, count: Int) -> [Reading] {
    [
      .level("cluster_sessions", count, "Sessions of the cluster, as known to this node."),
      .total(
        "session_entries", sessions.entries,
        "Log entries that this node proposed for sessions."),
      .total(
        "session_entries_failed", sessions.entriesFailed,
        "Log entries that were not accepted."),
      .total("session_requests_out", sessions.requestsOut, "Requests forwarded to other nodes."),
      .total("session_requests_in", sessions.requestsIn, "Requests forwarded by other nodes."),
      .total(
        "session_requests_held", sessions.requestsHeld,
        "Requests that had to wait for a node that can answer."),
      .total("session_snapshots", sessions.snapshots, "Snapshots of the sessions."),
      .total("session_loans", sessions.loans, "Copies of sessions that owners lent to this node."),
      .total("session_recalls", sessions.recalls, "Lent copies that a write had to wait for."),
      Reading(
        name: "aloft_session_storage_wait_seconds", labels: [],
        value: .level(Double(sessions.storageWaitNs) / 1e9),
        help: "How long a new write would wait for a congested log or database."),
    ]
      + RequestQueue.allCases.map {
        .total(
          "session_requests_shed", sessions.shed[$0],
          "Requests refused as busy because this queue was too long.", [("queue", $0.rawValue)])
      } + all(of: sessions.entities)
  }

  private static func all(of entities: EntityStatistics) -> [Reading] {
    [
      .level("entities_active", entities.active, "Entities in this node's memory."),
      .total(
        "entity_alarm_failures", entities.alarmFailures,
        "Runs of alarms that have thrown, were cut off or lost, or couldn't save."),
      Reading(
        name: "aloft_entity_alarm_delay_seconds", labels: [],
        value: .level(Double(entities.alarmDelayMs) / 1e3),
        help: "How long the oldest alarm that hasn't ended has been due."),
      .total("entity_messages", entities.messages, "Messages that entities have handled here."),
      .total(
        "entity_message_failures", entities.messageFailures,
        "Runs of messages that have thrown, were cut off or lost, or couldn't save."),
      Reading(
        name: "aloft_entity_message_delay_seconds", labels: [],
        value: .level(Double(entities.messageDelayMs) / 1e3),
        help: "How long the oldest message in this node's outboxes has been due."),
    ]
      + EntityStatistics.Outcome.allCases.map {
        .total(
          "entity_calls", entities.calls[$0] ?? 0,
          "Calls to entities that were made at this node, by how they ended.",
          [("outcome", $0.rawValue)])
      }
  }
}

extension Node.Status {
  /// The number of voters, or on a store of members, that may die now, one after the other,
  /// without stopping the cluster.
  package var deathsBorne: Int {
    let voters = hasStore ? members : members.filter(\.isVoter)
    let living = voters.count { $0.state == .up && !$0.isSuspected && !stalled.contains($0.node) }
    return isAccepting ? max(0, living - (hasStore ? 1 : voters.count / 2 + 1)) : 0
  }
}
