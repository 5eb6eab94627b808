import AloftQueue

/// Asks a loop's connections to finish, and ends those that don't do so themselves.
final class ConnectionDrain {
  private unowned let loop: EventLoop
  /// Calls of handlers that wait on the loop's work list.
  private var untold: Int = 0
  /// The clients that aren't read, so that they add nothing to the mailboxes' backlog.
  private var paused: Set<ConnectionID> = []
  /// Those of them that close when their answers are written, in the order in which they came.
  private var held: [ConnectionID] = []
  /// From the clients' `draining` until the held ones close.
  private var isHolding: Bool = false
  /// Those that were told before the mailboxes' answers.
  private var toldEarly: Set<ConnectionID> = []
  /// How those have asked to end before then; nil from then on.
  private var postponed: [ConnectionID: OutputReserve.Ending]? = [:]
  /// Those whose tasks are about to have them held.
  private var expected: Set<ConnectionID> = []
  /// Those of them whose tasks did so when they were no longer waited for.
  private var late: Set<ConnectionID> = []
  /// Held ones that have left their groups, and still take the broadcasts that are on their way.
  private var leaving: Set<ConnectionID> = []
  /// Those that are counted as cut off already.
  private var counted: Set<ConnectionID> = []
  /// The held ones that the shutdown has closed.
  private var released: Set<ConnectionID> = []
  /// The held ones for which a mailbox, a pool or a job may have had an answer.
  private var addressed: Set<ConnectionID> = []
  /// The held ones whose work went on when the last round of answers began, and their leases.
  private var working: [ConnectionID] = []
  private var leases: [ConnectionID: [RequestLease]] = [:]
  /// A client that takes none of its output for so long doesn't hold up the others.
  var stuckAfterMs: UInt64 = .max

  init(_ loop: EventLoop) { self.loop = loop }

  /// Whether a connection is held, or about to be.
  var expectsAnswers: Bool { !held.isEmpty || !expected.isEmpty || untold > 0 }

  /// How many connections have yet to be told, or to be held.
  func countUndecided() -> Int {
    expected = expected.filter(loop.isOpen)
    return untold + expected.count
  }

  /// Whether a client that isn't read has queued output and isn't stuck; nil if all are read.
  var hasQueuedOutput: Bool? {
    paused.isEmpty ? nil : paused.contains { loop.queuedBytes($0) > 0 && !isStuck($0) }
  }

  func countPresumedAnswered() -> PresumedAnswered {
    PresumedAnswered(
      all: released.intersection(addressed).union(late).subtracting(counted).count,
      late: late.subtracting(counted).count)
  }

  func heldWithWork() -> [ConnectionID] {
    held.filter { loop.causes.hasUnfinished($0) && loop.isOpen($0) }
  }

  func leasesOfHeld() -> [RequestLease] {
    let all: [RequestLease] = RequestLease.all(on: loop)
    if all.isEmpty { return [] }
    let clients: Set<ConnectionID> = Set(all.map(\.client)).intersection(held)
    return all.filter { clients.contains($0.client) && loop.isOpen($0.client) }
  }

  /// Before a round of answers. What finishes after the last one has begun may answer too late.
  func noteUnfinishedWork() {
    working = heldWithWork()
    leases = Dictionary(grouping: leasesOfHeld(), by: \.client)
  }

  /// After its `closed`, in which a program returns the leases that last as long as a connection.
  func connectionEnded(_ id: ConnectionID) {
    guard released.contains(id), let held: [RequestLease] = leases[id] else { return }
    if held.contains(where: { $0.endsWithRequest && $0.isLent }) { count(id) }
  }

  /// The leases hold their pools, and those the loop.
  func loopEnds() { leases = [:] }

  /// Has the clients send no more requests, while those that they have sent are answered.
  func stopRequests() {
    callOpen(.clients) { [self] id, handler in
      if handler.isProgram, !mayBeAnswered(id) {
        toldEarly.insert(id)
        loop.activity.during(LoopCall(.draining, id.rawValue)) { handler.draining(id) }
      } else if !handler.willDrain(id) {
        pause(id)
      }
    }
  }

  /// Who is still connecting is asked when it opens.
  func tell(_ scope: OpenConnections.Scope) {
    isHolding = scope == .clients
    loop.callEach(Array(postponed.take() ?? [:])) { loop, entry in
      if entry.value == .close { loop.close(entry.key) } else { loop.finishWriting(entry.key) }
    }
    callOpen(scope) { [self] id, handler in
      if scope == .clients, toldEarly.contains(id) { return }
      loop.activity.during(LoopCall(.draining, id.rawValue)) { handler.draining(id) }
      guard held.last != id, paused.contains(id) else { return }
      paused.remove(id)
      loop.pressHere(id, isHigh: false)
    }
  }

  /// Returns whether the connection stays writable until the mailboxes have answered. One that was
  /// told early has sent them nothing, but a mailbox may know its ID all the same.
  func postpone(_ ending: OutputReserve.Ending, of id: ConnectionID) -> Bool {
    guard postponed != nil, toldEarly.contains(id), loop.isOpen(id) else { return false }
    guard postponed?[id] != .close else { return true }
    postponed?[id] = ending
    if ending == .close, let handler: ConnectionHandler = loop.handler(of: id) {
      loop.setHandler(id, ClosedHandler(handler))
    }
    return true
  }

  /// Closes it at once unless it is a client, and those are being held.
  func hold(_ id: ConnectionID) {
    guard isHolding || toldEarly.contains(id), loop.isOpen(id),
      unsafe loop.find(id)?.pointee.isClient == true
    else { return loop.close(id) }
    pause(id)
    expected.remove(id)
    held.append(id)
  }

  /// Without a name or a group, a task's connection is answered by that task alone.
  func expectHold(of id: ConnectionID) {
    if unsafe loop.find(id)?.pointee.flags.contains(.named) == true { expected.insert(id) }
  }

  /// The rounds of answers have begun without it, or are over.
  func noteLateHold(of id: ConnectionID) {
    if expected.contains(id), loop.isOpen(id) { late.insert(id) }
  }

  /// They are sealed, because another write would follow the broadcasts that leave them out.
  func releaseNamesOfHeld() {
    loop.callEach(held) { [self] loop, id in
      guard let state = unsafe loop.find(id), unsafe state.pointee.flags.contains(.named),
        unsafe !state.pointee.flags.contains(.sealed)
      else { return }
      leaving.insert(id)
      addressed.insert(id)
      loop.departed.insert(id)
      loop.seal(id)
      unsafe loop.releaseNames(id.slot, state)
    }
  }

  /// Writes a message that was sent by one of those names or groups, in spite of the seal.
  func writeIfLeaving(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    guard leaving.contains(id), let state = unsafe loop.find(id) else { return .closed }
    unsafe state.pointee.flags.remove(.sealed)
    defer { loop.seal(id) }
    return loop.write(id, adopting: block)
  }

  /// No broadcast may follow a post that the seal has kept out.
  func noteRefusedPost(to id: ConnectionID) { leaving.remove(id) }

  func noteRefusedWrite(to id: ConnectionID) {
    guard released.contains(id) else { return }
    // An endless feed may hold a lease, too.
    let isAnswer: Bool =
      leases[id]?.contains { $0.endsWithRequest || loop.options.awaitsCausedWork } == true
    if isAnswer { count(id) } else { addressed.insert(id) }
  }

  /// Whether the report has it, so that its output needn't be counted again.
  func isCounted(_ id: ConnectionID) -> Bool { counted.contains(id) }

  /// - Parameter areAnswered: false if the time limit came first.
  func closeHeld(areAnswered: Bool) {
    // Behind the calls of `draining` that the time limit has overtaken.
    loop.callEach([areAnswered]) { [self] loop, areAnswered in
      released = Set(held.filter(loop.isOpen))
      let unfinished: Set<ConnectionID> = released.intersection(working)
      addressed.formUnion(unfinished.union(released.lazy.filter(mayBeAnswered)))
      // Unless the program says otherwise, such work may be an endless feed, which is no loss.
      let lost: Set<ConnectionID> = loop.options.awaitsCausedWork ? unfinished : []
      for id in areAnswered ? lost : released { count(id) }
      isHolding = false
      toldEarly = []
      loop.callEach(held) { $0.close($1) }
      held = []
      paused = []
    }
  }

  /// Closes a connection at once, and counts it.
  func cutOff(_ id: ConnectionID) {
    // If its close is in this turn's batch, it counts as lingering, and only so.
    if unsafe loop.find(id)?.pointee.phase == .closing { loop.submit() }
    guard let state = unsafe loop.find(id), unsafe state.pointee.phase != .dead else { return }
    count(id)
    unsafe loop.drop(id.slot, state, .shutdown)
  }

  /// Adds a connection to the report, unless it is there.
  func count(_ id: ConnectionID) {
    let isNew: Bool = counted.insert(id).inserted
    if isNew { loop.shutdown.noteCutOff(\.connections) }
  }

  private func mayBeAnswered(_ id: ConnectionID) -> Bool {
    unsafe loop.causes.hasSent(id) || loop.find(id)?.pointee.flags.contains(.named) == true
  }

  private func isStuck(_ id: ConnectionID) -> Bool {
    guard let state = unsafe loop.find(id), unsafe state.pointee.queued > 0 else { return false }
    let tick: UInt32 = unsafe UInt32(truncatingIfNeeded: loop.hot.pointee.tick)
    let quietMs: UInt32 = unsafe tick &- state.pointee.progress
    guard UInt64(quietMs) >= stuckAfterMs else { return false }
    // It may be taking what the kernel has for it.
    return UInt64(loop.driver.sinceTaken(by: id.slot) ?? quietMs) >= stuckAfterMs
  }

  private func pause(_ id: ConnectionID) {
    let isNew: Bool = paused.insert(id).inserted
    if isNew { loop.pressHere(id, isHigh: true) }
  }

  private func callOpen(
    _ scope: OpenConnections.Scope, _ body: @escaping (ConnectionID, ConnectionHandler) -> Void
  ) {
    let open: [ConnectionID] = OpenConnections.list(scope, of: loop).filter(loop.isOpen)
    untold += open.count
    loop.callEach(open) { [self] loop, id in
      untold -= 1
      if loop.isOpen(id), let handler: ConnectionHandler = loop.handler(of: id) {
        body(id, handler)
      }
    }
  }
}
