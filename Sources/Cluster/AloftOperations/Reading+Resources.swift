import AloftCluster
import AloftFigures
import AloftLinks
import AloftLog
import AloftNode

/// The figures of a node's disk, memory and certificates.
extension Reading {
  static func all(of resources: NodeResources) -> [Reading] {
    var all: [Reading] = [
      .level(
        "session_memory_bytes", resources.sessionBytes,
        "Bytes of the sessions. All but the uncounted ones count against --session-memory."),
      .level(
        "session_memory_limit_bytes", resources.sessionBytesMax, "The limit of --session-memory."),
      .level(
        "session_uncounted_bytes", resources.uncountedBytes,
        "The part of the sessions' memory beyond the limit: keys, writers and attachments."),
      .total(
        "session_refused_for_memory", resources.refusedForMemory,
        "Writes refused because of the memory limit."),
      .level(
        "session_key_bytes", resources.keyBytes,
        "Bytes of callers' idempotency keys, which are part of the uncounted bytes."),
      Reading(
        name: "aloft_lease_seconds", value: .level(Double(resources.leaseMs) / 1e3),
        help: "The length of this node's lease. A failover takes about as long."),
      .level("topics", resources.statistics.topics, "Topics in this node's memory."),
      .level(
        "topic_history_bytes", resources.statistics.historyBytes,
        "Bytes of topics' histories: the part of the sessions' memory that can give way."),
      .level(
        "topic_reader_copy_bytes", resources.statistics.readerCopyBytes,
        "Bytes of the events that this node has copied for its readers."),
      .total(
        "topic_evicted_events", resources.statistics.evictedEvents,
        "Events that this node has dropped from its topics because memory was short."),
    ]
    if let log: LogHealth = resources.log { all += Self.all(of: log) }
    if let store: StoreFigures = resources.store { all += Self.all(of: store) }
    for (name, lag) in resources.lags.sorted(by: { $0.key < $1.key }) {
      let help: String = "Entries that a member has yet to confirm; on the leader only."
      all.append(.level("log_member_lag_entries", Int(clamping: lag), help, [("member", name)]))
    }
    all += resources.links.map {
      .level(
        "link_broken", $0.isBroken ? 1 : 0,
        "1 while a member that is up has been out of reach for a second.", [("member", $0.member)])
    }
    all += resources.links.map {
      .total(
        "link_stalls", $0.stalls, "Links that were replaced because they carried no data.",
        [("member", $0.member)])
    }
    guard let expiry: CertificateExpiry = resources.certificates else { return all }
    for (kind, time) in [("node", expiry.node), ("authority", expiry.authority)] {
      all.append(
        .level(
          "certificate_expiry_timestamp_seconds", time,
          "When a certificate expires, in seconds since 1970.", [("certificate", kind)]))
    }
    return all
  }

  private static func all(of store: StoreFigures) -> [Reading] {
    [
      .total("store_failures", store.failures, "Calls to the store that have failed."),
      .level(
        "store_replicated", store.isReplicated ? 1 : 0,
        "1 while the store accepts replicated sessions."),
      .level("store_slots_loading", store.absentSlots, "Own slots that are not in memory yet."),
      .level("store_sessions_held", store.sessions, "Open sessions in this node's memory."),
    ]
  }

  private static func all(of log: LogHealth) -> [Reading] {
    var all: [Reading] = [
      .total("log_syncs", log.syncs, "Writes of the log that were synced."),
      Reading(
        name: "aloft_log_sync_seconds_total",
        value: .totalSeconds(Double(log.syncTotalMicroseconds) / 1e6),
        help: "Total duration of the log's writes and syncs."),
      Reading(
        name: "aloft_log_stalled_seconds", value: .level(Double(log.stalledMilliseconds) / 1e3),
        help: "How long the disk has been busy without finishing a write."),
      .level("log_disk_low", log.isLowOnSpace ? 1 : 0, "1 while the log's disk is nearly full."),
      .total(
        "log_refused_for_disk", log.refusedForDisk, "Writes refused for lack of disk space."),
    ]
    if let free: UInt64 = log.freeBytes {
      all.append(.level("log_disk_free_bytes", Int(clamping: free), "Free space for the log."))
    }
    return all
  }
}
