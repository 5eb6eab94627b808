import AloftAtomics
import AloftQueue
import AloftRegistry
import AloftSystem
import Synchronization

/// Gathers one snapshot: asks the loops that aren't stalled, and waits for them up to a time limit.
package final class SnapshotRequest: Sendable {
  private struct State {
    var answered: Set<Int> = []
    /// Loops that are waited for, and one more until all have been asked.
    var awaited: Int
    var alarm: UInt64?
    var done: Promise<RuntimeSnapshot>?
  }

  /// A busy loop answers within some turns, and a scraper waits for ten seconds.
  package static var defaultLimitMs: UInt32 { 1_000 }

  private let names: Names
  private let state: Locked<State>

  private init(_ names: Names, _ done: Promise<RuntimeSnapshot>) {
    self.names = names
    state = Locked(State(awaited: names.loops.count + 1, done: done))
  }

  /// Any thread: calls `receive` once, on any thread, and perhaps during this call. A loop that has
  /// answered less than `reusingMs` ago isn't asked again.
  package static func begin(
    _ names: Names, withinMs: UInt32 = defaultLimitMs, reusingMs: UInt64 = 0,
    _ receive: @escaping (RuntimeSnapshot) -> Void
  ) {
    let request = SnapshotRequest(names, Promise(ended: .init(names, answered: []), receive))
    for loop in names.loops {
      if isInStall(loop) {
        request.note(loop, hasAnswered: false)
      } else if let lastMs: UInt64 = loop.notes.censuses.lastMs, loop.nowMs < lastMs + reusingMs {
        request.note(loop, hasAnswered: true)
      } else {
        loop.notes.censuses.add(request, of: loop)
      }
    }
    let waits: Bool = request.state.withLock { state in
      state.awaited -= 1
      guard state.awaited > 0 else { return false }
      state.alarm = Alarms.start(afterMilliseconds: withinMs) { request.finish() }
      return state.alarm != nil
    }
    if !waits { request.finish() }
  }

  /// The same for a task.
  package static func take(
    _ names: Names, withinMs: UInt32 = defaultLimitMs, reusingMs: UInt64 = 0
  ) async -> RuntimeSnapshot {
    await Promise.value(ended: .init(names, answered: [])) { promise in
      begin(names, withinMs: withinMs, reusingMs: reusingMs) { promise.complete($0) }
    }
  }

  /// As `begin`, but a caller on an event loop gets its snapshot there, in a later job.
  package static func beginHere(
    _ names: Names, withinMs: UInt32, _ receive: @escaping @Sendable (RuntimeSnapshot) -> Void
  ) {
    guard let loop: EventLoop = .current else { return begin(names, withinMs: withinMs, receive) }
    begin(names, withinMs: withinMs) { snapshot in loop.executeSurely { receive(snapshot) } }
  }

  func note(_ loop: EventLoop, hasAnswered: Bool) {
    let isLast: Bool = state.withLock { state in
      if hasAnswered { state.answered.insert(loop.position) }
      state.awaited -= 1
      return state.awaited == 0
    }
    if isLast { finish() }
  }

  private func finish() {
    let last: State = state.withLock { state in
      defer { state.done = nil }
      return state
    }
    guard let done: Promise<RuntimeSnapshot> = last.done else { return }
    if let alarm: UInt64 = last.alarm { Alarms.cancel(alarm) }
    for loop in names.loops { loop.notes.censuses.remove(self) }
    done.complete(RuntimeSnapshot(names, answered: last.answered))
  }
}

extension RuntimeSnapshot {
  /// Any thread: puts together what the loops have published.
  fileprivate init(_ names: Names, answered: Set<Int>) {
    statistics = Statistics(of: names.loops)
    var backedUp = Ranking<Connection>()
    var deepest = Ranking<Mailbox>()
    var restarted: [[String?]: UInt64] = [:]
    for loop in names.loops {
      var census: LoopCensus = loop.notes.censuses.last
      if !answered.contains(loop.position) { census.readPublishedDepths(of: loop) }
      loops.append(Loop(loop, census, hasAnswered: answered.contains(loop.position)))
      pools += loop.notes.pools.describe()
      for item in census.connections.items { backedUp.offer(item.queuedBytes) { item } }
      for item in census.mailboxes.items { deepest.offer(item.depth) { item } }
      for item in loop.notes.restarts.value.workers {
        restarted[[item.name, item.supervisor], default: 0] += item.restarts
      }
    }
    for var item in backedUp.items {
      item.name = names.name(of: .connection(item.id))
      connections.append(item)
    }
    for var item in deepest.items {
      item.name = names.loops[item.loop].notes.name(of: MailboxID(rawValue: item.id), in: names)
      mailboxes.append(item)
    }
    let all: [Worker] = restarted.map { Worker(name: $0[0], supervisor: $0[1], restarts: $1) }
    workers = Array(all.sorted(by: Worker.precedes).prefix(Self.listMax))
  }
}

extension RuntimeSnapshot.Worker {
  fileprivate static func precedes(_ one: Self, _ other: Self) -> Bool {
    if one.restarts != other.restarts { return one.restarts > other.restarts }
    return one.name ?? "" < other.name ?? ""
  }
}

extension RuntimeSnapshot.Loop {
  fileprivate init(_ loop: EventLoop, _ census: LoopCensus, hasAnswered: Bool) {
    let isStalled: Bool = isInStall(loop)
    let stalls: LoopNotes.Stalls = loop.notes.stalls.value
    let closed: UInt64 = loop.mailStatistics.closed.load(ordering: .relaxed)
    let opened: UInt64 = loop.mailStatistics.opened.load(ordering: .relaxed)
    self.init(
      index: loop.position, thread: loop.notes.thread, hasAnswered: hasAnswered,
      isStalled: isStalled, stalls: stalls.count, lastStall: stalls.last,
      statistics: Statistics(of: [loop]), pausedConnections: census.pausedConnections,
      queuedBytes: census.queuedBytes, mailboxes: Int(opened.saturatingMinus(closed)),
      waitingMessages: census.waitingMessages,
      inboxDepth: loop.transport.rings.depth + loop.threadLanes.depth,
      restarts: loop.notes.restarts.value.count)
  }
}

/// Any thread: whether a loop is still in the turn that was last reported as a stall.
private func isInStall(_ loop: EventLoop) -> Bool {
  let stalls: LoopNotes.Stalls = loop.notes.stalls.value
  let turns: UInt64 = loop.statistics.turns.load(ordering: .relaxed)
  return stalls.last != nil && stalls.turns == turns && loop.activity.isInTurn
}
