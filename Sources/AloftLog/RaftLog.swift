import AloftAtomics
package import AloftEngine
package import AloftMembership
import AloftSystem
import CAloftRaft

/// A replicated log kept by libraft, on a thread of its own.
///
/// Everything here belongs to the home loop's thread. Events of the log's thread are passed in
/// batches: one job of the loop for all that are waiting. Messages to other members are sent by the
/// client, and received by `receive`; the log makes no connections.
@safe
package final class RaftLog: NodeLog, @unchecked Sendable {
  // @unchecked: used on the home loop only, except for `loop`, which never changes, and the shim's
  // wake-up, which is made for its thread.
  package let options: RaftLogOptions
  package var onStopped: (() -> Void)?
  package private(set) var endReason: String?
  private let loop: EventLoop
  private var client: (any ReplicatedLogClient)?
  private var raft: OpaquePointer?
  private var isStopping = false
  /// Events of the log's thread that weren't reported to the client yet, in order. Messages to
  /// other nodes were sent at once.
  private var untold: (first: Block?, last: Block?)
  private var isGoingOn = false
  /// Maximum number of nanoseconds for which events are reported without a pause; a block of 64 KiB
  /// may take a bit longer. After a restart there are tens of megabytes: a node that didn't read or
  /// answer messages all that time would lose its leadership, or be declared dead.
  private static let stretch: UInt64 = 2_000_000
  private typealias Block = UnsafeMutablePointer<aloft__raft_block>
  /// Results that the shim had no room for; a job of their own reports them.
  private var refusals: [(token: UInt64, outcome: LogOutcome)] = []

  /// Checks and locks the directory and starts the thread, which then reads the log. On the home
  /// loop. The client is retained until the log has stopped.
  package init(
    _ options: RaftLogOptions, on loop: EventLoop, client: any ReplicatedLogClient
  ) throws(RaftLogError) {
    self.options = options
    self.loop = loop
    self.client = client
    if let complaint = options.complaint { throw RaftLogError(errno: 0, message: complaint) }
    var shimOptions = options.forShim
    var text = [CChar](repeating: 0, count: Int(ALOFT__RAFT_TEXT))
    var opened: OpaquePointer?
    // Retained by the shim until its thread has ended.
    let context = unsafe Unmanaged.passRetained(self)
    let status = unsafe text.withUnsafeMutableBufferPointer { text in
      unsafe aloft__raft_open(
        &opened, &shimOptions, options.directory, { unsafe RaftLog.wake($0) }, context.toOpaque(),
        text.baseAddress)
    }
    guard status == 0 else {
      unsafe context.release()
      let message = unsafe text.withUnsafeBufferPointer { unsafe String(cString: $0.baseAddress!) }
      throw RaftLogError(errno: -status, message: message)
    }
    unsafe raft = unsafe opened
  }

  /// On the log's thread, once for each batch.
  private static func wake(_ context: UnsafeMutableRawPointer?) {
    let log = unsafe Unmanaged<RaftLog>.fromOpaque(context!)._withUnsafeGuaranteedRef { $0 }
    log.loop.executeUnrefused { log.drain() }
  }

  package func propose(_ entry: [UInt8], token: UInt64) {
    unsafe entry.withUnsafeBytes { unsafe propose($0, token: token) }
  }

  package func propose(_ entry: UnsafeRawBufferPointer, token: UInt64) {
    unsafe propose(entry, token, isEssential: false)
  }

  package func propose(essential entry: UnsafeRawBufferPointer, token: UInt64) {
    unsafe propose(entry, token, isEssential: true)
  }

  private func propose(_ entry: UnsafeRawBufferPointer, _ token: UInt64, isEssential: Bool) {
    guard let raft = unsafe live(token) else { return }
    let bytes = unsafe entry.assumingMemoryBound(to: UInt8.self)
    let status: Int32 =
      if isEssential {
        unsafe aloft__raft_propose_essential(raft, bytes.baseAddress, bytes.count, token)
      } else {
        unsafe aloft__raft_propose(raft, bytes.baseAddress, bytes.count, token)
      }
    if status == -EMSGSIZE {
      refuse(
        token,
        .failed("An entry must have at most \(options.entryBytesMax) bytes, not \(entry.count)."))
    } else {
      refuse(token, status)
    }
  }

  package func barrier(token: UInt64) {
    guard let raft = unsafe live(token) else { return }
    refuse(token, unsafe aloft__raft_barrier(raft, token))
  }

  package func change(_ change: LogChange, token: UInt64) {
    guard let raft = unsafe live(token) else { return }
    let (kind, node, role) =
      switch change {
      case .add(let node, let role): (ALOFT__RAFT_ADD, node, role)
      case .assign(let node, let role): (ALOFT__RAFT_ASSIGN, node, role)
      case .remove(let node): (ALOFT__RAFT_REMOVE, node, LogRole.spare)
      }
    let status = unsafe aloft__raft_change(
      raft, UInt8(kind), node.rawValue, role.rawValue, token)
    if status == -EINVAL {
      refuse(token, .failed("A member has a number from 1 to 255."))
    } else {
      refuse(token, status)
    }
  }

  package func transferLeadership(to node: NodeID) {
    guard let raft = unsafe raft else { return }
    _ = unsafe aloft__raft_transfer(raft, node.rawValue)
  }

  package func reach(_ node: NodeID) {
    guard let raft = unsafe raft else { return }
    _ = unsafe aloft__raft_reach(raft, node.rawValue)
  }

  package func isGone(_ node: NodeID) {
    guard let raft = unsafe raft else { return }
    _ = unsafe aloft__raft_lost(raft, node.rawValue)
  }

  package func receive(from node: NodeID, message: UnsafeRawBufferPointer) {
    guard let raft = unsafe raft else { return }
    let bytes = unsafe message.assumingMemoryBound(to: UInt8.self)
    // A message without room is lost, as may happen on the network.
    _ = unsafe aloft__raft_receive(raft, node.rawValue, bytes.baseAddress, bytes.count)
  }

  /// Finishes the writes under way, then the thread ends; `onStopped` is called then. Requests in
  /// flight get `unknown`.
  package func stop() {
    guard let raft = unsafe raft, !isStopping else { return }
    isStopping = true
    unsafe aloft__raft_stop(raft)
  }

  package var statistics: RaftLogStatistics {
    guard let raft = unsafe raft else { return RaftLogStatistics() }
    var numbers = aloft__raft_statistics()
    unsafe aloft__raft_read_statistics(raft, &numbers)
    return RaftLogStatistics(numbers)
  }

  package func tolerate(silenceMs: UInt32) {
    if let raft = unsafe raft { unsafe aloft__raft_tolerate(raft, silenceMs) }
  }

  package var health: LogHealth {
    var health = LogHealth()
    guard let raft = unsafe raft else { return health }
    var numbers = aloft__raft_health()
    unsafe aloft__raft_read_health(raft, &numbers)
    (health.stalledMilliseconds, health.syncMicroseconds) = (numbers.stalled_ms, numbers.sync_us)
    (health.syncs, health.syncTotalMicroseconds) = (numbers.syncs, numbers.sync_total_us)
    health.freeBytes = numbers.free_bytes == .max ? nil : numbers.free_bytes
    (health.isLowOnSpace, health.electionMilliseconds) = (numbers.is_low, numbers.election_ms)
    health.refusedForDisk = statistics.refusedForDisk
    for node in stride(from: numbers.last_node, to: 0, by: -1) {
      let lag: Int64 = unsafe aloft__raft_lag(raft, node)
      if lag >= 0 { health.lags[NodeID(rawValue: node)] = UInt64(lag) }
    }
    return health
  }

  /// For tests: the shim's handle, while the thread runs.
  package var shim: OpaquePointer? { unsafe raft }

  private func live(_ token: UInt64) -> OpaquePointer? {
    if let reason = endReason {
      refuse(token, .failed(reason))
    } else if isStopping {
      refuse(token, .failed("The log has been stopped."))
    } else {
      return unsafe raft
    }
    return nil
  }

  private func refuse(_ token: UInt64, _ status: Int32) {
    switch status {
    case 0: break
    case -ESHUTDOWN: refuse(token, .failed("The log has ended."))
    default: refuse(token, .busy)
    }
  }

  private func refuse(_ token: UInt64, _ outcome: LogOutcome) {
    refusals.append((token, outcome))
    guard refusals.count == 1 else { return }
    loop.executeUnrefused { [self] in
      let told = refusals
      refusals = []
      for refusal in told { client?.proposed(token: refusal.token, refusal.outcome) }
    }
  }

  private func drain() {
    guard let raft = unsafe raft else { return }
    let blocks = unsafe aloft__raft_take(raft)
    if let last = unsafe untold.last {
      unsafe last.pointee.next = blocks
    } else {
      unsafe untold.first = blocks
    }
    var next = unsafe blocks
    while let block = unsafe next {
      unsafe forEachEvent(in: block) { event in
        if unsafe Int(event.pointee.kind) == ALOFT__RAFT_SEND { unsafe deliver(event) }
      }
      unsafe untold.last = block
      unsafe next = block.pointee.next
    }
    unsafe deliverPending(raft)
  }

  private func deliverPending(_ raft: OpaquePointer) {
    let began = BootClock.now()
    while let block = unsafe untold.first {
      var hasStopped = false
      unsafe forEachEvent(in: block) { event in
        switch unsafe Int(event.pointee.kind) {
        case ALOFT__RAFT_SEND: break
        case ALOFT__RAFT_STOPPED: hasStopped = true
        default: unsafe deliver(event)
        }
      }
      unsafe untold.first = block.pointee.next
      if unsafe untold.first == nil { unsafe untold.last = nil }
      unsafe block.pointee.next = nil
      unsafe aloft__raft_give_back(raft, block)
      if hasStopped { return finish() }
      if unsafe untold.first != nil, BootClock.now().saturatingMinus(began) > Self.stretch {
        return goOnLater()
      }
    }
  }

  /// Continues when the loop has handled other events.
  private func goOnLater() {
    if isGoingOn { return }
    isGoingOn = true
    let goOn = { [self] in
      isGoingOn = false
      if let raft = unsafe raft { unsafe deliverPending(raft) }
    }
    let timer = loop.startTimer(afterMilliseconds: 0, goOn)
    if timer == nil { loop.executeUnrefused(goOn) }
  }

  private func forEachEvent(
    in block: Block,
    _ body: (UnsafePointer<aloft__raft_event>) -> Void
  ) {
    var event = unsafe UnsafeRawPointer(block) + MemoryLayout<aloft__raft_block>.size
    let end = unsafe event + Int(block.pointee.used)
    while unsafe event < end {
      let record = unsafe event.assumingMemoryBound(to: aloft__raft_event.self)
      unsafe body(record)
      unsafe event += Int(record.pointee.size)
    }
  }

  private func deliver(_ event: UnsafePointer<aloft__raft_event>) {
    guard let client else { return }
    let index = unsafe event.pointee.index
    let token = unsafe event.pointee.token
    let node = unsafe NodeID(rawValue: event.pointee.node)
    let term = unsafe Term(rawValue: event.pointee.term)
    let bytes = unsafe UnsafeRawBufferPointer(
      start: event.pointee.data, count: Int(event.pointee.length))
    switch unsafe Int(event.pointee.kind) {
    case ALOFT__RAFT_APPLIED:
      unsafe client.apply(index: index, term: term, entry: bytes)
      if unsafe event.pointee.flag != 0 { client.proposed(token: token, .committed(index: index)) }
    case ALOFT__RAFT_OUTCOME:
      client.proposed(token: token, unsafe outcome(event.pointee.outcome, index, node, bytes))
    case ALOFT__RAFT_SEND:
      unsafe client.send(to: node, message: bytes)
    case ALOFT__RAFT_LEADER:
      let leader = node.rawValue == 0 ? nil : node
      client.leaderChanged(leader: leader, term: term, isSelf: unsafe event.pointee.flag != 0)
    case ALOFT__RAFT_SNAPSHOT:
      makeSnapshot(client, index)
    case ALOFT__RAFT_RESTORE:
      unsafe client.restore(index: index, snapshot: bytes)
    case ALOFT__RAFT_MEMBERS:
      client.membersChanged(unsafe members(bytes))
    case ALOFT__RAFT_ENDED:
      let reason = unsafe String(decoding: bytes, as: UTF8.self)
      endReason = reason
      client.ended(reason: reason)
    default:
      break
    }
  }

  private func makeSnapshot(_ client: any ReplicatedLogClient, _ index: UInt64) {
    if let snapshot = client.makeSnapshot(index: index) { giveSnapshot(index: index, snapshot) }
  }

  package func giveSnapshot(index: UInt64, _ snapshot: [UInt8]) {
    guard let raft = unsafe raft else { return }
    unsafe snapshot.withUnsafeBufferPointer { bytes in
      // An empty array may have no address, which would mean that there is no snapshot.
      var none: UInt8 = 0
      let status =
        if let base = bytes.baseAddress {
          unsafe aloft__raft_snapshot(raft, index, base, bytes.count)
        } else {
          unsafe aloft__raft_snapshot(raft, index, &none, 0)
        }
      // If there is no room, the log continues without this snapshot.
      if status == -EAGAIN { _ = unsafe aloft__raft_snapshot(raft, index, nil, 0) }
    }
  }

  package func beginSnapshot(index: UInt64, expected: Int) -> any LogImage {
    RaftImage(self, index: index, expected: expected)
  }

  /// Consumes the image. Nil if there was no memory for it.
  func giveSnapshot(index: UInt64, _ image: OpaquePointer?) {
    guard let raft = unsafe raft else {
      if let image = unsafe image { unsafe aloft__raft_image_drop(image) }
      return
    }
    var status = -EAGAIN
    if let image = unsafe image {
      status = unsafe aloft__raft_snapshot_image(raft, index, image)
    }
    // If there is no room or memory, the log continues without this snapshot.
    if status != 0 { _ = unsafe aloft__raft_snapshot(raft, index, nil, 0) }
  }

  private func outcome(
    _ code: UInt8, _ index: UInt64, _ leader: NodeID, _ text: UnsafeRawBufferPointer
  ) -> LogOutcome {
    switch Int(code) {
    case ALOFT__RAFT_COMMITTED: .committed(index: index)
    case ALOFT__RAFT_NOT_LEADER:
      .notLeader(leader: leader.rawValue == 0 || leader == options.node ? nil : leader)
    case ALOFT__RAFT_UNKNOWN: .unknown
    case ALOFT__RAFT_BUSY: .busy
    default: .failed(unsafe String(decoding: text, as: UTF8.self))
    }
  }

  private func members(_ pairs: UnsafeRawBufferPointer) -> [LogMember] {
    stride(from: 0, to: pairs.count - 1, by: 2).map { at in
      LogMember(
        id: NodeID(rawValue: unsafe pairs[at]),
        role: LogRole(rawValue: unsafe pairs[at + 1]) ?? .spare)
    }
  }

  private func finish() {
    guard let ended = unsafe raft else { return }
    unsafe raft = nil
    isStopping = true
    unsafe aloft__raft_free(ended)
    let told = onStopped
    client = nil
    onStopped = nil
    told?()
    unsafe Unmanaged.passUnretained(self).release()
  }
}
