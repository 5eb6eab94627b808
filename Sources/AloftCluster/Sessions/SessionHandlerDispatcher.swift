package import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession

/// An event for a program's handler of the sessions that this node serves.
package enum SessionHandling: Hashable, Sendable {
  /// This node serves it from now on: it was created, or another node served it before.
  case started(SessionID, isNew: Bool)
  /// Its state or its phase has changed.
  case changed(SessionID)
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
  private unowned let sessions: ClusterSessions
  private let told: (SessionHandling) -> Void
  /// By the place in their IDs: a slot, or this node.
  private var running: [UInt16: Set<SessionID>] = [:]
  /// Slots whose sessions are still to be reported, and the sessions of the first of them.
  private var slots: [Slot] = []
  private var ids: [SessionID] = []
  private var isStarting = false
  private var isOver = false

  /// Maximum number that is reported in one turn of the loop.
  private static let startsPerTurn = 256

  init(_ sessions: ClusterSessions, _ told: @escaping (SessionHandling) -> Void) {
    self.sessions = sessions
    self.told = told
  }

  // MARK: Slots

  func ready(_ slot: Slot) {
    slots.append(slot)
    goOnLater()
  }

  func lost(_ slot: Slot) {
    for id in running.removeValue(forKey: slot.rawValue) ?? [] { told(.stopped(id)) }
  }

  private func goOnLater() {
    if isStarting || isOver { return }
    isStarting = true
    sessions.node.loop.executeUnrefused { [weak self] in
      guard let self else { return }
      isStarting = false
      goOn()
    }
  }

  private func goOn() {
    var left = Self.startsPerTurn
    while left > 0, !isOver {
      if let id = ids.popLast() {
        left -= 1
        // The slot may have been lost in between, or the session may have ended.
        if let slot = id.slot, sessions.isReady(slot), sessions.isThere(id) {
          start(id, isNew: false)
        }
      } else if let slot = slots.popLast() {
        // Thousands may be lost at once, so they stay in the list until their turn.
        if sessions.isReady(slot) { ids = sessions.store.list(slot: slot) }
      } else {
        return
      }
    }
    goOnLater()
  }

  private func start(_ id: SessionID, isNew: Bool) {
    guard running[id.place, default: []].insert(id).inserted else { return }
    told(.started(id, isNew: isNew))
  }

  // MARK: Sessions

  func handle(_ news: SessionNews) {
    switch news {
    case .created(let id): start(id, isNew: true)
    case .changed(let id): if isRunning(id) { told(.changed(id)) }
    case .published(let id, let number): if isRunning(id) { told(.published(id, number)) }
    case .closed(let id, let isExpired): end(id, isExpired: isExpired)
    }
  }

  private func isRunning(_ id: SessionID) -> Bool { running[id.place]?.contains(id) == true }

  private func end(_ id: SessionID, isExpired: Bool) {
    guard running[id.place]?.remove(id) != nil else { return }
    if running[id.place]?.isEmpty == true { running[id.place] = nil }
    told(.ended(id, isExpired: isExpired))
  }

  /// The store was replaced: some sessions have ended, and others are new.
  func restored() {
    for id in running.values.flatMap({ $0 }) where !sessions.isThere(id) {
      end(id, isExpired: false)
    }
    for number in 0..<UInt16(Slot.count) {
      let slot = Slot(rawValue: number)
      if sessions.isReady(slot) { slots.append(slot) }
    }
    goOnLater()
  }

  /// The node has ended, or the handler was replaced.
  func stop() {
    isOver = true
    let all = running
    running = [:]
    for id in all.values.flatMap({ $0 }) { told(.stopped(id)) }
  }
}

extension ClusterSessions {
  /// Reports the sessions that this node serves to `told`, beginning with those that it serves
  /// already. Nil ends the reports.
  package func serve(_ told: ((SessionHandling) -> Void)?) {
    dispatcher?.stop()
    dispatcher = nil
    onNews = nil
    guard let told, !hasStopped else { return }
    let made = SessionHandlerDispatcher(self, told)
    dispatcher = made
    onNews = { [weak made] in made?.handle($0) }
    made.restored()
  }

  func isReady(_ slot: Slot) -> Bool { readySlots[Int(slot.rawValue)] }

  /// Whether it is known here, and hasn't ended.
  func isThere(_ id: SessionID) -> Bool {
    guard let ref = store.find(id) else { return false }
    return store.info(ref).phase != .closed
  }

  /// Passes a session of this node, with its principal; nil when there is none.
  package func look(
    _ id: SessionID, _ body: (Principal, SessionView) -> Void
  ) {
    guard let ref = store.find(id) else { return }
    let principal = store.info(ref).principal
    view(ref) { _, view in
      if let view { body(principal, view) }
    }
  }
}
