import AloftClientCore
import AloftCluster
import AloftSession
import AloftSimRandom

/// Requests that each make several kinds of writes with one idempotency key, and that are repeated
/// at any node or client, whatever came of them. The model is a set: a kind and a key name one
/// write, which has one result, and takes effect once.
final class SimKeys: Activity {
  private enum Kind: CaseIterable {
    case append, publish, put, patch, event, change
  }

  private struct Write: Hashable {
    let kind: Kind
    let key: UInt64
  }

  /// Repetitions come from so far back that no session's last keys include them.
  private static let keysMax: UInt8 = 2
  private static let principal: String = "alice"

  private let era: Era
  private let topic: TopicSpec
  /// The first takes appends and events, the second puts, and the third patches.
  private var sessions: [String] = []
  private var keys: [UInt64] = []
  /// The version or the event's number of each write that has succeeded.
  private var results: [Write: UInt64] = [:]
  /// The reads of the audit that are under way.
  private var pendingAudits: Int = 0

  init(_ era: Era) {
    self.era = era
    // So short that nearly all repetitions come when their event is gone.
    topic = try! TopicSpec(
      "keyed \(era.number)", events: 2, bytes: 1_024, durability: .durable, idleTimeoutMs: 0)
    create()
  }

  private var sim: NodeSim { era.sim }

  var unfinished: String? { pendingAudits > 0 && !era.isVoid ? "keyed writes aren't audited" : nil }

  private func create() {
    guard era.isActive else { return }
    guard sessions.count < 3 else {
      // Two callers at a time, whose keys meet.
      write()
      return write()
    }
    let name: [UInt8] = Array("keyed \(era.number).\(sessions.count)".utf8)
    era.withCaller(afterMs: 0...5, as: Self.principal, .node) { [self] caller in
      guard let text: String = caller.text(ofSessionNamed: name) else { return create() }
      let options = SessionOptions(
        durability: .durable, outboxEventsMax: .max, keysMax: Self.keysMax)
      let call: SimCaller.Call = caller.begin("creating a keyed session", patienceMs: 1_000)
      caller.access(as: Self.principal).write(
        text, .create(options, name: name, state: []), expected: nil, key: 0, milliseconds: 1_000
      ) { [self] in
        let outcome: SessionOutcome = call.end($0)
        if outcome.isDone || outcome.code == .exists { sessions.append(text) }
        create()
      }
    }
  }

  private func write() {
    guard era.isActive, let kind: Kind = sim.pick(Kind.allCases) else { return }
    if keys.isEmpty || sim.chance(15) { keys.append(sim.workload.unique()) }
    guard let key: UInt64 = sim.pick(sim.chance(60) ? keys.suffix(2) : keys) else { return }
    let wanted = Write(kind: kind, key: key)
    let isTopic: Bool = kind == .event || kind == .change
    era.withCaller(afterMs: 0...20, as: Self.principal, isTopic ? .node : .any) { [self] caller in
      let patienceMs: UInt32 = era.patienceMs()
      let call: SimCaller.Call = caller.begin("\(kind) with key \(key)", patienceMs: patienceMs)
      send(wanted, by: caller, milliseconds: patienceMs) { [self] outcome, result in
        note(wanted, call.end(outcome), result)
        write()
      }
    }
  }

  private func send(
    _ write: Write, by caller: SimCaller, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, UInt64) -> Void
  ) {
    let word: [UInt8] = SimWords.bytes(write.key)
    let patch: SessionOperation = .patch(["\(write.key)": word])
    let (index, operation): (Int, SessionOperation)
    switch write.kind {
    case .append: (index, operation) = (0, .append(word))
    case .publish: (index, operation) = (0, .publish(word))
    case .put: (index, operation) = (1, .put(word))
    case .patch: (index, operation) = (2, patch)
    case .event, .change:
      let stored = TopicWrite([word], key: word, change: write.kind == .event ? nil : .init(patch))
      return caller.node?.sessions.topics.publish(stored, to: topic, milliseconds: milliseconds) {
        answer($0, $1?.number ?? 0)
      } ?? ()
    }
    caller.access(as: Self.principal).write(
      sessions[index], operation, expected: nil, key: write.key, milliseconds: milliseconds
    ) { answer($0, write.kind == .publish ? $0.result.event : $0.version) }
  }

  private func note(_ write: Write, _ outcome: SessionOutcome, _ result: UInt64) {
    // A topic's two kinds share their keys, so the later one fails.
    let rival: Kind? = write.kind == .event ? .change : write.kind == .change ? .event : nil
    guard outcome.isDone else {
      let isRefused: Bool = outcome.code == .exists && rival != nil && results[write] == nil
      if !isRefused, !outcome.code.isTemporary { era.violate("\(write) is \(outcome.code)") }
      return
    }
    sim.result.writes += 1
    if let rival, results[Write(kind: rival, key: write.key)] != nil {
      era.violate("\(write) succeeds with the key of another write")
    }
    if let first: UInt64 = results.updateValue(result, forKey: write) {
      sim.result.repetitions += 1
      if first != result { era.violate("\(write) is done twice: as \(first), and as \(result)") }
    } else if results.count(where: { $0.key.kind == write.kind && $0.value == result }) > 1 {
      era.violate("\(write) has the result of another write")
    }
  }

  /// Each write that has succeeded must be there, and none twice.
  func audit() {
    guard sessions.count == 3, let caller = sim.workload.caller(as: Self.principal, .node),
      let node: ClusterNode = caller.node
    else { return }
    let access: any SessionAccess<String> = caller.access(as: Self.principal)
    pendingAudits = 4
    caller.perform { [self] in
      access.read(sessions[0], .linearizable, milliseconds: 5_000) { _, view in
        self.compare(.append, SimWords.read(view.map { unsafe Array($0.bytes) } ?? []))
      }
      access.events(sessions[0], from: 0, max: .max, milliseconds: 5_000) { _, _, events in
        self.compare(.publish, events.flatMap(SimWords.read))
      }
      access.read(sessions[2], .linearizable, milliseconds: 5_000) { _, view in
        self.compare(.patch, Self.words(inFields: view.map { unsafe Array($0.bytes) } ?? []))
      }
      node.sessions.topics.read(topic, milliseconds: 5_000) { _, found in
        self.compare(.change, Self.words(inFields: found?.state ?? []))
        if found?.cursor.number ?? 0 > self.keys.count {
          self.era.violate("a topic has a key twice")
        }
      }
    }
  }

  private static func words(inFields state: [UInt8]) -> [UInt64] {
    ((try? SessionField.decode(state)) ?? [:]).values.flatMap(SimWords.read)
  }

  private func compare(_ kind: Kind, _ stored: [UInt64]) {
    pendingAudits -= 1
    if Set(stored).count != stored.count { era.violate("a keyed \(kind) is stored twice") }
    for write in results.keys where write.kind == kind && !stored.contains(write.key) {
      era.violate("\(write) has succeeded without effect")
    }
  }
}
