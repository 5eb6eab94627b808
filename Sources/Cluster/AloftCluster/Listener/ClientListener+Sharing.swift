import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

/// Shares a node's resources between principals: a client with many requests waits for its own, and
/// doesn't exclude others.
///
/// If a connection's answers aren't read yet, or its principal has its maximum number of requests
/// under way, it isn't read from until there is room. Only writes wait in memory instead. That time
/// counts against a request's limit, and one that has waited too long is refused.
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
  func enterShare(_ connection: ListenerConnection, _ grant: ClientGrant) -> Bool {
    let overload: Overload = sessions?.owner.overload ?? Overload()
    let share = shares[grant.share] ?? PrincipalShare(of: grant.share, overload)
    guard share.connections < options.perPrincipalMax else { return false }
    if isFull {
      guard let other = largest(above: share.connections + 1) else { return false }
      refuse(other, .tooMany)
    }
    shares[grant.share] = share
    connection.grant = grant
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
    if let id: ConnectionID = connection.channel.id { held[id] = nil }
    guard let share = connection.share, let grant = connection.grant else { return }
    while !connection.parked.writes.isEmpty { unpark(connection) }
    share.connections -= 1
    if share.connections == 0 { shares[grant.share] = nil }
  }

  // MARK: Requests

  /// Nil if the next request may begin. One that has to wait is parked, or not read before `goOn`.
  func holdOrRefuse(
    _ connection: ListenerConnection, _ frame: UnsafeRawBufferPointer, in queue: PrincipalQueue
  ) -> FrameParser.Step? {
    let isBehindParked: Bool = queue.isForWrites && !connection.parked.writes.isEmpty
    let hasOwnRoom: Bool = hasRoom(connection)
    if hasOwnRoom, !isBehindParked, hasRoom(queue) {
      guard connection.isQueued, let wait: RequestWait = connection.pause,
        unsafe !admit(frame, of: connection, from: queue, wait)
      else { return nil }
      return connection.isOver ? .over : .taken
    }
    let wait: RequestWait =
      connection.pause
      ?? RequestWait(
        time: loop.machine.now(), index: max(ticks.earlier.index, connection.welcomeIndex))
    if hasOwnRoom, queue.isForWrites,
      parkedBytes + queue.parkedBytes + frame.count <= ParkedWrites.bytesMax,
      sessions?.owner.store.has(.writesUnparked) == false
    {
      park(ParkedWrites.Write(frame: unsafe Array(frame), wait: wait), of: connection, in: queue)
      return connection.isOver ? .over : .taken
    }
    if !hasOwnRoom || isBehindParked {
      connection.waits = .forItself
    } else {
      connection.isQueued = true
      connection.waits = .forOthers
      queue.waiting.append(connection)
    }
    connection.pause = wait
    if let id: ConnectionID = connection.channel.id { held[id] = connection }
    connection.channel.pauseReading()
    return .later
  }

  /// Refuses a request whose turn has come too late, and returns false then.
  private func admit(
    _ frame: UnsafeRawBufferPointer, of connection: ListenerConnection, from queue: PrincipalQueue,
    _ wait: RequestWait
  ) -> Bool {
    guard let call: ClientCall = unsafe call(in: frame, of: connection, wait) else { return true }
    let age = RequestAge(word: unsafe ClientWriteMark.age(in: frame), readAt: wait.time)
    let now: UInt64 = loop.machine.now()
    if queue.limit.admits(age, of: queue.source, deadline: call.deadline, now: now) { return true }
    shed(call, waiting: queue.requests)
    return false
  }

  /// Enough of a waiting request to refuse it; nil if it is malformed.
  private func call(
    in frame: UnsafeRawBufferPointer, of connection: ListenerConnection, _ wait: RequestWait
  ) -> ClientCall? {
    var reader = unsafe ByteReader(UnsafeRawBufferPointer(rebasing: frame.dropFirst()))
    guard let number: UInt32 = try? reader.number(), let limit: UInt32 = try? reader.number() else {
      return nil
    }
    return ClientCall(
      connection, number, in: nil, limitMs: limit, from: wait.time, bytes: 0, isQuestion: false)
  }

  private func shed(_ call: ClientCall, waiting: Int) {
    guard let owner: SessionOwner = sessions?.owner else { return }
    statistics.requests += 1
    loop.limits.report("principalLimits", "a client's request has failed as busy")
    answer(call, owner.shed.refuse(at: .principal, waiting: waiting))
  }

  /// Each of these conditions ends with the end of a request, or with `writable`.
  private func hasRoom(_ connection: ListenerConnection) -> Bool {
    let expected = connection.questions * connection.answerBytes
    return !connection.channel.isBlocked && connection.requests < options.requestsMax
      && connection.parked.writes.count < options.requestsMax
      && (connection.questions == 0 || expected < options.answerBytesMax)
  }

  private func hasRoom(_ queue: PrincipalQueue) -> Bool {
    queue.requests == 0
      || queue.requests < options.requestsPerPrincipalMax
        && queue.bytes < options.requestBytesPerPrincipalMax
  }

  func begin(_ call: ClientCall) {
    call.connection.requests += 1
    if call.isQuestion { call.connection.questions += 1 }
    call.queue?.requests += 1
    call.queue?.bytes += call.bytes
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
    guard let queue: PrincipalQueue = call.queue else { return }
    queue.requests -= 1
    queue.bytes -= call.bytes
    if queue.waiting.first != nil { queue.limit.noteProgress(now: loop.machine.now()) }
    goOnSoon(queue)
  }

  // MARK: Parked writes

  private func park(
    _ write: ParkedWrites.Write, of connection: ListenerConnection, in queue: PrincipalQueue
  ) {
    parkedBytes += write.frame.count
    queue.parkedBytes += write.frame.count
    connection.parked.append(write)
    if connection.parked.writes.count == 1 { return beginParked(of: connection, in: queue) }
    // While the storage stands still, a client gives its writes up and sends others.
    while connection.parked.writes.count > 1, let first = connection.parked.writes.first,
      let call: ClientCall = unsafe first.frame.withUnsafeBytes({
        unsafe self.call(in: $0, of: connection, first.wait)
      }), call.deadline < write.wait.time
    {
      unpark(connection)
      shed(call, waiting: queue.requests)
    }
  }

  private func unpark(_ connection: ListenerConnection) {
    let bytes: Int = connection.parked.removeFirst().frame.count
    parkedBytes -= bytes
    connection.share?.writes.parkedBytes -= bytes
  }

  /// Begins those for which the queue has room. The connection then waits with the next one.
  private func beginParked(of connection: ListenerConnection, in queue: PrincipalQueue) {
    while !connection.isOver, let write: ParkedWrites.Write = connection.parked.writes.first {
      guard hasRoom(queue) else {
        queue.waiting.append(connection)
        break
      }
      unpark(connection)
      unsafe write.frame.withUnsafeBytes {
        guard unsafe admit($0, of: connection, from: queue, write.wait) else { return }
        unsafe take($0, of: connection, RequestArrival(queue: queue, wait: write.wait))
      }
    }
    if connection.waits == .forItself, !connection.isOver { goOnSoon(connection) }
  }

  // MARK: Going on

  /// How many of a principal's connections go on in one turn of the loop.
  private static let resumedMax: Int = 32

  /// A connection leaves the queue only when its request can begin, so none loses its place.
  private func goOnSoon(_ queue: PrincipalQueue) {
    guard queue.waiting.first != nil, !queue.isDue, hasRoom(queue) else { return }
    queue.isDue = true
    loop.executeUnrefused { [weak self] in
      queue.isDue = false
      guard let self else { return }
      for _ in 0..<Self.resumedMax {
        guard hasRoom(queue), let next: ListenerConnection = queue.waiting.next() else { return }
        if queue.isForWrites, !next.parked.writes.isEmpty {
          beginParked(of: next, in: queue)
        } else {
          next.waits = .no
          goOn(next)
        }
      }
      goOnSoon(queue)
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
      (connection.pause, connection.isQueued) = (nil, false)
      if let id: ConnectionID = connection.channel.id { held[id] = nil }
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
