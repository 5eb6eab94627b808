import Synchronization

/// Calls `closed` for the connections that have ended, and releases what they held.
///
/// Reports for which an iteration has no time go to the work list, and later ones wait behind them.
/// The loop then publishes the time of the oldest, so that `Acceptor` can delay new connections.
struct CloseReports {
  struct Storage {
    /// The slots of closed sockets whose handlers haven't been called yet.
    fileprivate var pending: [UInt32] = []
    /// The number of slots that the driver holds, because their reports are on the work list.
    fileprivate var heldCount: Int = 0
    /// For each run of reports on the work list, the time of the iteration that added it.
    fileprivate var runs: ArraySlice<UInt64> = []
    fileprivate var isPublished: Bool = false
    /// Called when a connection that has names ends.
    fileprivate var nameHooks: [(ConnectionID) -> Void] = []
    /// The names and groups that a connection has lost, until its `closed` returns.
    fileprivate var formerKeys: [ConnectionID: [UInt]] = [:]
    /// The peers of closed sockets with `keepsPeerAddress`, by slot.
    fileprivate var peers: [UInt32: SocketAddress] = [:]
  }

  struct Shared: ~Copyable {
    fileprivate let oldest: Atomic<UInt64> = .init(UInt64.max)
  }

  /// More closes than this may not all be reported in their iteration.
  private static var promptMax: Int { 16 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.closeReportStorage }
    nonmutating _modify { yield &loop.closeReportStorage }
  }

  @inline(__always) var hasPending: Bool { !storage.pending.isEmpty }
  /// The connections that have ended but still have their slots.
  var unreportedCount: Int { storage.pending.count + storage.heldCount }
  /// The time of the oldest report on the work list, or `UInt64.max`.
  var oldestPostponed: UInt64 { storage.runs.first ?? UInt64.max }
  /// The time of the oldest report that is or may become late. Any thread may read this.
  var oldestPublished: UInt64 {
    loop.closeReportShared.oldest.load(ordering: .sequentiallyConsistent)
  }

  // MARK: Before the socket closes

  @inline(__always)
  func savePeer(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.settings?.atEnd.contains(.keepsPeerAddress) == true,
      let peer: SocketAddress = loop.driver.name(of: slot, peer: true)
    else { return }
    storage.peers[slot] = peer
  }

  func savedPeer(of slot: UInt32) -> SocketAddress? { storage.peers[slot] }

  /// Called before the driver closes a socket, and so before its peer can return.
  func willClose(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    let waiting: Int = storage.pending.count + loop.output.closeCount
    if waiting >= Self.promptMax || !loop.workList.hasTimeForCall() { publish() }
    unsafe releaseNames(slot, state)
  }

  /// Queues the report for a connection whose socket the driver has closed, or is about to close.
  func add(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    assert(unsafe state.pointee.phase == .dead, "a connection is reported before its end")
    unsafe releaseNames(slot, state)
    storage.pending.append(slot)
  }

  // MARK: Names

  /// Calls `hook` whenever a connection with names ends, before its peer or its handler knows.
  func addNameHook(_ hook: @escaping (ConnectionID) -> Void) { storage.nameHooks.append(hook) }

  func releaseNames(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.flags.remove(.named) != nil else { return }
    for hook in storage.nameHooks { unsafe hook(loop.connections.id(slot, state)) }
  }

  func addFormerKeys(_ keys: [UInt], of id: ConnectionID) {
    storage.formerKeys[id, default: []] += keys
  }

  /// Returns whether the connection has lost this key by its end. That is true only once.
  func takeFormerKey(_ key: UInt, of id: ConnectionID) -> Bool {
    guard let index: Int = storage.formerKeys[id]?.lastIndex(of: key) else { return false }
    storage.formerKeys[id]?.remove(at: index)
    return true
  }

  // MARK: Reporting

  @inline(__always)
  func deliver() {
    while hasPending { deliver(exchange(&storage.pending, with: [])) }
    if storage.isPublished { updatePublished() }
  }

  @inline(never)
  private func deliver(_ slots: [UInt32]) {
    var held: ArraySlice<UInt32> = []
    for slot in slots {
      let isBehind: Bool = !storage.runs.isEmpty && loop.isRunning
      if isBehind || !loop.workList.hasTimeForCall(), hold(slot) {
        held.append(slot)
      } else {
        report(slot)
        loop.workList.countCall()
      }
    }
    if !held.isEmpty { postpone(held) }
  }

  /// Keeps a slot beyond this iteration. A failed handshake isn't held, since its place is needed.
  /// Nor are more slots held than may be open, so that a slow program slows its peers down.
  private func hold(_ slot: UInt32) -> Bool {
    guard storage.heldCount < loop.options.connectionsMax,
      let state = unsafe loop.connections.table.find(slot),
      unsafe !state.pointee.flags.contains(.unannounced), loop.driver.hold(slot)
    else { return false }
    storage.heldCount += 1
    // The wheel has capacity only for the timers of open connections.
    unsafe loop.timers.cancelTimeout(slot, state)
    return true
  }

  private func postpone(_ slots: ArraySlice<UInt32>) {
    publish()
    storage.runs.append(loop.turnTime)
    loop.workList.postponeEach(slots) { loop, slot in
      storage.heldCount -= 1
      report(slot)
      loop.driver.release(slot)
    }
    // The run ends behind the calls of monitors, which the reports will have added to the list.
    loop.workList.postpone {
      loop.workList.postpone {
        storage.runs.removeFirst()
        updatePublished()
      }
    }
  }

  private func report(_ slot: UInt32) {
    guard let state = unsafe loop.connections.table.find(slot), unsafe state.pointee.phase == .dead,
      let handler = unsafe state.pointee.handler
    else { return }
    loop.statistics.closed.add(1)
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    let reason: CloseReason = unsafe state.pointee.closeReason
    let isAnnounced: Bool = unsafe !state.pointee.flags.contains(.unannounced)
    switch reason {
    case .local, .peer, .shutdown: break
    default:
      let ended: ConnectionHandler = unsafe handler.takeUnretainedValue()
      loop.limits.reportEnd(reason, of: ended, isAnnounced: isAnnounced)
    }
    if unsafe state.pointee.flags.contains(.watched) {
      loop.connectionTimers.cancelAll(of: id)
      loop.workers.ends.failed(id, reason)
    }
    if loop.hasReservedOutput { loop.outputReserve.remove(id) }
    if isAnnounced {
      loop.activity.during(LoopCall(.closed, id.rawValue)) {
        unsafe handler._withUnsafeGuaranteedRef { $0.closed(id, reason) }
      }
    } else {
      unsafe loop.handshakes.reportFailure(slot, state)
    }
    unsafe release(id, state, reason)
  }

  /// Removes a connection from every part that has state for it.
  private func release(_ id: ConnectionID, _ state: ConnectionState.Pointer, _ reason: CloseReason)
  {
    let flags: ConnectionState.Flags = unsafe state.pointee.flags
    if flags.contains(.secured) {
      loop.records.detach(id.slot)
      loop.handshakes.remove(id)
    }
    loop.proxies.remove(id.slot)
    // A dictionary keeps the memory of its largest size.
    if !storage.peers.isEmpty, storage.peers.removeValue(forKey: id.slot) != nil,
      storage.peers.isEmpty
    {
      storage.peers = [:]
    }
    if flags.contains(.givesWay) { loop.eviction.candidateEnded() }
    if flags.contains(.watched) { loop.workers.ends.ended(id, reason, on: loop) }
    unsafe loop.timers.cancelTimeout(id.slot, state)
    if let frame = unsafe state.pointee.frame.take() { unsafe loop.frames.recycle(frame) }
    if unsafe state.pointee.flags.contains(.pausedByMailbox) { loop.reader.removePauses(of: id) }
    if !storage.formerKeys.isEmpty { storage.formerKeys[id] = nil }
    unsafe loop.connections.remove(id.slot, state)
  }

  // MARK: Publishing

  private func publish() {
    guard !exchange(&storage.isPublished, with: true) else { return }
    loop.closeReportShared.oldest.store(loop.turnTime, ordering: .sequentiallyConsistent)
  }

  private func updatePublished() {
    if storage.runs.isEmpty {
      guard !hasPending, loop.output.closeCount == 0 else { return }
      storage.runs = []
      storage.isPublished = false
    }
    loop.closeReportShared.oldest.store(oldestPostponed, ordering: .releasing)
  }

  func loopEnded() { loop.closeReportShared.oldest.store(UInt64.max, ordering: .releasing) }
}
