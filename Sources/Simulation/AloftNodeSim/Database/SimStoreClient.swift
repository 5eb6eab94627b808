import AloftEngine
import AloftJournalSim
import AloftLog
import AloftMembership
import AloftPostgres
import AloftSession
import AloftSim
import AloftSimRandom

/// One connection to a simulated database, and its thread. A job reaches the server after a delay,
/// and takes effect there at one moment.
final class SimStoreClient: StoreClient, JobThread, @unchecked Sendable {
  // @unchecked: a world has one thread.

  /// What becomes of the calls of the present job.
  private enum Fate { case answered, answerLost, failed }

  /// What the database may refuse a statement.
  private enum Need { case journal, log, leaderRow, space }

  private let database: SimDatabase
  private let history: StoreHistory
  private let host: Int
  private let driver: SimDriver
  private let silence: UInt64
  /// Each runs its work, and returns what reports the result.
  private var jobs: [() -> () -> Void] = []
  private var fate: Fate = .answered
  private var isInterrupted: Bool = false
  /// How long the server's disk delays the present job's answer.
  private var diskNs: Int = 0
  private var isConnected: Bool = false
  /// The server that the connection leads to; nil until it is verified.
  private var verified: UInt64?
  private var lastImage: (slot: Slot, index: UInt64)?

  /// As the schema's functions set it.
  private static let lockTimeout: UInt64 = 1_000_000_000
  private static let broken = PostgresError("the connection has broken")

  init(
    _ database: SimDatabase, _ history: StoreHistory, from host: Int, _ driver: SimDriver,
    silenceMs: Int
  ) {
    (self.database, self.history, self.host, self.driver) = (database, history, host, driver)
    silence = UInt64(silenceMs) * 1_000_000
  }

  private var world: SimWorld { driver.world }

  // MARK: The thread

  func run<Value: Sendable>(
    _ work: @escaping @Sendable () -> Value, thenOn loop: EventLoop,
    _ done: @escaping @Sendable (Value) -> Void
  ) {
    jobs.append { [driver] in
      let value: Value = driver.onThread(of: loop, work)
      return { loop.executeUnrefused { done(value) } }
    }
    if jobs.count == 1 { send() }
  }

  func end() {}

  private func send() {
    // What a process has sent before it was killed still arrives.
    let (isSent, sentAt): (Bool, UInt64) = (!driver.isKilled, world.now)
    travel { [self] in arrive(isSent: isSent, sentAt: sentAt) }
  }

  private func travel(_ then: @escaping () -> Void) {
    let wayNs: Int = world.random.in(database.latency) + Int(driver.process.distance)
    world.after(nanoseconds: wayNs + diskNs, then)
    diskNs = 0
  }

  private func arrive(isSent: Bool, sentAt: UInt64) {
    let isAway: Bool = world.now < database.unreachableUntil[host] ?? 0
    let isHeld: Bool = isAway || world.now < database.lockedUntil
    let patience: UInt64 = isAway ? silence : Self.lockTimeout
    if isHeld, isSent, !isInterrupted, world.now < sentAt + patience {
      return database.sim.after(ms: 5...15) { self.arrive(isSent: isSent, sentAt: sentAt) }
    }
    if isHeld || !isSent || world.now < database.downUntil {
      fate = .failed
    } else {
      fate = world.random.chance(database.lostAnswers) ? .answerLost : .answered
    }
    let report: () -> Void = jobs[0]()
    travel { [self] in
      report()
      jobs.removeFirst()
      if !jobs.isEmpty { send() }
    }
  }

  // MARK: The connection

  func interrupt() { isInterrupted = true }

  func connect() throws {
    guard fate != .failed else { throw Self.broken }
    if isConnected { return }
    guard hasSpareConnection else { throw PostgresError("sorry, too many clients already") }
    (isConnected, database.connections) = (true, database.connections + 1)
  }

  private var hasSpareConnection: Bool { database.connections < database.connectionsMax }

  func close() {
    if isConnected { database.connections -= 1 }
    (isConnected, verified) = (false, nil)
  }

  func leaveServer() { close() }

  func replaceConnection() { if hasSpareConnection { verified = nil } }

  /// Its path loses packets of all sizes alike, which the call after this one notices.
  func probe() {}

  /// Runs a statement on the verified server.
  private func statement<Value>(needs: Set<Need> = [], _ body: (SimTables) -> Value) throws -> Value
  {
    do {
      try connect()
      if verified != history.current.findings.server { try verify() }
      guard verified == database.server, database.tables.journal.lastIndex >= history.current.index
      else { throw Self.broken }
      try checkRefusal(of: needs)
      let value: Value = body(database.tables)
      guard fate == .answered else { throw Self.broken }
      return value
    } catch let error as PostgresError where error.isRefusal {
      throw error
    } catch {
      close()
      throw error
    }
  }

  private func checkRefusal(of needs: Set<Need>) throws(PostgresError) {
    if needs.contains(.journal) && database.isJournalLocked
      || needs.contains(.log) && database.isLogLocked
      || needs.contains(.leaderRow) && database.rowLockNs > Self.lockTimeout
    {
      diskNs = Int(Self.lockTimeout)
      throw PostgresError("canceling statement due to lock timeout", state: "55P03")
    }
    if needs.contains(.space), database.isFull {
      throw PostgresError("could not extend file: No space left on device", state: "53100")
    }
  }

  private func verify() throws {
    try checkRefusal(of: [.log])
    let (known, tables): (StoreHistory.State, SimTables) = (history.current, database.tables)
    let lacksEntries: Bool =
      known.head.map { tables.journal.lacks(stream: $0.stream, number: $0.number) } ?? false
    let lacksChanges: Bool = tables.lacksChanges(known)
    let hasGoneBack: Bool = tables.journal.lastIndex < known.index || lacksEntries || lacksChanges
    if hasGoneBack || database.server != known.findings.server {
      raiseSequence(above: known.index, mayHaveGoneBack: hasGoneBack)
    }
    if lacksChanges { throw PostgresError.lostChanges }
    history.note(
      server: database.server, identity: database.server, hasLossMark: false,
      lacks: lacksEntries ? known.head : nil)
    verified = database.server
  }

  private func raiseSequence(above floor: UInt64, mayHaveGoneBack: Bool) {
    let wallMs: UInt64 = (NodeSim.wallOffset + world.now) / 1_000_000
    database.tables.raiseSequence(
      above: floor, mayHaveGoneBack: mayHaveGoneBack, wallMs: wallMs, &world.random)
  }

  // MARK: The log of members

  func prepare() throws { try statement { _ in } }

  func skipIndexes(beyond known: UInt64) throws {
    try statement { _ in raiseSequence(above: known, mayHaveGoneBack: true) }
  }

  func perform(_ request: LogCall) throws -> LogReading {
    let caller: StoreLeader = request.caller
    if case .seize = request.intent, caller.node.rawValue == 0, caller.term != 0 {
      try skipIndexes(beyond: caller.last)
    }
    var isPostponed: Bool = false
    if case .propose = request.intent { isPostponed = database.isLogLocked && !caller.hasResigned }
    let call: LogCall = isPostponed ? LogCall(.propose([], snapshot: []), by: caller) : request
    var needs: Set<Need> = isPostponed ? [] : [.log]
    if case .seize = request.intent { needs.insert(.leaderRow) }
    var reading: LogReading = try statement(needs: needs) { _ in
      let answer: (reading: LogReading, waitNs: Int) = database.perform(call)
      diskNs = answer.waitNs
      return answer.reading
    }
    reading.isPostponed = isPostponed && reading.leader.holder == caller.holder
    reading.isReplicated = isLastEntryReplicated
    try history.note(reading)
    return reading
  }

  // MARK: Sessions

  var isLastEntryReplicated: Bool { database.standby == .synchronous && !database.isStandbyAway }

  func open(_ stream: StreamOpening) throws -> JournalOutcome {
    let outcome: JournalOutcome = try statement(needs: [.space]) { $0.journal.open(stream) }
    try history.note(outcome, head: stream.slots.isEmpty ? nil : (stream.id, 0))
    return outcome
  }

  func append(_ entry: [UInt8], after position: StreamPosition) throws -> JournalOutcome {
    let outcome: JournalOutcome = try statement(needs: [.journal, .space]) { tables in
      tables.appends += 1
      diskNs = database.commit(bytes: entry.count)
      return tables.journal.append(entry, after: position)
    }
    try history.note(outcome, head: (position.stream, position.number + 1))
    return outcome
  }

  func load(_ slots: SlotMask, below end: UInt64, _ take: (JournalRow) -> Bool) throws {
    try statement(needs: [.journal]) { tables in
      tables.journal.load(slots, below: end) { row in
        if case .image(let slot, _, _) = row { database.sim.imageLoadedAt[slot] = world.now }
        return take(row)
      }
    }
  }

  func measure(_ slots: SlotMask) throws -> SlotSizes {
    try statement(needs: [.journal]) { $0.journal.measure(slots) }
  }

  func checkpoint(_ images: [SlotImage], at position: StreamPosition) throws -> JournalOutcome {
    let outcome: JournalOutcome = try afterImages(.space) { $0.checkpoint(images, at: position) }
    if outcome != .lost, let last = images.last { lastImage = (last.slot, position.index) }
    return outcome
  }

  func trim(_ slots: SlotMask, at position: StreamPosition, isWhole: Bool) throws -> JournalOutcome
  {
    try afterImages(.journal) { $0.trim(slots, at: position, isWhole: isWhole) }
  }

  func sweep(segmentBytes: Int, stepBytes: Int) throws -> JournalOutcome {
    try statement(needs: [.journal]) {
      $0.journal.sweep(segmentBytes: segmentBytes, stepBytes: stepBytes)
    }
  }

  /// Only on a server that has the images which this connection has stored.
  private func afterImages(
    _ need: Need, _ body: (SimJournal) -> JournalOutcome
  ) throws -> JournalOutcome {
    let outcome: JournalOutcome = try statement(needs: [need]) { tables in
      let lacks: Bool? = lastImage.map { tables.journal.lacksImage(of: $0.slot, index: $0.index) }
      return lacks == true ? .lost : body(tables.journal)
    }
    if outcome == .lost { lastImage = nil }
    return outcome
  }
}
