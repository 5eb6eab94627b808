import AloftAtomics
import AloftEngine
package import AloftSession
import Synchronization

/// An event for a program's handler of the sessions that this node serves.
package enum SessionHandling {
  /// A copy of a session that hasn't ended.
  package struct Contents {
    package let summary: SessionSummary
    package let state: [UInt8]

    init(_ view: SessionView) { (summary, state) = (view.summary, unsafe Array(view.bytes)) }

    /// Passes a view that is valid until `body` returns.
    package func withView<Value>(_ body: (SessionView) -> Value) -> Value {
      unsafe state.withUnsafeBytes { body(unsafe SessionView(summary, $0)) }
    }
  }

  /// This node serves the session from now on: it was created, or another node served it before.
  case started(ServedSession, Contents, isNew: Bool)
  /// The session's state or phase has changed.
  case changed(Principal, Contents)
  case published(UInt64)
  case ended(isExpired: Bool)
  /// Another node serves the session, or will.
  case stopped
}

/// A session that a handler has heard the start of, and not yet the end.
package struct ServedSession {
  package var principal: Principal
  package let fence: OwnerFence
}

/// Carries the events of served sessions from the home loop to a handler on the program loop.
package final class SessionHandlerFeed: @unchecked Sendable {
  // @unchecked: the variables are used on the program loop only.
  package typealias Handler = (SessionID, ServedSession, SessionHandling) -> Void

  /// With this many bytes on their way, starts and changes wait. Each event counts as `eventBytes`
  /// beside its state, so at most 1,024 are on their way.
  private static var backlogMax: Int { 4 << 20 }
  private static var eventBytes: Int { 4 << 10 }
  /// Other events can't wait, so above this much memory the node refuses writes.
  private static var memoryMax: Int { 64 << 20 }
  private static var eventMemory: Int { 256 }
  private static var stopsPerTurn: Int { 1_024 }

  private let relay: SessionRelay
  private let handler: Handler
  private let backlog: Atomic<Int> = .init(0)
  private let memory: Atomic<Int> = .init(0)
  private let unhandledStops: Atomic<Int> = .init(0)
  private var served: ShardedDictionary<SessionID, ServedSession> = .init()
  /// The sessions whose last `stopped` is due; nil until the feed is closed.
  private var stopping: [(key: SessionID, value: ServedSession)]?

  init(_ relay: SessionRelay, _ handler: @escaping Handler) {
    (self.relay, self.handler) = (relay, handler)
  }

  // MARK: On the home loop

  var isFull: Bool { backlog.load(ordering: .relaxed) >= Self.backlogMax }
  var isOverrun: Bool { memory.load(ordering: .relaxed) >= Self.memoryMax }
  var hasUnhandledStops: Bool { unhandledStops.load(ordering: .relaxed) > 0 }

  func add(_ event: SessionHandling, of id: SessionID) {
    var cost: Int = Self.eventBytes
    switch event {
    case .started(_, let contents, _), .changed(_, let contents): cost += contents.state.count
    case .stopped: unhandledStops.add(1, ordering: .relaxed)
    case .published, .ended: break
    }
    backlog.add(cost, ordering: .relaxed)
    memory.add(cost - Self.eventBytes + Self.eventMemory, ordering: .relaxed)
    relay.loops.toProgram { [self, cost] in
      if stopping == nil { deliver(event, of: id) }
      noteHandled(event, cost: cost)
    }
  }

  // MARK: On the program loop

  /// The fence of a session that the handler serves.
  package func fence(of id: SessionID) -> OwnerFence? { served[id]?.fence }

  private func deliver(_ event: SessionHandling, of id: SessionID) {
    switch event {
    case .started(let session, _, _): served[id] = session
    case .changed(let principal, _): served[id]?.principal = principal
    case .published, .ended, .stopped: break
    }
    guard let session: ServedSession = served[id] else { return }
    switch event {
    case .ended, .stopped: served[id] = nil
    case .started, .changed, .published: break
    }
    handler(id, session, event)
  }

  private func noteHandled(_ event: SessionHandling, cost: Int) {
    memory.subtract(cost - Self.eventBytes + Self.eventMemory, ordering: .relaxed)
    let (before, after): (Int, Int) = backlog.subtract(cost, ordering: .relaxed)
    var hasAdvanced: Bool = before >= Self.backlogMax / 2 && after < Self.backlogMax / 2
    if case .stopped = event, unhandledStops.subtract(1, ordering: .relaxed).newValue == 0 {
      hasAdvanced = true
    }
    if hasAdvanced { relay.loops.toHome { [relay] in relay.sessions?.handlerAdvanced() } }
  }

  /// Reports `stopped` for all sessions, and nothing after that. A handler may cause this call.
  func close() { while closeSome() {} }

  /// Does a bounded part of `close`, and returns whether more is left.
  func closeSome() -> Bool {
    if stopping == nil { stopping = exchange(&served, with: .init()).shards.flatMap(\.self) }
    for _ in 0..<Self.stopsPerTurn {
      guard let (id, session) = stopping?.popLast() else { return false }
      handler(id, session, .stopped)
    }
    return true
  }
}
