import AloftEngine
import AloftMembership
import AloftSession

/// The sessions of this node's slots that the program knows. At a failover, slots bring many
/// sessions at a time: those are reported a few at a time, so that the loop does other work in
/// between.
@safe
final class SessionHandlerDispatcher: @unchecked Sendable {
  // @unchecked: used on the home loop only.
  private let owner: SessionOwner
  private let store: SessionStore
  private let scheduler: SessionScheduler
  private let feed: SessionHandlerFeed
  private var running = SessionSet()
  /// Those that were running when a snapshot came, and may have ended in it.
  private var unchecked = SessionSet()
  /// The sessions that are still to be reported.
  private var scan: SlotScan
  private var stopping = SessionSet()
  /// Those whose changes wait for room in the feed, so that several are reported as one.
  private var changed = SessionSet()
  /// The stops that this turn may still report.
  private var stopsLeft: Int = stopsPerTurn
  private var isStarting = false
  private var isOver = false
  /// By number, whether this node serves the slot, as of the last event.
  private var readySlots: [Bool]

  /// Maximum number that is reported in one turn of the loop.
  private static let startsPerTurn = 256
  private static let stopsPerTurn: Int = 1_024

  init(_ owner: SessionOwner, _ scheduler: SessionScheduler, _ feed: SessionHandlerFeed) {
    self.owner = owner
    self.scheduler = scheduler
    self.feed = feed
    store = owner.store
    scan = SlotScan(of: owner, includesLocal: true)
    readySlots = (0..<UInt16(Slot.count)).map { owner.isReady(Slot(rawValue: $0)) }
  }

  // MARK: Slots

  /// Whether the handler has yet to hear of sessions that this node has lost.
  var owesStops: Bool { !stopping.isEmpty || feed.hasUnhandledStops }

  func handle(_ event: SlotEvent) {
    switch event {
    case .ready(let slot):
      readySlots[Int(slot.rawValue)] = true
      scan.add(slot)
      goOnLater()
    case .lost(let slot):
      readySlots[Int(slot.rawValue)] = false
      deliverNews()
      running.move(slot, to: &stopping)
      reportStops()
      goOnLater()
    }
  }

  private func isReady(_ slot: Slot) -> Bool { readySlots[Int(slot.rawValue)] }

  private func reportStops() {
    while stopsLeft > 0, let id: SessionID = stopping.pop() {
      stopsLeft -= 1
      feed.add(.stopped, of: id)
    }
  }

  private func reportEnds() {
    for _ in 0..<Self.stopsPerTurn {
      guard let id: SessionID = unchecked.pop() else { return }
      if !id.isLocal, !isThere(id) { end(id, isExpired: false) }
    }
  }

  private func goOnLater() {
    if isStarting || isOver { return }
    isStarting = true
    scheduler.inNextTurn { [self] in
      isStarting = false
      goOn()
    }
  }

  private func goOn() {
    deliverNews()
    guard !isOver, !feed.isFull else { return }
    stopsLeft = Self.stopsPerTurn
    reportStops()
    reportEnds()
    if stopsLeft < Self.stopsPerTurn || !unchecked.isEmpty { goOnLater() }
    for _ in 0..<Self.startsPerTurn {
      if feed.isFull { return }
      let (waiting, found): (SessionID?, SessionID?) = (changed.pop(), scan.next())
      if waiting == nil, found == nil { return }
      if let waiting { reportChange(of: waiting) }
      // The slot may have been lost in between, or the session may have ended.
      if let id: SessionID = found, !isRunning(id), id.slot.map(isReady) ?? true {
        look(id) { start(id, $0, $1, isNew: false) }
      }
    }
    goOnLater()
  }

  private func reportChange(of id: SessionID) {
    if isRunning(id) { look(id) { feed.add(.changed($0, SessionHandling.Contents($1)), of: id) } }
  }

  private func start(_ id: SessionID, _ principal: Principal, _ view: SessionView, isNew: Bool) {
    if principal == .ofEntity(id) { return }
    // Its slot has come back, or its name was used again, before the handler heard of the loss.
    if stopping.remove(id) { feed.add(.stopped, of: id) }
    if unchecked.remove(id) { end(id, isExpired: false) }
    guard running.insert(id) else { return }
    let served = ServedSession(principal: principal, fence: OwnerFence(of: id, at: owner))
    feed.add(.started(served, SessionHandling.Contents(view), isNew: isNew), of: id)
  }

  // MARK: Sessions

  /// The feed has room again.
  func resume() {
    owner.isHandlerBehind = feed.isOverrun
    goOnLater()
  }

  /// Passes the queued events to the handler. They precede a slot's starts and stops.
  func deliverNews() {
    for _ in 0..<owner.newsCount where !isOver {
      if let news: SessionNews = owner.nextNews() { handle(news) }
    }
    owner.isHandlerBehind = feed.isOverrun
  }

  private func handle(_ news: SessionNews) {
    switch news {
    case .created(let id, let principal, let summary, let state):
      unsafe state.withUnsafeBytes {
        start(id, principal, unsafe SessionView(summary, $0), isNew: true)
      }
    case .changed(let id):
      if !feed.isFull { reportChange(of: id) } else if isRunning(id) { _ = changed.insert(id) }
    case .published(let id, let number): if isRunning(id) { feed.add(.published(number), of: id) }
    case .closed(let id, let isExpired): end(id, isExpired: isExpired)
    }
  }

  private func isRunning(_ id: SessionID) -> Bool { running.contains(id) }

  /// Whether it is known here, and hasn't ended.
  private func isThere(_ id: SessionID) -> Bool {
    store.find(id).map { !store.isClosed($0) } ?? false
  }

  /// Passes an open session of this node, with its principal; nothing if there is none.
  private func look(_ id: SessionID, _ body: (Principal, SessionView) -> Void) {
    guard let ref = store.find(id), !store.isClosed(ref) else { return }
    let principal: Principal = store.info(ref).principal
    store.withView(ref) { body(principal, $0) }
  }

  private func end(_ id: SessionID, isExpired: Bool) {
    _ = changed.remove(id)
    guard running.remove(id) else { return }
    feed.add(.ended(isExpired: isExpired), of: id)
  }

  /// The store was replaced: some sessions have ended, and others are new.
  func restored() {
    unchecked = running
    reportEnds()
    for number in 0..<UInt16(Slot.count) {
      let slot = Slot(rawValue: number)
      if isReady(slot) { scan.add(slot) }
    }
    goOnLater()
  }

  /// The node has ended, or the handler was replaced. The feed reports the last stops itself.
  func end() { (isOver, owner.isHandlerBehind) = (true, false) }
}
