import AloftMembership

/// Requests that no node can answer at present, by their sessions' slots.
///
/// A slot's requests stay while it has no owner, or while this node owns it and doesn't serve it
/// yet. Another owner doesn't say when it begins to serve. So one request at a time probes that
/// node, and the rest follow when it has answered, or after a pause that doubles.
struct WaitingRequests {
  private struct Group {
    var requests: ArraySlice<PendingRequest> = []
    /// The node that has refused them last.
    var server: NodeID?
    var retryAt: UInt64 = .max
  }

  /// Further requests are answered at once with what is known.
  static let countMax: Int = 1 << 16
  private static let pauseMinNs: UInt64 = 10_000_000
  /// The longest pause is 160 ms, which is short beside a failover.
  private static let doublingsMax: Int = 4

  /// By the place in the sessions' IDs. No group is empty.
  private var groups: [UInt16: Group] = [:]
  /// Nodes that may answer now what they have refused.
  private var recovered: Set<NodeID> = []
  /// No request has a deadline before this time.
  private var deadline: UInt64 = .max
  private(set) var count: Int = 0
  /// Of those that wait for room on a link.
  private(set) var bytes: Int = 0

  mutating func add(_ request: PendingRequest, now: UInt64) {
    let pauseNs: UInt64 = Self.pauseMinNs << min(request.waits, Self.doublingsMax)
    var group: Group = groups.removeValue(forKey: request.id.place) ?? Group()
    group.requests.append(request)
    // Requests that were meant for another node are due at once.
    let isStale: Bool = group.requests.count > 1 && group.server != request.server
    group.retryAt = min(group.retryAt, isStale ? now : now + pauseNs)
    group.server = request.server
    groups[request.id.place] = group
    request.waits += 1
    count += 1
    bytes += request.bytesHeld
    deadline = min(deadline, request.deadline)
  }

  mutating func noteRecovery(of node: NodeID) { if count > 0 { recovered.insert(node) } }

  /// Removes the requests that are worth another attempt.
  mutating func takeDue(at owner: SessionOwner, now: UInt64) -> [PendingRequest] {
    guard count > 0, owner.isAccepting else { return [] }
    var due: [UInt16] = []
    var probes: [NodeID: (waits: Int, place: UInt16)] = [:]
    for (place, group) in groups {
      let first: PendingRequest = group.requests[group.requests.startIndex]
      guard let server: NodeID = owner.server(of: first.id) else { continue }
      if server != group.server {
        due.append(place)
      } else if server == owner.identity.id {
        if first.id.slot.map({ owner.standing($0) == nil }) ?? true { due.append(place) }
      } else if now >= group.retryAt || recovered.contains(server) {
        due.append(place)
      } else if probes[server].map({ (first.waits, place) < $0 }) ?? true {
        probes[server] = (first.waits, place)
      }
    }
    recovered = []
    let all: [PendingRequest] = due.sorted().flatMap { take(.max, from: $0) }
    return all + probes.values.map(\.place).sorted().flatMap { take(1, from: $0) }
  }

  /// Removes the requests whose time is over.
  mutating func takeOverdue(now: UInt64) -> [PendingRequest] {
    guard now >= deadline else { return [] }
    deadline = .max
    var overdue: [PendingRequest] = []
    for (place, group) in groups {
      let left: ArraySlice<PendingRequest> = group.requests.filter { $0.deadline > now }
      deadline = left.reduce(deadline) { min($0, $1.deadline) }
      if left.count == group.requests.count { continue }
      overdue += group.requests.filter { $0.deadline <= now }
      if left.isEmpty { groups[place] = nil } else { groups[place]?.requests = left }
    }
    forget(overdue[...])
    return overdue.sorted { $0.deadline < $1.deadline }
  }

  private mutating func take(_ most: Int, from place: UInt16) -> ArraySlice<PendingRequest> {
    let taken: ArraySlice<PendingRequest> = groups[place]?.requests.prefix(most) ?? []
    groups[place]?.requests.removeFirst(taken.count)
    if groups[place]?.requests.isEmpty == true { groups[place] = nil }
    forget(taken)
    return taken
  }

  private mutating func forget(_ requests: ArraySlice<PendingRequest>) {
    count -= requests.count
    for request in requests { bytes -= exchange(&request.bytesHeld, with: 0) }
    assert(count >= groups.count && bytes >= 0)
  }
}
