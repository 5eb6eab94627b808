import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

/// Shares a node's resources between principals: a client with many requests waits for its own, and
/// doesn't exclude others.
///
/// If a connection's answers aren't read yet, or its principal has its maximum number of requests
/// under way, it isn't read from until there is room. That time counts against a request's limit,
/// and one that would be late is refused.
extension ClientListener {
  // MARK: Connections

  private var isFull: Bool { members.count >= options.connectionsMax || gate.isNearlyFull }

  /// Whether a principal has less than its share. When all connections are in use, it must have
  /// fewer than another one.
  func hasRoom(for principal: Principal) -> Bool {
    let connections = shares[principal]?.connections ?? 0
    guard connections < options.perPrincipalMax else { return false }
    return !isFull || largest(above: connections + 1) != nil
  }

  /// Adds an authenticated connection; returns false when its principal has its share.
  func enterShare(_ connection: ListenerConnection) -> Bool {
    let share = shares[connection.principal] ?? PrincipalShare()
    guard share.connections < options.perPrincipalMax else { return false }
    if isFull {
      guard let other = largest(above: share.connections + 1) else { return false }
      refuse(other, .tooMany)
    }
    shares[connection.principal] = share
    share.connections += 1
    connection.share = share
    connection.place = members.count
    members.append(connection)
    statistics.connections += 1
    return true
  }

  /// A connection of a principal that has many: the largest of some that are picked at random,
  /// among which the one with the most is likely to be.
  private func largest(above connections: Int) -> ListenerConnection? {
    func size(_ connection: ListenerConnection) -> Int { connection.share?.connections ?? 0 }
    return (0..<16).compactMap { _ in members.randomElement() }
      .filter { size($0) > connections }.max { size($0) < size($1) }
  }

  func leaveShare(_ connection: ListenerConnection) {
    statistics.connections -= 1
    if let last = members.popLast(), last !== connection {
      members[connection.place] = last
      last.place = connection.place
    }
    held[connection.channel.id] = nil
    guard let share = connection.share else { return }
    connection.dropTicket()
    share.connections -= 1
    if share.connections == 0 { shares[connection.principal] = nil }
  }

  // MARK: Requests

  /// Nil if the next request may begin. One that has to wait isn't read before `goOn`.
  func holdOrRefuse(
    _ connection: ListenerConnection, _ frame: UnsafeRawBufferPointer
  ) -> FrameParser.Step? {
    switch unsafe frame.first.flatMap(ClientFrameKind.init) {
    case .newID, .write, .repeatedWrite, .query, .subscribe: break
    default: return nil
    }
    guard let share = connection.share else { return nil }
    if !hasRoom(connection) {
      connection.waits = .forItself
      connection.dropTicket()
    } else if !hasRoom(share) {
      if unsafe connection.ticket == nil && !admit(frame, of: connection, to: share) {
        return connection.isOver ? .over : .taken
      }
      connection.waits = .forOthers
      share.waiting.append(connection)
    } else {
      return nil
    }
    if connection.waitsSince == nil {
      connection.waitsSince = max(ticks.earlier.index, connection.welcomeIndex)
      connection.heldAt = loop.machine.now()
    }
    held[connection.channel.id] = connection
    connection.channel.pauseReading()
    return .later
  }

  /// Enters a request into the share's backlog, or refuses it and returns false.
  private func admit(
    _ frame: UnsafeRawBufferPointer, of connection: ListenerConnection, to share: PrincipalShare
  ) -> Bool {
    let now: UInt64 = loop.machine.now()
    var reader = unsafe ByteReader(UnsafeRawBufferPointer(rebasing: frame.dropFirst()))
    if let number: UInt32 = try? reader.number(), let limit: UInt32 = try? reader.number(),
      let owner: SessionOwner = sessions?.owner, !owner.store.has(.queuesUnbounded)
    {
      let call = ClientCall(
        connection, number, limitMs: limit, now: now, bytes: 0, isQuestion: false)
      guard share.backlog.admits(deadline: call.deadline, now: now) else {
        statistics.requests += 1
        answer(call, owner.shed.refuse(at: .principal, waiting: share.requests))
        return false
      }
    }
    connection.ticket = share.backlog.enter(cost: frame.count, now: now)
    return true
  }

  /// Each of these conditions ends with the end of a request, or with `writable`.
  private func hasRoom(_ connection: ListenerConnection) -> Bool {
    let expected = connection.questions * connection.answerBytes
    return !connection.channel.isBlocked && connection.requests < options.requestsMax
      && (connection.questions == 0 || expected < options.answerBytesMax)
  }

  private func hasRoom(_ share: PrincipalShare) -> Bool {
    share.requests == 0
      || share.requests < options.requestsPerPrincipalMax
        && share.bytes < options.requestBytesPerPrincipalMax
  }

  func begin(_ call: ClientCall) {
    call.connection.requests += 1
    if call.isQuestion { call.connection.questions += 1 }
    call.share?.requests += 1
    call.share?.bytes += call.bytes
  }

  func end(_ call: ClientCall, _ outcome: SessionOutcome, _ view: SessionView?) {
    let connection = call.connection
    connection.requests -= 1
    if call.isQuestion {
      connection.questions -= 1
      // A larger size counts at once, a smaller one gradually.
      let bytes = unsafe view?.bytes.count ?? 0
      connection.answerBytes = max(bytes, (7 * connection.answerBytes + bytes) / 8)
    }
    answer(call, outcome, view)
    if connection.waits == .forItself, !connection.isOver { goOnSoon(connection) }
    guard let share = call.share else { return }
    share.requests -= 1
    share.bytes -= call.bytes
    if let ticket: Backlog.Ticket = call.ticket {
      share.backlog.leave(ticket, with: outcome, deadline: call.deadline, now: loop.machine.now())
    }
    goOnSoon(share)
  }

  /// How many of a principal's connections go on in one turn of the loop.
  private static let resumedMax: Int = 32

  /// A connection leaves the queue only when its request can begin, so none loses its place.
  private func goOnSoon(_ share: PrincipalShare) {
    guard share.waiting.first != nil, !share.isDue, hasRoom(share) else { return }
    share.isDue = true
    loop.executeUnrefused { [weak self] in
      share.isDue = false
      guard let self else { return }
      for _ in 0..<Self.resumedMax {
        guard hasRoom(share), let next: ListenerConnection = share.waiting.next() else { return }
        next.waits = .no
        goOn(next)
      }
      goOnSoon(share)
    }
  }

  /// Not at once, because the answer of another connection's request may be in progress.
  func goOnSoon(_ connection: ListenerConnection) {
    connection.waits = .no
    ready.append(connection)
    guard ready.count == 1 else { return }
    loop.executeUnrefused { [weak self] in
      guard let self else { return }
      let ready = ready
      self.ready = []
      for connection in ready { goOn(connection) }
    }
  }

  private func goOn(_ connection: ListenerConnection) {
    guard !connection.isOver else { return }
    let isWellFormed = unsafe connection.parser.goOn {
      unsafe show(connection, $0)
    }
    if connection.isOver { return }
    if !isWellFormed { return refuse(connection, .malformed) }
    if connection.waits == .no {
      connection.waitsSince = nil
      connection.heldAt = nil
      held[connection.channel.id] = nil
      connection.channel.resumeReading()
    }
  }

  private static let assureInterval: UInt64 = 100_000_000

  /// Clients that have to wait hear at intervals that the node is up, because their own pings
  /// aren't read.
  func assure(_ now: UInt64) {
    guard !held.isEmpty, now >= assuredAt + Self.assureInterval else { return }
    assuredAt = now
    for connection in held.values { assure(connection) }
  }

  func assure(_ connection: ListenerConnection) {
    var frame = ByteWriter(.pong)
    frame.put(UInt32(0))
    if !connection.channel.isBlocked { connection.channel.send(frame.finish()) }
  }
}
