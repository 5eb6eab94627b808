import AloftAtomics
import AloftSystem
import Synchronization

/// The listeners of one loop, and the connections that they have accepted but not yet opened.
///
/// Any such *arrival* may be a client that returns. So it waits, unread, until all loops have
/// reported the connections that closed before it came. Later closes don't delay it.
package struct Acceptor {
  fileprivate struct Listener {
    let handler: ConnectionHandler
    /// The handler knows of a rejection, and no connection was accepted since.
    var hasReportedRejection: Bool = false
  }

  fileprivate struct Arrival {
    let slot: UInt32
    let listener: UInt16
    /// The time at which it was paused. It waits for the closes of iterations up to that time.
    var time: UInt64?
  }

  struct Storage {
    fileprivate var listeners: [Listener?] = []
    /// The oldest come first, so the paused ones precede the others.
    fileprivate var arrivals: ArraySlice<Arrival> = []
    fileprivate var hasTimer: Bool = false
    /// The sum of the close reports of loops that are behind, and the time of its last change.
    fileprivate var progress: (reports: UInt64, since: UInt64)?
    /// The position of the loop that gets the next descriptor of a shared listener.
    fileprivate var nextSibling: Int = 0

    fileprivate mutating func endRejections(by listener: UInt16) {
      listeners[Int(listener)]?.hasReportedRejection = false
    }
  }

  /// An iteration admits at most this many arrivals more than have come during it.
  private static var catchUpMax: Int { 64 }
  /// After this many nanoseconds without a report, a blocked loop no longer delays the others.
  private static var stallMax: UInt64 { 1_000_000_000 }
  /// The milliseconds for which a listener pauses when `accept` fails, instead of spinning.
  private static var pauseMs: UInt64 { 100 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.acceptorStorage }
    nonmutating _modify { yield &loop.acceptorStorage }
  }

  // MARK: Listeners

  /// Starts a listener, and returns the address that it is bound to.
  package func listen(_ request: ListenRequest, handler: ConnectionHandler) throws(AloftError)
    -> SocketAddress
  {
    try loop.checkRunning()
    if loop.shutdown.refusesListeners { throw .runtimeClosed }
    var request: ListenRequest = request
    request.keepAliveSeconds = handler.settings.keepAliveSeconds
    let bound: SocketAddress = try loop.driver.listen(request)
      .get("listen on \(request.address)", request.address, on: loop)
    setHandler(request.index, handler)
    return bound
  }

  /// Sets the handler of a listener, which may be a sibling's that hands connections over.
  package func setHandler(_ index: UInt16, _ handler: ConnectionHandler) {
    loop.preconditionOnLoop()
    while storage.listeners.count <= Int(index) { storage.listeners.append(nil) }
    storage.listeners[Int(index)] = Listener(handler: handler)
  }

  private func handler(of index: UInt16) -> ConnectionHandler? {
    let listeners: [Listener?] = storage.listeners
    return Int(index) < listeners.count ? listeners[Int(index)]?.handler : nil
  }

  /// The listeners whose handlers meet a condition.
  func indices(where isChosen: (ConnectionHandler) -> Bool) -> [UInt16] {
    storage.listeners.indices.map(UInt16.init).filter { handler(of: $0).map(isChosen) == true }
  }

  /// Closes a listener. Its arrivals are opened with `admitsWaiting`. Otherwise they are reset,
  /// like the connections in its backlog.
  package func close(_ index: UInt16, admitsWaiting: Bool = false) {
    guard handler(of: index) != nil else { return }
    loop.driver.closeListener(index)
    let all: ArraySlice<Arrival> = storage.arrivals
    storage.arrivals = all.filter { $0.listener != index }[...]
    for arrival in all where arrival.listener == index {
      if admitsWaiting { admit(arrival) } else { loop.output.enqueue(.reset, arrival.slot) }
    }
    storage.listeners[Int(index)] = nil
  }

  /// Closes a listener unless its index has meanwhile gone to another handler's.
  package func close(_ index: UInt16, of owner: ConnectionHandler) {
    loop.preconditionOnLoop()
    if handler(of: index) === owner { close(index) }
  }

  func closeAll(admitsWaiting: Bool, where isChosen: (ConnectionHandler) -> Bool) {
    for index in indices(where: isChosen) { close(index, admitsWaiting: admitsWaiting) }
  }

  /// Counts a rejected connection, and reports the first of each episode to the handler.
  func reject(listener index: UInt16, status: Int32, isPaused: Bool = false) {
    loop.statistics.refused.add(1)
    loop.eviction.evictIfFull()
    if isPaused {
      _ = loop.timers.start(afterMilliseconds: Self.pauseMs) { [unowned loop] in
        loop.driver.resumeListener(index)
      }
    }
    guard let listener = storage.listeners[Int(index)], !listener.hasReportedRejection
    else { return }
    storage.listeners[Int(index)]?.hasReportedRejection = true
    listener.handler.refused(-status)
  }

  // MARK: Listeners that all loops share

  /// Passes accepted descriptors to the loops in round-robin order.
  func distribute(descriptor: Int32, listener: UInt16) {
    let target: EventLoop = loop.siblings.isEmpty ? loop : loop.siblings[storage.nextSibling]
    storage.nextSibling = (storage.nextSibling + 1) % max(loop.siblings.count, 1)
    let item: UInt =
      UInt(UInt32(bitPattern: descriptor)) << 16 | UInt(listener) << 3 | ItemTag.descriptor
    if target === loop || !target.transport.send(item) { adopt(descriptor, listener: listener) }
  }

  /// Takes a descriptor that `distribute` has sent.
  func adopt(_ item: UInt) {
    adopt(Self.descriptor(in: item), listener: UInt16(item >> 3 & 0xFF))
    admitArrivals()
  }

  static func descriptor(in item: UInt) -> Int32 { Int32(truncatingIfNeeded: item >> 16) }

  private func adopt(_ descriptor: Int32, listener: UInt16) {
    guard handler(of: listener) != nil else { return loop.driver.discard(descriptor: descriptor) }
    switch loop.driver.adopt(descriptor: descriptor) {
    case .success(let slot): addArrival(slot, listener: listener)
    case .failure(let status), .invalidAddress(let status):
      loop.driver.discard(descriptor: descriptor)
      reject(listener: listener, status: status)
    }
  }

  // MARK: Arrivals

  @inline(__always) var hasArrivals: Bool { !storage.arrivals.isEmpty }
  var arrivalCount: Int { storage.arrivals.count }

  func addArrival(_ slot: UInt32, listener: UInt16) {
    // The listener may have been closed after the driver accepted the connection.
    guard let handler = handler(of: listener) else { return loop.output.enqueue(.reset, slot) }
    // A connection that needs a handshake may still be rejected.
    if handler.security == nil { storage.endRejections(by: listener) }
    storage.arrivals.append(Arrival(slot: slot, listener: listener))
  }

  /// Opens or pauses all arrivals. This runs after a poll's events, and before the next poll.
  @inline(never)
  func admitArrivals() {
    if loop.closeReports.hasPending || loop.output.closeCount > 0 {
      loop.submitOutput()
      loop.closeReports.deliver()
    }
    let now: UInt64 = loop.driver.now()
    let oldest: UInt64 = oldestUnreportedClose(at: now)
    let fresh: Int = storage.arrivals.reversed().prefix { $0.time == nil }.count
    var left: Int = fresh + Self.catchUpMax
    while left > 0, let first: Arrival = storage.arrivals.first, first.time ?? now < oldest {
      left -= 1
      admit(storage.arrivals.removeFirst())
    }
    guard hasArrivals else {
      storage.arrivals = []
      storage.progress = nil
      return
    }
    for index in storage.arrivals.indices.suffix(fresh) where storage.arrivals[index].time == nil {
      storage.arrivals[index].time = now
      loop.output.enqueue(.pause, storage.arrivals[index].slot)
    }
    if left == 0 { return loop.executeUnrefused {} }
    // Other loops wake nobody when they have caught up, so this one polls.
    guard !exchange(&storage.hasTimer, with: true) else { return }
    loop.timers.startReserved { loop in
      loop.acceptor.storage.hasTimer = false
      loop.acceptor.admitArrivals()
    }
  }

  /// Opens an arrival whose socket has failed, because that must be closed in this iteration.
  func admitFailed(_ slot: UInt32) {
    guard let index: Int = storage.arrivals.firstIndex(where: { $0.slot == slot }) else { return }
    admit(storage.arrivals.remove(at: index))
  }

  /// Returns `UInt64.max` if all closes are reported.
  private func oldestUnreportedClose(at now: UInt64) -> UInt64 {
    let own: UInt64 = loop.closeReports.oldestPostponed
    var (oldest, reports): (UInt64, UInt64) = (own, 0)
    for sibling in loop.siblings where sibling !== loop {
      let time: UInt64 = sibling.closeReports.oldestPublished
      if time == UInt64.max { continue }
      oldest = min(oldest, time)
      reports &+= sibling.statistics.closed.load(ordering: .relaxed)
    }
    if let last = storage.progress, last.reports == reports {
      return now &- last.since >= Self.stallMax ? own : oldest
    }
    storage.progress = (reports, now)
    return oldest
  }

  private func admit(_ arrival: Arrival) {
    let slot: UInt32 = arrival.slot
    if arrival.time != nil { loop.output.enqueue(.resume, slot) }
    // An orderly close would suggest that the client was served.
    guard let handler = handler(of: arrival.listener)
    else { return loop.output.enqueue(.reset, slot) }
    if let security: ConnectionSecurity = handler.security {
      guard loop.handshakes.acceptedCount < security.handshakesMax else {
        loop.output.enqueue(.reset, slot)
        return reject(listener: arrival.listener, status: -EBUSY)
      }
      storage.endRejections(by: arrival.listener)
    }
    loop.statistics.accepted.add(1)
    guard let state = unsafe loop.connections.insert(slot, handler, phase: .open) else { return }
    unsafe state.pointee.listener = handler.listenerTag
    loop.eviction.evictIfFull()
    if handler.settings.trustedProxies != 0, unsafe loop.proxies.awaitHeader(slot, state, handler) {
      return
    }
    if let security: ConnectionSecurity = handler.security {
      unsafe loop.handshakes.withhold(slot, state, security)
      return unsafe loop.handshakes.accept(slot, state, security)
    }
    unsafe loop.timeouts.update(slot, state)
    loop.activity.during(unsafe LoopCall(.opened, slot, state)) {
      unsafe handler.opened(loop.connections.id(slot, state))
    }
  }
}
