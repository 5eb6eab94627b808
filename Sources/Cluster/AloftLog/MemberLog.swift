import AloftAtomics
package import AloftEngine
package import AloftMembership
import AloftRaft
import AloftSystem

/// The replicated log in a data directory.
///
/// The home loop runs a `RaftMember`, as the simulator does. Threads of the log's own write to the
/// disk, so the loop never waits for it. Events for the client are reported at the end of the turn,
/// and over several turns if there are many.
@safe
package final class MemberLog: NodeLog, @unchecked Sendable {
  // @unchecked: used on the home loop only; the disk's threads pass their results there.
  package let options: RaftLogOptions
  package var onStopped: (() -> Void)?
  package private(set) var endReason: String?
  package private(set) var statistics = RaftLogStatistics()
  private let loop: EventLoop
  private var client: (any ReplicatedLogClient)?
  /// Nil until the directory has been read.
  private var member: RaftMember?
  /// Messages that arrived before the directory was read, and their size.
  private var unheard: [(node: NodeID, message: [UInt8])] = []
  private var unheardBytes = 0
  /// Nil when the directory is free again.
  private var disk: (any LogStorage)?
  private enum End { case stopping, closing }
  private var end: End?

  private var turnEnd: TurnEnd?
  private var isAwaited = false
  private var timer: TimerID?
  private var timerAt = UInt64.max
  private var roomTimer: TimerID?
  private var room = DiskRoom.plenty
  private var syncs = SyncTimes()
  /// The last mark that was passed to the disk; nil until the member is open.
  private var mark: LogMark?
  private var markTimer: TimerID?
  /// The mark with which the member's file was last created by ``renewIfDue()``, and when.
  private var renewed: (mark: LogMark?, at: UInt64)
  /// The time in milliseconds by which the mark follows the log.
  private static let markDelay: UInt64 = 20

  /// Events for the client that weren't reported yet, in order, from `place` on. Messages to other
  /// nodes are sent at once.
  private var untold: [MemberAction] = []
  private var place = 0
  /// Lists of actions keep their memory up to this length, which only a replay exceeds.
  private static let actionsKept: Int = 1_024
  private var isStateAbandoned: Bool = false
  private var isTelling = false
  private var isGoingOn = false
  /// The snapshots among them that are being read, and those that are in memory.
  private var loading: [SnapshotLoad] = []
  private var loaded: [SnapshotLoad] = []
  /// Maximum number of nanoseconds for which events are reported without a pause: a node that
  /// didn't read or answer messages while a whole log is applied would lose its leadership, or be
  /// declared dead.
  private static let stretch: UInt64 = 2_000_000
  /// The interval in milliseconds at which a nearly full disk is checked again.
  private static let roomPeriod: UInt32 = 1_000

  /// Checks and locks the directory, which is then read. On the home loop. The client is retained
  /// until the log has stopped.
  package init(
    _ options: RaftLogOptions, on loop: EventLoop, client: any ReplicatedLogClient,
    storage: (any LogStorage)? = nil
  ) throws(RaftLogError) {
    (self.options, self.loop, self.client) = (options, loop, client)
    renewed = (nil, loop.machine.now())
    if let complaint = options.complaint { throw RaftLogError(errno: 0, message: complaint) }
    let disk: any LogStorage = if let storage { storage } else { try LogDisk(options) }
    self.disk = disk
    turnEnd = TurnEnd(self)
    disk.read { [self] found, reason in
      loop.executeUnrefused { self.begin(found, reason) }
    }
    checkSpace()
    roomTimer = loop.timers.start(
      afterMilliseconds: UInt64(Self.roomPeriod), period: Self.roomPeriod
    ) { self.checkSpace() }
  }

  private func begin(_ found: LogRecovery?, _ reason: String) {
    guard let disk else { return }
    guard let found else {
      untold.append(.ended(reason))
      return deliverPending()
    }
    if end != nil { return close() }
    statistics.snapshots.bytes = found.snapshotHead?.length ?? 0
    statistics.snapshots.damaged = UInt64(found.damagedSnapshots)
    let seed: UInt64 = loop.machine.randomWord()
    member = RaftMember(found, options: disk.memberOptions(options), seed: seed)
    carryOut()
  }

  // MARK: Requests

  package func propose(_ entry: [UInt8], token: UInt64) { propose(entry, .command, token) }

  package func propose(_ entry: UnsafeRawBufferPointer, token: UInt64) {
    propose(unsafe Array(entry), .command, token)
  }

  package func barrier(token: UInt64) { propose([], .barrier, token) }

  package func propose(essential entry: UnsafeRawBufferPointer, token: UInt64) {
    propose(unsafe Array(entry), .command, token, isEssential: true)
  }

  private func propose(
    _ entry: [UInt8], _ kind: LogEntry.Kind, _ token: UInt64, isEssential: Bool = false
  ) {
    if room != .plenty, kind == .command, room == .full || !isEssential {
      statistics.refusedForDisk += 1
    }
    if member == nil {
      untold.append(.outcome(token: token, refusal))
    } else {
      member?.propose(entry, kind: kind, isEssential: isEssential, token: token)
    }
    awaitTurnEnd()
  }

  /// The result of requests before the directory was read, or after the end.
  private var refusal: LogOutcome {
    if let endReason { return .failed(endReason) }
    return end == nil ? .notLeader(leader: nil) : .failed("The log has been stopped.")
  }

  package func change(_ change: LogChange, token: UInt64) {
    if member == nil {
      untold.append(.outcome(token: token, refusal))
    } else {
      member?.change(change, token: token, now: loop.machine.now())
    }
    awaitTurnEnd()
  }

  package func transferLeadership(to node: NodeID) {
    member?.transferLeadership(to: node, now: loop.machine.now())
    awaitTurnEnd()
  }

  package func reach(_ node: NodeID) {
    member?.reach(node, now: loop.machine.now())
    awaitTurnEnd()
  }

  package func isGone(_ node: NodeID) {
    member?.isGone(node, now: loop.machine.now())
    awaitTurnEnd()
  }

  package func sendHeartbeatsNow() {
    guard let timer else { return }
    loop.timers.cancel(timer)
    (self.timer, timerAt) = (nil, .max)
    member?.beatEarly(now: loop.machine.now())
    carryOut()
  }

  package func receive(from node: NodeID, message: UnsafeRawBufferPointer) {
    guard member?.isOpen != true, endReason == nil else {
      member?.gather(unsafe Array(message), from: node, now: loop.machine.now())
      return awaitTurnEnd()
    }
    // The sender may not repeat the message for a long time, so it is kept.
    guard unheardBytes + message.count <= options.messageBytesMax else { return }
    unheardBytes += message.count
    unheard.append((node, unsafe Array(message)))
  }

  private func hear() {
    let messages = unheard
    (unheard, unheardBytes) = ([], 0)
    for (node, message) in messages {
      member?.received(message, from: node, now: loop.machine.now())
    }
  }

  /// Finishes the writes under way, and then releases the directory; `onStopped` is called then.
  /// Requests in flight get `unknown`.
  package func stop() {
    guard disk != nil else {
      // It had ended by itself, before `onStopped` was set.
      return loop.executeUnrefused { [self] in reportStopped() }
    }
    guard end == nil else { return }
    end = .stopping
    if !loading.isEmpty { abandonState() }
    // If the directory is still being read, that has to finish first.
    member?.stop(now: loop.machine.now())
    awaitTurnEnd()
  }

  package func tolerate(silenceMs: UInt32) {
    member?.tolerate(silence: UInt64(silenceMs) * 1_000_000)
  }

  package var health: LogHealth {
    var health: LogHealth = syncs.health(now: loop.machine.now())
    (health.freeBytes, health.isLowOnSpace) = (disk?.freeBytes, room != .plenty)
    health.refusedForDisk = statistics.refusedForDisk
    health.electionMilliseconds = (member?.core.timeout ?? 0) / 1_000_000
    health.lags = member?.core.lags ?? [:]
    return health
  }

  // MARK: Snapshots

  package func giveSnapshot(index: UInt64, _ snapshot: [UInt8]) {
    giveSnapshot(index: index, snapshot, at: 0, isLast: true)
  }

  package func beginSnapshot(index: UInt64, expected: Int) -> any LogImage {
    StreamedImage(self, index: index)
  }

  func giveSnapshot(index: UInt64, _ part: [UInt8], at offset: UInt64, isLast: Bool) {
    if isLast {
      statistics.snapshots.made += 1
      statistics.snapshots.bytes = offset + UInt64(part.count)
    }
    member?.snapshotMade(index, part, at: offset, isLast: isLast, now: loop.machine.now())
    awaitTurnEnd()
  }

  package func stateHasShrunk() {
    member?.stateHasShrunk()
    awaitTurnEnd()
  }

  var snapshotBacklog: Int { member?.snapshotBacklog ?? 0 }

  // MARK: Actions of the member

  private final class TurnEnd: TurnEndHandler, @unchecked Sendable {
    // @unchecked: used on the home loop only. It retains the log until that has stopped.
    private let log: MemberLog
    init(_ log: MemberLog) { self.log = log }
    override func turnEnds() { log.turnEnds() }
  }

  /// All requests of a turn are handled together, and no result is reported within a call.
  private func awaitTurnEnd() {
    guard !isAwaited, let turnEnd else { return }
    isAwaited = true
    loop.whenTurnEnds(turnEnd)
  }

  private func turnEnds() {
    isAwaited = false
    member?.flush(now: loop.machine.now())
    carryOut()
  }

  private func carryOut() {
    while var actions = member?.actions, !actions.isEmpty {
      member?.actions = []
      for action in actions { perform(action) }
      actions.removeAll(keepingCapacity: actions.count <= Self.actionsKept)
      if member?.actions.isEmpty == true { member?.actions = actions }
    }
    setTimer()
    if markTimer == nil, let mark, mark != member?.mark, end != .closing {
      markTimer = loop.timers.start(afterMilliseconds: Self.markDelay) { [self] in
        markTimer = nil
        keepMark()
      }
    }
    deliverPending()
  }

  private func keepMark() {
    guard mark != nil, let reached = member?.mark else { return }
    mark = reached
    disk?.keep(reached)
  }

  private func perform(_ action: MemberAction) {
    switch action {
    case .disk(let lane, let steps):
      // The first work of a start is much more than one write.
      if lane == .log, mark != nil { syncs.begin(now: loop.machine.now()) }
      disk?.carryOut(lane, steps) { [self] result, room in
        loop.executeUnrefused { self.done(lane, result, room) }
      }
    case .send(let node, let message):
      unsafe message.withUnsafeBytes { unsafe client?.send(to: node, message: $0) }
    case .restore(let snapshot):
      untold.append(action)
      let load = SnapshotLoad(for: client)
      loading.append(load)
      member?.note(isLoading: true)
      disk?.load(snapshot, into: load) { [self] result in
        loop.executeUnrefused { self.isLoaded(result) }
      }
    default: untold.append(action)
    }
  }

  private func done(
    _ lane: DiskLane, _ result: Result<[UInt8], DiskFailure>, _ room: DiskRoom
  ) {
    let (now, isBeginning) = (loop.machine.now(), member?.isOpen == false)
    if lane == .log { syncs.end(now: now) }
    switch result {
    case .success(let read): member?.diskDone(lane, read: read, now: now)
    case .failure(let failure):
      if lane == .snapshots, failure.isFull { statistics.snapshots.putOff += 1 }
      member?.diskFailed(lane, failure, now: now)
    }
    if isBeginning, member?.isOpen == true {
      // From now on other members may rely on this log.
      mark = member?.mark
      keepMark()
      disk?.renew()
      hear()
    }
    note(room)
    carryOut()
  }

  /// Checks the free space from time to time, because others may use the disk, too.
  /// A crash leaves no time to renew the member's file. So it is renewed as the log grows, and an
  /// older copy that is then written over it names another creation time.
  private func renewIfDue() {
    let now: UInt64 = loop.machine.now()
    guard end == nil, room == .plenty, mark != renewed.mark,
      now >= renewed.at + UInt64(options.renewalSeconds) * 1_000_000_000
    else { return }
    renewed = (mark, now)
    disk?.renew()
  }

  private func checkSpace() {
    renewIfDue()
    disk?.look { [self] room, deleted in
      loop.executeUnrefused {
        self.note(room)
        if let deleted, self.end == nil {
          self.member?.end(
            "\(deleted) was deleted while the node ran: start it again, and it gets the log from "
              + "the other members. If there are none, restore a backup.")
        }
        self.carryOut()
      }
    }
  }

  private func note(_ room: DiskRoom) {
    let isNews = room != .plenty || self.room != .plenty
    self.room = room
    if isNews { member?.room(room, now: loop.machine.now()) }
  }

  private func setTimer() {
    guard let deadline = member?.deadline, deadline < timerAt else { return }
    let now = loop.machine.now()
    let delay = (deadline.saturatingMinus(now) + 999_999) / 1_000_000
    timerAt = deadline
    if let timer, loop.timers.rearm(timer, afterMilliseconds: delay) { return }
    timer = loop.timers.start(afterMilliseconds: delay) {
      [self] in
      (timer, timerAt) = (nil, .max)
      let now = loop.machine.now()
      if let deadline = member?.deadline, now >= deadline { member?.tick(now: now) }
      carryOut()
    }
  }

  // MARK: Events for the client

  private func isLoaded(_ result: Result<Void, DiskFailure>) {
    let load: SnapshotLoad = loading.removeFirst()
    member?.note(isLoading: !loading.isEmpty)
    switch result {
    case .success: loaded.append(load)
    case .failure(let failure):
      abandonState()
      member?.end("The disk failed: \(failure.text). Check the disk, then start the node again.")
    }
    carryOut()
  }

  /// No snapshot and no entry is reported from now on, so the log's end needn't wait for a load.
  private func abandonState() {
    isStateAbandoned = true
    for load in loading { load.cancel() }
  }

  private func deliverPending() {
    // The client's reaction may call this again.
    if isTelling || isGoingOn { return }
    isTelling = true
    defer { isTelling = false }
    let began = loop.machine.now()
    while place < untold.count {
      let action = untold[place]
      if case .restore = action, loaded.isEmpty, !isStateAbandoned { return }
      place += 1
      if place > 1_024, 2 * place > untold.count {
        untold.removeFirst(place)
        place = 0
      }
      deliver(action)
      let isLong: Bool =
        if case .apply(_, _, let entry) = action { entry.count > 8_192 } else { false }
      if isLong || place % 16 == 0, loop.machine.now().saturatingMinus(began) > Self.stretch {
        return goOnLater()
      }
    }
    untold.removeAll(keepingCapacity: untold.capacity <= Self.actionsKept)
    place = 0
  }

  /// Continues when the loop has handled other events.
  private func goOnLater() {
    isGoingOn = true
    let goOn = { [self] in
      isGoingOn = false
      deliverPending()
    }
    let timer = loop.timers.start(afterMilliseconds: 0, goOn)
    if timer == nil { loop.executeUnrefused(goOn) }
  }

  private func deliver(_ action: MemberAction) {
    guard let client else { return }
    switch action {
    case .apply, .restore, .makeSnapshot, .leader, .members: if isStateAbandoned { return }
    default: break
    }
    switch action {
    case .apply(let index, let term, let entry):
      unsafe entry.withUnsafeBytes {
        unsafe client.apply(index: index, term: Term(rawValue: term), entry: $0)
      }
    case .restore(let snapshot):
      loaded.removeFirst().deliver(index: snapshot.head.index, to: client)
    case .makeSnapshot(let index):
      if let snapshot = client.makeSnapshot(index: index) { giveSnapshot(index: index, snapshot) }
    case .outcome(let token, let outcome): client.proposed(token: token, outcome)
    case .leader(let leader, let term, let isSelf):
      client.leaderChanged(leader: leader, term: Term(rawValue: term), isSelf: isSelf)
    case .members(let members): client.membersChanged(members)
    case .ended(let reason):
      endReason = reason
      client.ended(reason: reason)
      close()
    case .stopped:
      // No copy that was made while it ran has this file.
      keepMark()
      disk?.renew()
      close()
    case .disk, .send: break
    }
  }

  // MARK: The end

  private func close() {
    guard end != .closing else { return }
    end = .closing
    for timer in [timer, roomTimer, markTimer] { if let timer { loop.timers.cancel(timer) } }
    (timer, roomTimer, markTimer) = (nil, nil, nil)
    disk?.close { [self] in loop.executeUnrefused { self.closed() } }
  }

  private func closed() {
    // The entries behind a large snapshot take long to free.
    if member?.core.log.bytes(behind: 0, upTo: .max) ?? 0 > 32 << 20 {
      let garbage = Locked(member.take())
      _ = startThread { garbage.value = nil }
    }
    (disk, member, turnEnd, loaded, unheard) = (nil, nil, nil, [], [])
    reportStopped()
  }

  private func reportStopped() {
    let told = onStopped
    (client, onStopped) = (nil, nil)
    told?()
  }
}
