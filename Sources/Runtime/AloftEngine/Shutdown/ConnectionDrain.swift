import AloftQueue
import Synchronization

/// Asks a loop's connections to finish, and keeps those open that may still be owed an answer.
final class ConnectionDrain {
  /// What a held connection waits for.
  enum Wait {
    /// Its task, which is at work on a message.
    case task
    /// A quiet runtime. Its task has ended, but may have left work behind.
    case quiet
    /// That, and half of the limit, because the program hasn't said whether it is owed something.
    case halfTime(WaitCauses)
    /// The end of other tasks or threads that may answer it, and as `halfTime` if they go on.
    case writers(mayAnswer: () -> Bool, proceed: () -> Void)

    /// What the shutdown names if half of its limit ends the wait; nil if it doesn't.
    var halfTimeCause: WaitCauses? {
      switch self {
      case .task, .quiet: nil
      case .halfTime(let cause): cause
      case .writers: .otherWriters
      }
    }
  }

  private struct Held {
    let wait: Wait
    /// The number of looks at the loop before it was held. The next two cover its work.
    let looks: Int
    /// Ends it in the way of its protocol; nil for a plain close.
    let end: (() -> Void)?
  }

  private unowned let loop: EventLoop
  /// The owner. A listener's part may end while calls still wait on the loop's work list.
  private weak var shutdown: LoopShutdown?
  /// Calls of handlers that wait on the loop's work list.
  private(set) var untold: Int = 0
  private var looks: Int = 0
  /// The clients that aren't read, so that they begin no more work.
  private var paused: Set<ConnectionID> = []
  private var held: [ConnectionID: Held] = [:]
  /// Those whose wait is over. They close at the next look, behind what is on its way to them.
  private var released: [ConnectionID: Held] = [:]
  /// Those of them that have left their groups, and still take the broadcasts that are under way.
  private var leaving: Set<ConnectionID> = []
  /// All that it has entered in the loop's `departed`.
  private(set) var departed: Set<ConnectionID> = []
  /// Those that the program ended while the runtime wasn't quiet. A write shows that one was owed.
  private var hurried: Set<ConnectionID> = []
  /// Those that are counted as cut off already.
  private var counted: Set<ConnectionID> = []
  /// The last connection that was closed in each slot, whose socket may linger there.
  private var closed: [UInt32: ConnectionID] = [:]

  init(_ shutdown: LoopShutdown) {
    loop = shutdown.loop
    self.shutdown = shutdown
  }

  /// Whether some connections are about to be closed, or will be once the time is up.
  var isReleasing: Bool {
    !released.isEmpty || held.contains { canRelease($0.key, $0.value) }
  }

  /// Has the clients send no more requests, while those that they have sent are answered.
  func stopRequests() {
    guard let clients: OpenConnections.Scope = shutdown?.clients else { return }
    callOpen(clients) { [self] id, handler in if !handler.willDrain(id) { pause(id) } }
  }

  /// Who is still connecting is asked when it opens.
  /// - Parameter isHurried: the time for the runtime to get quiet has run out.
  func tell(_ scope: OpenConnections.Scope, isHurried: Bool = false) {
    callOpen(scope) { [self] id, handler in
      let isNamed: Bool = has(.named, id)
      loop.activity.during(LoopCall(.draining, id.rawValue)) { handler.draining(id) }
      guard held[id] == nil else { return }
      resume(id)
      if isHurried, !loop.connections.isOpen(id) || has([.sealed, .ending], id) {
        suspect(id, isNamed)
      }
    }
  }

  /// Keeps a client open and unread. A later call replaces the earlier one.
  func hold(_ id: ConnectionID, for wait: Wait, end: (() -> Void)?) {
    guard released[id] == nil else { return }
    pause(id)
    held[id] = Held(wait: wait, looks: looks, end: end)
  }

  /// The program ends it itself, and its protocol has to hear the peer for that.
  func letGo(_ id: ConnectionID) {
    held[id] = nil
    resume(id)
  }

  /// At each look: closes those that the last one has released, and releases the next.
  func release(_ moment: ShutdownMoment) {
    looks += 1
    loop.workList.callEach(Array(exchange(&released, with: [:]))) { [self] _, entry in
      end(entry.key, entry.value)
    }
    endWaitsForWriters()
    guard moment.isQuiet || moment.isLate else { return }
    let needsHalfTime: Bool = moment.awaitsProcesses && !moment.isHalfTime
    if needsHalfTime, !held.isEmpty {
      shutdown?.noteWait(for: .processAnswers)
      return
    }
    let due: [ConnectionID] = held.compactMap { id, entry in
      let isTime: Bool = entry.wait.halfTimeCause == nil || moment.isHalfTime
      return isTime && looks > entry.looks + 2 && canRelease(id, entry) ? id : nil
    }
    for id in due { released[id] = held.removeValue(forKey: id) }
    loop.workList.callEach(due) { [self] _, id in leave(id, isQuiet: moment.isQuiet) }
  }

  /// Lets the tasks proceed whose connections nobody else can answer any more.
  private func endWaitsForWriters() {
    let due: [(id: ConnectionID, proceed: () -> Void)] = held.compactMap { id, entry in
      guard case .writers(let mayAnswer, let proceed) = entry.wait else { return nil }
      return loop.connections.isOpen(id) && !isOutputComplete(id) && mayAnswer()
        ? nil : (id, proceed)
    }
    for entry in due { held[entry.id] = nil }
    loop.workList.callEach(due) { _, entry in entry.proceed() }
  }

  /// Whether the program has said that no more output follows.
  func isOutputComplete(_ id: ConnectionID) -> Bool {
    has(.ending, id) || loop.connections.handler(of: id)?.isOutputComplete == true
  }

  /// Writes a message that was sent by a former name or group, in spite of the seal.
  func writeIfLeaving(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    guard leaving.contains(id), let state = unsafe loop.connections.find(id) else { return .closed }
    unsafe state.pointee.flags.remove(.sealed)
    defer { loop.writer.seal(id) }
    return loop.writer.write(id, adopting: block)
  }

  /// No broadcast may follow a post that the seal has kept out.
  func noteRefusedPost(to id: ConnectionID) { leaving.remove(id) }

  func noteRefusedWrite(to id: ConnectionID) { if hurried.contains(id) { count(id) } }

  /// Whether the report has it, so that its output needn't be counted again.
  func isCounted(_ id: ConnectionID) -> Bool { counted.contains(id) }

  /// Its socket is closed, and may linger.
  func noteClose(of id: ConnectionID) { closed[id.slot] = id }

  /// The slots of closed connections that the report has, also if they were counted afterwards.
  var countedSlots: Set<UInt32> {
    Set(counted.lazy.filter { self.closed[$0.slot] == $0 }.map(\.slot))
  }

  /// What ends a connection holds its handler, and that the loop.
  func forgetHeld() { (held, released) = ([:], [:]) }

  /// Closes a connection at once, and counts it.
  func cutOff(_ id: ConnectionID) {
    // If its close is in this turn's batch, it counts as lingering, and only so.
    if unsafe loop.connections.find(id)?.pointee.phase == .closing { loop.output.submit() }
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase != .dead
    else { return }
    count(id)
    if unsafe state.pointee.isClient { loop.hasCutOffClients.store(true, ordering: .releasing) }
    unsafe loop.connections.drop(id.slot, state, .shutdown)
  }

  /// Adds a connection to the report, unless it is there.
  func count(_ id: ConnectionID) {
    let isNew: Bool = counted.insert(id).inserted
    if isNew { shutdown?.noteCutOff(\.connections) }
  }

  /// A program that was refused a write goes on with it in `writable`, and a reset would destroy
  /// the output that the peer has yet to take.
  private func canRelease(_ id: ConnectionID, _ entry: Held) -> Bool {
    if case .quiet = entry.wait { return true }
    guard entry.wait.halfTimeCause != nil, !has(.blocked, id) else { return false }
    return !loop.connections.isOpen(id)
      || loop.writer.queuedBytes(id) == 0 && loop.driver.unsentBytes(of: id.slot) == 0
  }

  /// It is sealed, because another write would follow the broadcasts that leave it out.
  private func leave(_ id: ConnectionID, isQuiet: Bool) {
    guard loop.connections.isOpen(id), let entry: Held = released[id] else { return }
    if let cause: WaitCauses = entry.wait.halfTimeCause {
      shutdown?.noteWait(for: cause)
      // Without a protocol that says so, an orderly end would make a part look like the whole. A
      // quiet runtime proves nothing here, because it doesn't see upstreams, tasks or threads.
      guard entry.end != nil || isOutputComplete(id) else { return cutOff(id) }
      if !isQuiet, entry.end != nil { count(id) }
    }
    if !isQuiet { suspect(id, has(.named, id)) }
    guard has(.named, id), !has(.sealed, id), let state = unsafe loop.connections.find(id)
    else { return }
    leaving.insert(id)
    departed.insert(id)
    loop.departed.insert(id)
    loop.writer.seal(id)
    unsafe loop.closeReports.releaseNames(id.slot, state)
  }

  private func end(_ id: ConnectionID, _ entry: Held) {
    guard loop.connections.isOpen(id), let end: () -> Void = entry.end
    else { return loop.connections.close(id) }
    if entry.wait.halfTimeCause != nil { loop.hasCutOffClients.store(true, ordering: .releasing) }
    resume(id)
    leaving.remove(id)
    // The protocol's last words pass the seal.
    unsafe loop.connections.find(id)?.pointee.flags.remove(.sealed)
    end()
    loop.writer.seal(id)
  }

  /// What is sent to a name that has gone leaves no trace, so a named connection counts at once.
  private func suspect(_ id: ConnectionID, _ isNamed: Bool) {
    if isNamed { count(id) } else { hurried.insert(id) }
  }

  private func has(_ flags: ConnectionState.Flags, _ id: ConnectionID) -> Bool {
    unsafe loop.connections.find(id)?.pointee.flags.isDisjoint(with: flags) == false
  }

  private func pause(_ id: ConnectionID) {
    let isNew: Bool = paused.insert(id).inserted
    if isNew { loop.reader.setMailboxPause(id, isPaused: true) }
  }

  private func resume(_ id: ConnectionID) {
    if paused.remove(id) != nil { loop.reader.setMailboxPause(id, isPaused: false) }
  }

  private func callOpen(
    _ scope: OpenConnections.Scope, _ body: @escaping (ConnectionID, ConnectionHandler) -> Void
  ) {
    let open: [ConnectionID] = OpenConnections.list(scope, of: loop).filter {
      loop.connections.isOpen($0) && loop.shutdown.part(for: $0) === shutdown
    }
    untold += open.count
    loop.workList.callEach(open) { [self] loop, id in
      untold -= 1
      if loop.connections.isOpen(id),
        let handler: ConnectionHandler = loop.connections.handler(of: id)
      {
        body(id, handler)
      }
    }
  }
}
