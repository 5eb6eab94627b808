import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import AloftSim
import AloftSimRandom

/// A service with logins and rooms that runs for months at a fixed limit of memory. Each period has
/// some seconds of work, and then all clocks jump to the next.
///
/// No login may be refused, no node may stay over its limit, and each reader must get each event
/// once, or a gap that it deserves.
package final class SimBoard {
  /// A page that stays open or returns now and then, at any node.
  private final class Page: TopicConsumer {
    let room: Int
    var cursor: TopicCursor?
    /// Nil while it is away, or being opened.
    var reader: TopicReader?
    var caller: SimCaller?
    unowned let board: SimBoard

    init(of room: Int, _ board: SimBoard) { (self.room, self.board) = (room, board) }

    func take(_ batch: TopicBatch, from reader: TopicReader) -> Bool {
      for event in batch.events {
        if event.number < reader.position { board.sim.violate("a page gets an event twice") }
        if event.number > reader.position { board.gaps += 1 }
        reader.move(behind: event.number, proof: event.proof)
        board.note(event.bytes, at: reader.cursor)
        board.deliveries += 1
      }
      cursor = reader.cursor
      return true
    }

    func ended(_ reason: SessionCode) { (reader, caller) = (nil, nil) }
  }

  package private(set) var logins: Int = 0
  package private(set) var deliveries: Int = 0
  package private(set) var gaps: Int = 0
  /// The bytes of all events that were acknowledged.
  package private(set) var publishedBytes: Int = 0
  /// The most that any node's sessions have counted for at the end of a period.
  package private(set) var countedBytesMax: Int = 0

  private static let dayMs: UInt64 = 86_400_000
  private static let patienceMs: UInt32 = 10_000
  private static let eventBytes: Int = 2_000

  private let sim: NodeSim
  private var pages: [Page] = []
  /// The first word of each event that anybody was told of.
  private var events: [TopicCursor: UInt64] = [:]
  /// By room, the cursor behind the last event that was acknowledged.
  private var last: [TopicCursor?] = []
  /// The nodes at which requests are under way.
  private var pending: [SimCaller] = []

  /// The cluster must not have been started.
  package init(_ sim: NodeSim) { self.sim = sim }

  /// Runs so many periods of so many days. In every fourth one a node is killed.
  package func run(periods: Int, days: Int) {
    for host in sim.hosts { host.start(afterMs: 0...100) }
    for period in 0..<periods where sim.result.violation == nil {
      sim.expect("no rest") { sim.unrest() }
      for _ in 0..<(days + 2) / 3 { addRoom() }
      // Some stay away for months.
      for page in pages where sim.chance(page.room % 4 == 0 ? days : 30) { open(page) }
      for _ in 0..<12 * days { sim.after(ms: 0...200) { self.publish() } }
      for _ in 0..<3 * days { sim.after(ms: 0...200) { self.logIn() } }
      if period % 4 == 3, let host: SimHost = sim.pick(sim.hosts) {
        sim.after(ms: 0...200) { host.kill("killed") }
        host.start(afterMs: 300...600)
      }
      sim.run(ms: 210)
      sim.expect("no answer") { unanswered() ?? sim.unrest() }
      sim.expect("no delivery") { catchUp() }
      endPeriod(days: days)
    }
    for page in pages { close(page) }
    sim.run(ms: 20)
  }

  private func endPeriod(days: Int) {
    checkMemory()
    pending = []
    for page in pages where sim.chance(70) { close(page) }
    for host in sim.hosts {
      host.process.bootOffset &+= UInt64(days) * Self.dayMs * 1_000_000
      host.process.wallOffset += UInt64(days) * Self.dayMs * 1_000_000
    }
    sim.run(ms: 50)
  }

  /// Concurrent writes at several owners may pass the limit, and so may a takeover. The next write
  /// at such a node must end that.
  private func checkMemory() {
    func isOverLimit(_ host: SimHost) -> Bool {
      host.node?.sessions.store.countedBytes ?? 0 > sim.options.sessionMemoryMax
    }
    for node in sim.hosts.compactMap(\.node) {
      countedBytesMax = max(countedBytesMax, node.sessions.store.countedBytes)
    }
    for host in sim.hosts where isOverLimit(host) { logIn(locallyAt: host.caller) }
    sim.expect("no room") {
      sim.hosts.contains(where: isOverLimit) ? "a node stays over its limit" : unanswered()
    }
  }

  private func unanswered() -> String? { pending.contains { !$0.isGone } ? "a request waits" : nil }

  /// Runs `body` at that node or any, and counts a request until it calls the closure that it gets.
  private func atNode(
    _ given: SimCaller? = nil,
    _ body: @escaping (SimCaller, ClusterNode, @escaping () -> Void) -> Void
  ) {
    guard let caller: SimCaller = given ?? sim.pick(sim.hosts.compactMap(\.caller)),
      let node = caller.node
    else { return }
    pending.append(caller)
    caller.perform { [self] in
      body(caller, node) { [self] in
        if let index: Int = pending.firstIndex(where: { $0 === caller }) {
          pending.remove(at: index)
        }
      }
    }
  }

  // MARK: Logins

  private func logIn(locallyAt given: SimCaller? = nil) {
    let isLocal: Bool = given != nil
    let options = SessionOptions(
      durability: isLocal ? .local : .durable, lifetimeMs: 30 * Self.dayMs)
    let create: SessionOperation = .create(
      options, name: [], state: Array(repeating: 1, count: 4_000))
    atNode(given) { [self] caller, _, done in
      let access: any SessionAccess<String> = caller.access(as: "user \(sim.workload.unique())")
      func finish(_ outcome: SessionOutcome) {
        done()
        if outcome.isDone { logins += 1 }
        if !outcome.isDone, !caller.isGone { sim.violate("a login is refused as \(outcome.code)") }
      }
      access.newID(name: nil, isLocal: isLocal, milliseconds: Self.patienceMs) { outcome, id in
        guard let id else { return finish(outcome) }
        access.write(id, create, expected: nil, key: 0, milliseconds: Self.patienceMs, finish)
      }
    }
  }

  // MARK: Rooms

  private func spec(_ room: Int) -> TopicSpec {
    try! TopicSpec(
      "room \(room)", events: 4_096, bytes: 1 << 20, durability: .durable, idleTimeoutMs: 0)
  }

  private func addRoom() {
    pages.append(Page(of: last.count, self))
    last.append(nil)
  }

  private func publish() {
    let (room, word): (Int, UInt64) = (sim.world.random.below(last.count), sim.workload.unique())
    let event: [UInt8] = SimWords.bytes(word) + Array(repeating: 0, count: Self.eventBytes - 8)
    let write = TopicWrite([event], key: SimWords.bytes(word))
    atNode { [self] caller, node, done in
      node.sessions.topics.publish(write, to: spec(room), milliseconds: Self.patienceMs) {
        [self] outcome, cursor in
        done()
        guard let cursor else {
          return caller.isGone ? () : sim.violate("a publish is refused as \(outcome.code)")
        }
        note(event, at: cursor)
        publishedBytes += event.count
        if cursor.number > last[room]?.number ?? 0 { last[room] = cursor }
      }
    }
  }

  private func note(_ event: [UInt8], at cursor: TopicCursor) {
    let word: UInt64 = SimWords.read(Array(event.prefix(8)))[0]
    if events.updateValue(word, forKey: cursor) ?? word != word {
      sim.violate("a room has two events at \(cursor)")
    }
  }

  // MARK: Pages

  private func open(_ page: Page) {
    guard page.caller?.isGone ?? true else { return }
    close(page)
    atNode { [self] caller, node, done in
      page.caller = caller
      let given: TopicCursor? = page.cursor
      node.sessions.topics.open(
        spec(page.room), after: given.map { [$0] } ?? [], milliseconds: Self.patienceMs
      ) { [self] _, opened in
        done()
        guard let opened, let feed: TopicFeed = opened.feed, !caller.isGone else { return }
        let first: TopicCursor = opened.bounds.resolve(given, else: .oldest)
        if let given, given != first {
          gaps += 1
          let isDeserved: Bool = given.epoch == first.epoch && given.number < first.number
          if !isDeserved { sim.violate("a page has a false gap after \(given), at \(first)") }
        }
        page.cursor = first
        page.reader = TopicReader(feed, after: first, on: caller.loop, page)
        page.reader?.resume()
      }
    }
  }

  private func close(_ page: Page) {
    guard let caller: SimCaller = page.caller.take(), let reader: TopicReader = page.reader.take()
    else { return }
    if !caller.isGone { caller.perform { reader.close() } }
  }

  /// Returns why an open page doesn't have all events of its room yet; nil if all have.
  private func catchUp() -> String? {
    for page in pages where page.caller?.isGone == true { open(page) }
    let late: Page? = pages.first { page in
      page.caller != nil
        && (page.reader == nil || page.cursor?.number ?? 0 < last[page.room]?.number ?? 0)
    }
    return late.map { "a page of room \($0.room) has \($0.cursor?.number ?? 0) events" }
  }
}
