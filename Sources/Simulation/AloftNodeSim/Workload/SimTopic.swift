import AloftClientCore
import AloftCluster
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// A topic to which all nodes publish, with readers that go on at other nodes from their cursors.
final class SimTopic: Activity {
  private final class Reader {
    var cursor: TopicCursor?
  }

  private let era: Era
  private let spec: TopicSpec
  private let readers: [Reader] = [Reader(), Reader()]
  /// By number, the events that anybody was told of, and the reverse.
  private var events: [UInt64: UInt64] = [:]
  private var numbers: [UInt64: UInt64] = [:]
  /// The greatest number that was acknowledged.
  private var last: UInt64 = 0

  init(_ era: Era) {
    self.era = era
    // The greatest history, which is never overrun here.
    spec = try! TopicSpec(
      "news \(era.number)", events: Int(UInt16.max), bytes: 1 << 20, durability: .durable,
      idleTimeoutMs: 0)
    publish()
    for reader in readers { open(reader, afterMs: 0...20) }
  }

  private var sim: NodeSim { era.sim }

  var unfinished: String? {
    let behind: Reader? = readers.first { $0.cursor?.number ?? 0 < last }
    return behind.map { "a topic's reader has \($0.cursor?.number ?? 0) of \(last) events" }
  }

  private func publish() {
    guard era.isActive else { return }
    era.withCaller(afterMs: 0...60, as: "", .node) { [self] caller in
      let (event, patienceMs): (UInt64, UInt32) = (sim.workload.unique(), era.patienceMs())
      let call: SimCaller.Call = caller.begin("publishing \(event)", patienceMs: patienceMs)
      caller.node?.sessions.topics.publish(
        TopicWrite([SimWords.bytes(event)]), to: spec, milliseconds: patienceMs
      ) { [self] outcome, cursor in
        let outcome: SessionOutcome = call.end(outcome)
        if outcome.isDone, let cursor {
          sim.result.writes += 1
          note(event, at: cursor.number)
          last = max(last, cursor.number)
        } else if !outcome.code.isTemporary {
          era.violate("a topic's publisher is told \(outcome.code)")
        }
        publish()
      }
    }
  }

  private func note(_ event: UInt64, at number: UInt64) {
    if events.updateValue(event, forKey: number) ?? event != event {
      era.violate("a topic has two events with the number \(number)")
    }
    if numbers.updateValue(number, forKey: event) ?? number != number {
      era.violate("a topic has the event \(event) twice")
    }
  }

  private func open(_ reader: Reader, afterMs delay: ClosedRange<Int>) {
    era.withCaller(afterMs: delay, as: "", .node) { [self] caller in
      let given: TopicCursor? = reader.cursor
      let call: SimCaller.Call = caller.begin(
        "a topic after \(given?.number ?? 0)", patienceMs: 1_000)
      let cursors: [TopicCursor] = given.map { [$0] } ?? []
      caller.node?.sessions.topics.open(spec, after: cursors, milliseconds: 1_000) {
        [self] outcome, opened in
        let outcome: SessionOutcome = call.end(outcome)
        guard outcome.isDone, let opened, let feed: TopicFeed = opened.feed else {
          if !outcome.code.isTemporary { era.violate("a topic is \(outcome.code) for its reader") }
          return open(reader, afterMs: 1...20)
        }
        reader.cursor = opened.bounds.resolve(given, else: .oldest)
        if let given, opened.bounds.hasGap(after: given),
          !mayHaveNewEpoch(after: given, at: opened.bounds)
        {
          era.violate("a topic's reader has a false gap at \(caller), after \(given.number)")
        }
        poll(reader, feed, at: caller)
      }
    }
  }

  /// Nodes can't always tell whether a promoted standby has all commits.
  private func mayHaveNewEpoch(after given: TopicCursor, at bounds: TopicBounds) -> Bool {
    given.epoch != bounds.epoch && sim.database?.server ?? 1 > 1
  }

  private func poll(_ reader: Reader, _ feed: TopicFeed, at caller: SimCaller) {
    let last: UInt64 = sim.world.now
    sim.after(ms: 1...6) { [self] in
      guard !era.isVoid, let cursor: TopicCursor = reader.cursor else { return }
      guard !caller.isGone else { return open(reader, afterMs: 0...20) }
      switch feed.read(from: cursor.number + 1, bytesMax: .max) {
      case .events(let found, _):
        for (number, event) in zip((cursor.number + 1)..., found) {
          if event.number != number { era.violate("a topic's reader skips event \(number)") }
          note(SimWords.read(event.bytes).first ?? 0, at: number)
          reader.cursor = TopicCursor(epoch: cursor.epoch, number: number, proof: event.proof)
        }
        sim.result.deliveries += found.count
        if era.isActive, sim.chance(20) { return open(reader, afterMs: 0...0) }
      case .ended(let code):
        let isDropped: Bool = code == .closed && caller.node?.core.state.lossIndex ?? 0 != 0
        if !isDropped, code != .notAccepting || !caller.mayHaveDroppedReaders(since: last) {
          era.violate("a topic's reader at \(caller) ends as \(code) without that cause")
        }
        return open(reader, afterMs: 1...20)
      case .nothing: break
      }
      poll(reader, feed, at: caller)
    }
  }
}
