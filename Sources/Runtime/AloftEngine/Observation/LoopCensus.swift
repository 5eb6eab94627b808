import AloftAtomics
import AloftQueue
import AloftSystem

/// What a loop finds in its tables of connections and mailboxes. It looks only when it is asked,
/// so nothing is counted on a message's path.
struct LoopCensus: Sendable {
  /// Slots of each table in one job: 512 KiB of states, a fraction of a turn's time.
  private static var slotsPerStep: Int { 4_096 }

  private(set) var pausedConnections: Int = 0
  private(set) var queuedBytes: Int = 0
  private(set) var waitingMessages: Int = 0
  private(set) var connections: Ranking<RuntimeSnapshot.Connection> = .init()
  private(set) var mailboxes: Ranking<RuntimeSnapshot.Mailbox> = .init()
  private var nextSlot: Int = 0

  /// Any thread: has the loop go on from here, in as many jobs as its tables need.
  func proceed(on loop: EventLoop, then done: Promise<LoopCensus?>) {
    loop.executeUnrefused {
      var census: LoopCensus = self
      guard census.step(on: loop) else { return census.proceed(on: loop, then: done) }
      for index in census.connections.items.indices {
        let id = ConnectionID(rawValue: census.connections.items[index].id)
        census.connections.items[index].peer = loop.connections.address(of: id, peer: true)
      }
      loop.notes.pools.refresh()
      done.complete(census)
    }
  }

  /// Returns whether that was the last one.
  private mutating func step(on loop: EventLoop) -> Bool {
    let connectionsEnd: Int = loop.connections.table.slotsEnd
    let mailboxesEnd = Int(loop.mailboxes.table.untouched)
    let slots: Range<Int> = nextSlot..<nextSlot + Self.slotsPerStep
    for slot in slots.clamped(to: 0..<connectionsEnd) { countConnection(UInt32(slot), of: loop) }
    for slot in slots.clamped(to: 0..<mailboxesEnd) { countMailbox(UInt32(slot), of: loop) }
    nextSlot = slots.upperBound
    return nextSlot >= max(connectionsEnd, mailboxesEnd)
  }

  private mutating func countConnection(_ slot: UInt32, of loop: EventLoop) {
    guard let state: ConnectionState = unsafe loop.connections.table.find(slot)?.pointee,
      state.phase == .open || state.phase == .closing, state.queued > 0 || state.isPaused
    else { return }
    let id = ConnectionID(loop: loop.number, slot: slot, generation: state.generation)
    let queued: Int = Int(state.queued) + loop.outputReserve.bytes(of: id)
    queuedBytes += queued
    if state.isPaused { pausedConnections += 1 }
    connections.offer(queued) {
      .init(id: id.rawValue, loop: loop.position, queuedBytes: queued, isPaused: state.isPaused)
    }
  }

  private mutating func countMailbox(_ slot: UInt32, of loop: EventLoop) {
    let state: UnsafeMutablePointer<MailboxState> = unsafe loop.mailboxes.table.state(slot)
    let depth: Int = unsafe state.pointee.generation == 0 ? 0 : state.pointee.queue.depth
    loop.depths.publish(slot, loop.mailboxes)
    guard depth > 0 else { return }
    waitingMessages += depth
    let id: MailboxID = unsafe loop.mailboxes.id(slot, state)
    mailboxes.offer(depth) {
      .init(
        id: id.rawValue, loop: loop.position, depth: depth,
        statistics: loop.mailboxes.statistics(id))
    }
  }

  /// Any thread: replaces the mailboxes by what a loop that doesn't answer has published.
  mutating func readPublishedDepths(of loop: EventLoop) {
    waitingMessages = 0
    mailboxes = Ranking()
    loop.depths.forEach(loop: loop.number, during: loop.activity.call) { id, depth in
      waitingMessages += depth
      mailboxes.offer(depth) {
        .init(id: id.rawValue, loop: loop.position, depth: depth, statistics: nil)
      }
    }
  }
}

/// The items with the highest scores, in falling order.
struct Ranking<Item: Sendable>: Sendable {
  fileprivate(set) var items: [Item] = []
  private var scores: [Int] = []

  /// Calls `make` only if the score is high enough.
  mutating func offer(_ score: Int, _ make: () -> Item?) {
    let place: Int = (scores.lastIndex { $0 >= score } ?? -1) + 1
    guard place < RuntimeSnapshot.listMax, let item: Item = make() else { return }
    items.insert(item, at: place)
    scores.insert(score, at: place)
    guard items.count > RuntimeSnapshot.listMax else { return }
    items.removeLast()
    scores.removeLast()
  }
}

/// The snapshots that wait for one loop. They share one census, so a hung loop's inbox doesn't fill
/// with requests. Any thread.
final class CensusRequests: Sendable {
  private struct State {
    var last: LoopCensus = .init()
    var lastMs: UInt64?
    var isAsked: Bool = false
    var waiting: [ObjectIdentifier: SnapshotRequest] = [:]
  }

  private let state: Locked<State> = .init(.init())

  /// The loop's last answer.
  var last: LoopCensus { state.withLock { $0.last } }

  /// When it came, by the loop's clock.
  var lastMs: UInt64? { state.withLock { $0.lastMs } }

  /// Tells `request` when the loop has answered or ended.
  func add(_ request: SnapshotRequest, of loop: EventLoop) {
    let wasAsked: Bool = state.withLock { state in
      defer { state.isAsked = true }
      state.waiting[ObjectIdentifier(request)] = request
      return state.isAsked
    }
    if wasAsked { return }
    LoopCensus().proceed(on: loop, then: Promise(ended: nil) { self.finish($0, of: loop) })
  }

  func remove(_ request: SnapshotRequest) {
    state.withLock { $0.waiting[ObjectIdentifier(request)] = nil }
  }

  private func finish(_ census: LoopCensus?, of loop: EventLoop) {
    let told: [SnapshotRequest] = state.withLock { state in
      defer { state = State(last: census ?? .init(), lastMs: census == nil ? nil : loop.nowMs) }
      return Array(state.waiting.values)
    }
    for request in told { request.note(loop, hasAnswered: census != nil) }
  }
}
