import AloftEngine
import AloftMembership
package import AloftSession

/// An event for a program's handler of the sessions that this node serves. A view is valid until
/// the handler returns, and is never of a session that has ended.
package enum SessionHandling {
  /// This node serves it from now on: it was created, or another node served it before.
  case started(SessionID, Principal, SessionView, isNew: Bool)
  /// Its state or its phase has changed.
  case changed(SessionID, Principal, SessionView)
  case published(SessionID, UInt64)
  /// It has ended.
  case ended(SessionID, isExpired: Bool)
  /// Another node serves it, or will.
  case stopped(SessionID)
}

/// The sessions of this node's slots that the program knows. At a failover, slots bring many
/// sessions at a time: those are reported a few at a time, so that the loop does other work in
/// between.
@safe
final class SessionHandlerDispatcher: @unchecked Sendable {
  // @unchecked: used on the home loop only.
  private let owner: SessionOwner
  private let store: SessionStore
  private let scheduler: SessionScheduler
  private let told: (SessionHandling) -> Void
  /// By the place in their IDs: a slot, or this node.
  private var running: [UInt16: Set<SessionID>] = [:]
  /// The sessions that are still to be reported.
  private var scan: SlotScan
  private var stopping: [SessionID] = []
  private var isStarting = false
  private var isOver = false
  private var isNewsPostponed: Bool = false
  /// By number, whether this node serves the slot, as of the last event.
  private var readySlots: [Bool]

  /// Maximum number that is reported in one turn of the loop.
  private static let startsPerTurn = 256

  init(
    _ owner: SessionOwner, _ scheduler: SessionScheduler,
    _ told: @escaping (SessionHandling) -> Void
  ) {
    self.owner = owner
    self.scheduler = scheduler
    self.told = told
    store = owner.store
    scan = SlotScan(of: owner, beginningWith: owner.store.listLocal())
    readySlots = (0..<UInt16(Slot.count)).map { owner.isReady(Slot(rawValue: $0)) }
  }

  // MARK: Slots

  func handle(_ event: SlotEvent) {
    switch event {
    case .ready(let slot):
      readySlots[Int(slot.rawValue)] = true
      scan.add(slot)
      goOnLater()
    case .lost(let slot):
      readySlots[Int(slot.rawValue)] = false
      deliverNews()
      stopping += running.removeValue(forKey: slot.rawValue) ?? []
      reportStops()
    }
  }

  private func isReady(_ slot: Slot) -> Bool { readySlots[Int(slot.rawValue)] }

  /// If the handler removes itself meanwhile, it gets the rest before that call returns.
  private func reportStops() {
    while let id: SessionID = stopping.popLast() { told(.stopped(id)) }
  }

  private func goOnLater() {
    if isStarting || isOver { return }
    isStarting = true
    scheduler.after(milliseconds: 0) { [self] in
      isStarting = false
      goOn()
    }
  }

  private func goOn() {
    if isOver { return }
    deliverNews()
    for _ in 0..<Self.startsPerTurn {
      guard !isOver, let id: SessionID = scan.next() else { return }
      // The slot may have been lost in between, or the session may have ended.
      if !isRunning(id), id.slot.map(isReady) ?? true {
        look(id) { start(id, $0, $1, isNew: false) }
      }
    }
    goOnLater()
  }

  private func start(_ id: SessionID, _ principal: Principal, _ view: SessionView, isNew: Bool) {
    if principal == .ofEntity(id) { return }
    guard running[id.place, default: []].insert(id).inserted else { return }
    told(.started(id, principal, view, isNew: isNew))
  }

  // MARK: Sessions

  /// At the end of a turn.
  func deliverSomeNews() {
    if isNewsPostponed { return }
    // A handler that answers each event with a local write would never let this turn end.
    isNewsPostponed = true
    deliverNews()
    isNewsPostponed = owner.newsCount > 0
    guard isNewsPostponed else { return }
    scheduler.after(milliseconds: 0) { [self] in
      isNewsPostponed = false
      scheduler.due()
    }
  }

  /// Passes the queued events to the handler. They precede a slot's starts and stops.
  func deliverNews() {
    for _ in 0..<owner.newsCount where !isOver {
      if let news: SessionNews = owner.nextNews() { handle(news) }
    }
  }

  private func handle(_ news: SessionNews) {
    switch news {
    case .created(let id, let principal, let summary, let state):
      unsafe state.withUnsafeBytes {
        start(id, principal, unsafe SessionView(summary, $0), isNew: true)
      }
    case .changed(let id): if isRunning(id) { look(id) { told(.changed(id, $0, $1)) } }
    case .published(let id, let number): if isRunning(id) { told(.published(id, number)) }
    case .closed(let id, let isExpired): end(id, isExpired: isExpired)
    }
  }

  private func isRunning(_ id: SessionID) -> Bool { running[id.place]?.contains(id) == true }

  /// Whether it is known here, and hasn't ended.
  private func isThere(_ id: SessionID) -> Bool {
    store.find(id).map { !store.isClosed($0) } ?? false
  }

  /// Passes an open session of this node, with its principal; nothing if there is none.
  private func look(_ id: SessionID, _ body: (Principal, SessionView) -> Void) {
    guard let ref = store.find(id), !store.isClosed(ref) else { return }
    let principal: Principal = store.info(ref).principal
    guard id.isLocal else { return store.withView(ref) { body(principal, $0) } }
    // A handler's write takes effect at once, and may free the stored bytes.
    let summary: SessionSummary = store.summary(ref)
    unsafe store.state(ref).withUnsafeBytes { body(principal, unsafe SessionView(summary, $0)) }
  }

  private func end(_ id: SessionID, isExpired: Bool) {
    guard running[id.place]?.remove(id) != nil else { return }
    if running[id.place]?.isEmpty == true { running[id.place] = nil }
    told(.ended(id, isExpired: isExpired))
  }

  /// The store was replaced: some sessions have ended, and others are new.
  func restored() {
    for id in running.values.flatMap({ $0 }) where !isThere(id) {
      end(id, isExpired: false)
    }
    for number in 0..<UInt16(Slot.count) {
      let slot = Slot(rawValue: number)
      if isReady(slot) { scan.add(slot) }
    }
    goOnLater()
  }

  /// The node has ended, or the handler was replaced.
  func stop() {
    isOver = true
    stopping += running.values.joined()
    running = [:]
    reportStops()
  }
}
