package import AloftMembership
package import AloftRaft
package import AloftSimRandom

/// Options of a simulated log.
package struct LogWorldOptions: Sendable {
  package var nodes = 3
  /// The number of events before all faults are healed and the log must become stable.
  package var events = 10_000
  package var faults: [RaftFault] = []
  package var delay = 20_000...2_000_000
  /// Adds a line to the trace for each event.
  package var isTraced = false

  package init() {}
}

/// The result of a simulated log's history.
package struct LogWorldResult: SimResult {
  package var seed: UInt64
  package var events = 0
  package var acknowledged = 0
  package var leaders = 0
  package var changes = 0
  package var snapshots = 0
  /// Snapshots that replaced a state, at a start or from another node.
  package var restored = 0
  package var crashes = 0
  /// Nil if no invariant was violated.
  package var violation: String?
  package var trace: [String] = []

  package init(seed: UInt64) { self.seed = seed }

  package var summary: String {
    "events=\(events) snapshots=\(snapshots) restored=\(restored) leaders=\(leaders) "
      + "changes=\(changes) writes=\(acknowledged) reads=0 crashes=\(crashes)"
  }

  package mutating func add(_ other: LogWorldResult) {
    events += other.events
    acknowledged += other.acknowledged
    leaders += other.leaders
    changes += other.changes
    snapshots += other.snapshots
    restored += other.restored
    crashes += other.crashes
  }
}

enum LogEvent {
  case arrive(from: Int, to: Int, [UInt8])
  case disk(Int, life: Int, DiskLane)
  case timer(Int, life: Int)
  case snapshot(Int, life: Int, index: UInt64, ArraySlice<UInt8>)
  case turnEnd(Int, life: Int)
  case restart(Int)
  case client, misfortune, operation
}

/// The members of one log, with the engine and the storage that nodes have, and all kinds of
/// faults: a test can describe a history step by step, or a seed creates one. After each step the
/// invariants are checked.
package final class LogWorld {
  package let options: LogWorldOptions
  package var random: SimRandom
  package var now: UInt64 = 1_000_000_000
  package let nodes: [LogNode]
  package var result: LogWorldResult
  var agenda = SimEvents<LogEvent>()

  /// Pairs of sender and receiver between which all messages are lost.
  var cuts: Set<Int> = []
  package var loss = 0
  package var duplicates = 0
  package var delay: ClosedRange<Int>
  /// Returns false for messages that are to be lost.
  package var passes: ((NodeID, NodeID, RaftMessage) -> Bool)?
  var isHealed = false
  /// Messages that arrive within this time are handled in one turn, as on a busy loop.
  package var turnNs: UInt64 = 0

  // For the invariants.
  struct Agreed {
    var term: UInt64
    var bytes: [UInt8]
    var state: UInt64
  }
  /// By index; commands only.
  private(set) var agreed: [UInt64: Agreed] = [:]
  package private(set) var greatest: UInt64 = 0
  var leaderOf: [UInt64: NodeID] = [:]
  package var outcomes: [UInt64: LogOutcome] = [:]
  var nextToken: UInt64 = 1
  var proposed: [UInt64: [UInt8]] = [:]

  package init(seed: UInt64, options: LogWorldOptions = LogWorldOptions()) {
    self.options = options
    random = SimRandom(seed: seed)
    result = LogWorldResult(seed: seed)
    delay = options.delay
    nodes = (1...options.nodes).map { LogNode(id: NodeID(rawValue: UInt8($0))) }
    for node in nodes { node.faults = options.faults }
  }

  package subscript(_ number: Int) -> LogNode { nodes[number - 1] }

  package func trace(_ text: @autoclosure () -> String) {
    guard options.isTraced else { return }
    result.trace.append("\((now - 1_000_000_000) / 1_000) us \(text())")
    if result.trace.count > 40_000 { result.trace.removeFirst(20_000) }
  }

  package func violate(_ text: String) {
    trace("VIOLATION \(text)")
    if result.violation == nil { result.violation = text }
  }

  // MARK: Time

  /// Handles the next event; returns false when there is none.
  @discardableResult package func step() -> Bool {
    guard let next = agenda.popFirst() else { return false }
    now = max(now, next.time)
    result.events += 1
    happen(next.event)
    return true
  }

  package func run(for time: UInt64) {
    let end = now + time
    while let next = agenda.nextTime, next <= end, result.violation == nil { step() }
    now = max(now, end)
  }

  /// Returns whether the condition was reached within this number of nanoseconds.
  package func run(within time: UInt64, until isReached: () -> Bool) -> Bool {
    let end = now + time
    while !isReached() {
      guard let next = agenda.nextTime, next <= end, result.violation == nil else {
        now = max(now, end)
        return isReached()
      }
      step()
    }
    return true
  }

  private func happen(_ event: LogEvent) {
    switch event {
    case .arrive(let from, let to, let bytes):
      let node = self[to]
      if isPaused(node, event) { return }
      node.member?.gather(bytes, from: self[from].id, now: now)
      if turnNs == 0 {
        node.member?.flush(now: now)
      } else {
        agenda.add(.turnEnd(to, life: node.life), at: now + turnNs)
      }
      drain(node)
    case .turnEnd(let number, let life):
      let node = self[number]
      // It is a part of the arrival, and mustn't shorten the history.
      result.events -= 1
      guard node.life == life, !isPaused(node, event) else { return }
      node.member?.flush(now: now)
      drain(node)
    case .disk(let number, let life, let lane):
      let node = self[number]
      guard node.life == life, !isPaused(node, event) else { return }
      diskDone(node, lane)
    case .timer(let number, let life):
      let node = self[number]
      guard node.life == life, !isPaused(node, event) else { return }
      node.timerAt = .max
      if let deadline = node.member?.deadline, now >= deadline { node.member?.tick(now: now) }
      drain(node)
    case .snapshot(let number, let life, let index, let image):
      let node = self[number]
      guard node.life == life, !isPaused(node, event) else { return }
      passPart(of: image, index: index, to: node)
    case .restart(let number): start(number)
    case .client: client()
    case .misfortune: misfortune()
    case .operation: operate()
    }
  }

  private func isPaused(_ node: LogNode, _ event: LogEvent) -> Bool {
    guard node.pausedUntil > now else { return false }
    agenda.add(event, at: node.pausedUntil)
    return true
  }

  // MARK: Processes

  /// Starts a node. The first one founds the cluster, unless it has done so.
  package func start(_ number: Int) {
    let node = self[number]
    guard node.member == nil else { return }
    var options = MemberOptions(id: node.id)
    options.faults = RaftFaults(node.faults)
    options.bootstraps = number == 1
    // Small, so that events at the ends of files and pieces happen often.
    (options.fileBytes, options.pieceBytes) = (4_096, 100)
    options.blocks = .simulated
    (options.snapshotEntries, options.keptEntries) = (60, 20)
    options.inflightMax = 120
    (options.pace.messageBytes, options.pace.windowBytes, options.pace.probeBytes) = (
      900, 4_000, 300
    )
    do {
      var found = try LogRecovery(node.files, faults: options.faults)
      try found.check(against: node.mark, faults: options.faults)
      node.life += 1
      (node.state, node.work, node.timerAt, node.leads) = (SimState(), [:], .max, false)
      (node.held, node.end) = ([], nil)
      node.member = RaftMember(found, options: options, seed: random.word())
      trace("\(number) starts")
      drain(node)
    } catch {
      node.end = "\(error)"
      if !node.mayEnd { violate("\(number) doesn't start: \(error)") }
    }
  }

  /// How much of the work in progress is done at a crash.
  package enum Progress { case some, none, torn }

  /// Work in progress may be done in part. With `power`, writes that weren't synced may be lost.
  package func crash(_ number: Int, power: Bool, done: Progress = .some) {
    let node = self[number]
    guard node.member != nil else { return }
    result.crashes += 1
    trace("\(number) \(power ? "loses power" : "is killed")")
    node.mayLose(node.work[.log] ?? [])
    for lane in DiskLane.allCases {
      guard let steps = node.work[lane], done != .none else { continue }
      if done == .torn, case .write(_, _, let bytes) = steps[0] {
        _ = try? node.files.carryOut(steps[0], part: bytes.count / 2)
        continue
      }
      for step in steps.prefix(random.below(steps.count + 1)) {
        let isTorn = random.chance(30)
        let isDone =
          (try? node.files.carryOut(step, part: isTorn ? random.below(2_000) : .max)) != nil
        // As on a real disk, nothing more is done after a failure.
        if isTorn || !isDone { break }
      }
    }
    node.life += 1
    (node.member, node.work, node.leads) = (nil, [:], false)
    if power { node.files.losePower(&random) }
  }

  // MARK: Invariants

  func applied(_ node: LogNode, _ index: UInt64, _ term: UInt64, _ bytes: [UInt8]) {
    let before = node.state.index
    if index <= before { violate("\(node.id.rawValue) applies entry \(index) again") }
    node.state.apply(index, bytes)
    guard let known = agreed[index] else {
      if before != greatest { violate("entry \(greatest) was agreed on and is lost") }
      agreed[index] = Agreed(term: term, bytes: bytes, state: node.state.sum)
      greatest = index
      return
    }
    if known.bytes != bytes || known.term != term {
      violate("\(node.id.rawValue) applies another entry \(index) than the others")
    } else if known.state != node.state.sum {
      violate("\(node.id.rawValue) has another state as of \(index) than the others")
    }
  }

  func acknowledged(_ node: LogNode, _ token: UInt64, _ index: UInt64) {
    result.acknowledged += 1
    guard let bytes = proposed.removeValue(forKey: token) else { return }
    if agreed[index]?.bytes != bytes { violate("entry \(index) isn't what was acknowledged") }
    guard let member = node.member, let term = agreed[index]?.term else { return }
    // The latest members count, whether they are committed or not.
    let voters = member.core.members.voters
    let holders = voters.count { id in
      let log = nodes[Int(id.rawValue) - 1].durable
      return index <= log.base || log.term(at: index) == term
    }
    if 2 * holders <= voters.count {
      violate("entry \(index) is acknowledged with \(holders) of \(voters.count) disks")
    }
  }
}
