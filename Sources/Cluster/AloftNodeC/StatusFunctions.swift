import AloftC
import AloftCluster
import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession
public import CAloft

// `aloft_node.h` is the manual of all of these.

@c @implementation
public func aloft_node_status_get(
  _ node: OpaquePointer!, _ status: UnsafeMutablePointer<aloft_node_status>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let known = try handle.ask { aloft_node_status($0.status, $0.snapshotFigures) }
    unsafe try write(known, to: status, "status")
  }
}

extension aloft_node_status {
  fileprivate init(_ status: ClusterStatus, _ snapshots: SnapshotFigures) {
    self.init()
    snapshot_bytes = snapshots.bytes
    snapshots_put_off = snapshots.putOff
    snapshots_damaged = snapshots.damaged
    node = UInt32(status.identity.id.rawValue)
    leader = UInt32(status.leader?.rawValue ?? 0)
    incarnation = status.identity.incarnation.rawValue
    term = status.term.rawValue
    epoch = status.epoch.rawValue
    is_member = status.isMember ? 1 : 0
    is_accepting = status.isAccepting ? 1 : 0
    is_ready = status.isReady ? 1 : 0
    members = UInt32(status.members.count)
    format_version = UInt32(status.forms)
  }
}

@c @implementation
public func aloft_node_for_each_member(
  _ node: OpaquePointer!,
  _ visit: (@convention(c) (UnsafePointer<aloft_node_member>?, UnsafeMutableRawPointer?) -> Int32)!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.ask(node) { handle in
    guard let visit = unsafe visit else { throw AloftError.null("visit") }
    let status = try handle.ask(\.status)
    for member in status.members.sorted(by: { $0.id < $1.id }) {
      let goesOn = unsafe withStruct(member, in: status) { unsafe visit($0, context) != 0 }
      if !goesOn { break }
    }
    return status.members.count
  }
}

private func withStruct(
  _ member: Member, in status: ClusterStatus, _ body: (UnsafePointer<aloft_node_member>) -> Bool
) -> Bool {
  var told = unsafe aloft_node_member()
  unsafe told.struct_size = MemoryLayout<aloft_node_member>.size
  unsafe told.node = UInt32(member.id.rawValue)
  unsafe told.state =
    switch member.status {
    case .up: UInt32(ALOFT_MEMBER_UP)
    case .leaving: UInt32(ALOFT_MEMBER_LEAVING)
    case .down: UInt32(ALOFT_MEMBER_DOWN)
    case .left: UInt32(ALOFT_MEMBER_LEFT)
    }
  unsafe told.incarnation = member.incarnation.rawValue
  unsafe told.weight = UInt32(member.description.weight)
  unsafe told.role =
    switch member.description.role {
    case .voter: UInt32(ALOFT_ROLE_VOTER)
    case .standby: UInt32(ALOFT_ROLE_STANDBY)
    case .witness: UInt32(ALOFT_ROLE_WITNESS)
    }
  unsafe told.slots = UInt32(status.slotCounts[Int(member.id.rawValue)])
  unsafe told.is_voter = status.roles[member.id] == .voter ? 1 : 0
  unsafe told.is_draining = member.isDraining ? 1 : 0
  unsafe told.is_suspected = status.suspects.contains(member.id) ? 1 : 0
  return unsafe member.name.withCString { name in
    unsafe member.description.address.withCString { address in
      unsafe member.description.zone.withCString { zone in
        unsafe told.name = unsafe name
        unsafe told.address = unsafe address
        unsafe told.zone = unsafe zone
        return unsafe body(&told)
      }
    }
  }
}

@c @implementation
public func aloft_node_member_version(
  _ node: OpaquePointer!, _ member: UInt32, _ text: UnsafeMutablePointer<CChar>!, _ size: Int,
  _ format_version_max: UnsafeMutablePointer<UInt32>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let versions: [NodeID: MemberVersion] = try handle.ask(\.status).versions
    guard let version = versions.first(where: { $0.key.rawValue == member })?.value else {
      throw AloftError(
        ALOFT_ENOENT, "no member has the number \(member): aloft_node_for_each_member lists them")
    }
    unsafe try copy(version.release ?? "", to: text, size)
    unsafe format_version_max?.pointee = UInt32(version.formsMax)
  }
}

@c @implementation
public func aloft_node_slot_owner(_ node: OpaquePointer!, _ slot: UInt32) -> Int32 {
  unsafe ClusterHandle.ask(node) { handle in
    guard slot < Slot.count else {
      throw AloftError(ALOFT_EINVAL, "slot must be below \(Slot.count), not \(slot)")
    }
    return Int(handle.owners[Slot(rawValue: UInt16(slot))].rawValue)
  }
}

@c @implementation
public func aloft_node_address(
  _ node: OpaquePointer!, _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe ClusterHandle.with(node) { unsafe try copy($0.address, to: text, size) }
}

@c @implementation
public func aloft_node_statistics_get(
  _ node: OpaquePointer!, _ statistics: UnsafeMutablePointer<aloft_node_statistics>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let counts: aloft_node_statistics = try handle.askEndpoint { endpoint in
      let (own, messages) = (endpoint.links.statistics, endpoint.statistics)
      var counts: aloft_node_statistics = try handle.ask {
        aloft_node_statistics($0.linkStatistics, messages, $0.sessions.statistics)
      }
      counts.calls_started += own.callsStarted
      counts.calls_answered += own.callsAnswered
      counts.calls_timed_out += own.callsTimedOut
      counts.answers_late += own.answersLate
      return counts
    }
    unsafe try write(counts, to: statistics)
  }
}

extension aloft_node_statistics {
  fileprivate init(
    _ links: LinkStatistics, _ messages: NodeStatistics, _ sessions: SessionStatistics
  ) {
    self.init()
    self.links = links.linksUp - links.linksDown
    links_up = links.linksUp
    links_refused = links.refused.values.reduce(0, +)
    bytes_sent = links.bytesSent
    bytes_received = links.bytesReceived
    messages_sent = messages.messagesOut
    messages_received = messages.messagesIn
    messages_dropped = messages.messagesDropped
    calls_started = links.callsStarted
    calls_answered = links.callsAnswered
    calls_timed_out = links.callsTimedOut
    answers_late = links.answersLate
    heartbeats_sent = links.heartbeatsSent
    heartbeats_received = links.heartbeatsReceived
    topics = UInt64(sessions.topics)
    history_bytes = UInt64(sessions.historyBytes)
    reader_copy_bytes = UInt64(sessions.readerCopyBytes)
    evicted_events = sessions.evictedEvents
  }
}
