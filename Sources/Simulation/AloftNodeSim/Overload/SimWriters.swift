import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import AloftSim
import AloftSimRandom

/// Programs or clients that write at the default patience, and a record of their answers. Each
/// session has one writer, and its state begins with the number of its last write.
final class SimWriters {
  struct Answer {
    let code: SessionCode
    let askedAt: UInt64
    let answeredAt: UInt64
  }

  private struct Target {
    let caller: SimCaller
    let id: String
    let principal: String
    /// The last acknowledged write, and the later ones that may have been done.
    var possible: [UInt64] = [0]
  }

  static let patienceMs: UInt32 = 10_000
  /// A simulated loop has few timers and connections.
  private static let loopsMax: Int = 16

  /// Set it to publish to a topic instead.
  var topic: TopicSpec?
  var answers: [Answer] = []
  private(set) var readings: [Answer] = []
  private(set) var unanswered: Int = 0
  private let sim: NodeSim
  private let bytes: Int
  private let principal: String
  private var callers: [SimCaller] = []
  private(set) var loops: [EventLoop] = []
  private var targets: [Target] = []
  private var lastNumber: UInt64 = 0

  /// Without clients, the nodes' own programs write. A principal that ends in a slash is a prefix.
  init(clients: Int, bytes: Int, principal: String = "alice", in sim: NodeSim) throws {
    self.sim = sim
    self.bytes = bytes
    self.principal = principal
    if clients == 0 { callers = sim.hosts.compactMap(\.caller) }
    let token = ClientToken(
      principal: principal, isPrefix: principal.hasSuffix("/"), expiry: 0, key: NodeSim.key)
    guard let token else { preconditionFailure("no token") }
    let options = ClientOptions(addresses: sim.hosts.map(\.sessionAddress), token: token)
    for number in 0..<clients {
      if number < Self.loopsMax { loops.append(try sim.makeLoop(in: sim.makeProcess())) }
      let loop: EventLoop = loops[number % loops.count]
      let client = try SessionClientCore(options, on: loop, faults: sim.options.sessionFaults)
      callers.append(SimCaller("c\(number)", .client(client), on: loop, in: sim))
      callers[number].perform { client.start() }
    }
  }

  func create(sessions count: Int, prefix: String = "load") {
    for number in 0..<count {
      let name = Array("\(prefix) \(number)".utf8)
      let caller: SimCaller = callers[number % callers.count]
      let id: String = sim.hosts[0].caller?.text(ofSessionNamed: name) ?? ""
      let options = SessionOptions(durability: .durable)
      let owner: String = principal.hasSuffix("/") ? "\(principal)\(number)" : principal
      targets.append(Target(caller: caller, id: id, principal: owner))
      send(.create(options, name: name, state: SimWords.bytes(0)), to: number) { [sim] in
        if !$0.isDone { sim.violate("a creation is told \($0.code)") }
      }
      // A limit would refuse a part of a larger burst.
      if sim.options.writeWaitMaxMs != nil, number % 200 == 199 { awaitAnswers() }
    }
    awaitAnswers()
  }

  func awaitAnswers() { sim.expect("no answer") { unanswered == 0 ? nil : "\(unanswered) wait" } }

  /// Writes the next session in turn.
  func write(then next: @escaping () -> Void = {}) {
    lastNumber += 1
    let number: UInt64 = lastNumber
    let index: Int = Int(number) % targets.count
    let askedAt: UInt64 = sim.world.now
    let state: [UInt8] = SimWords.bytes(number) + Array(repeating: 0, count: bytes - 8)
    send(.put(state), to: index) { [self] outcome in
      let code: SessionCode = outcome.isDone ? .done : outcome.code
      answers.append(Answer(code: code, askedAt: askedAt, answeredAt: sim.world.now))
      if code == .done { sim.result.writes += 1 }
      if topic == nil, code == .done { targets[index].possible.removeAll { $0 < number } }
      if code == .done || code == .uncertain { targets[index].possible.append(number) }
      next()
    }
  }

  /// Reads a session that was written a moment ago, with the caller that writes it.
  func read() {
    let target: Target = targets[Int(lastNumber) % targets.count]
    let askedAt: UInt64 = sim.world.now
    read(target) { [self] outcome, _ in
      readings.append(Answer(code: outcome.code, askedAt: askedAt, answeredAt: sim.world.now))
      if outcome.isDone { sim.result.reads += 1 }
    }
  }

  private func read(_ target: Target, _ answer: @escaping (SessionOutcome, SessionView?) -> Void) {
    unanswered += 1
    target.caller.perform { [self] in
      target.caller.access(as: target.principal).read(
        target.id, .linearizable, milliseconds: Self.patienceMs
      ) { [self] in
        unanswered -= 1
        answer($0, $1)
      }
    }
  }

  private func send(
    _ operation: SessionOperation, to index: Int, _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let target: Target = targets[index]
    unanswered += 1
    let told: (SessionOutcome) -> Void = { [self] in
      unanswered -= 1
      answer($0)
    }
    target.caller.perform { [topic] in
      if let topic, case .put(let event) = operation {
        target.caller.node?.sessions.topics.publish(
          TopicWrite([event]), to: topic, milliseconds: Self.patienceMs
        ) { outcome, _ in told(outcome) }
      } else {
        target.caller.access(as: target.principal).write(
          target.id, operation, expected: nil, key: 0, milliseconds: Self.patienceMs, told)
      }
    }
  }

  /// No session may lack its last acknowledged write, or have a refused one.
  func audit() {
    for target in targets {
      read(target) { [sim] outcome, view in
        let first: [UInt8]? = view.map { unsafe Array($0.bytes.prefix(8)) }
        if target.possible.contains(where: { SimWords.bytes($0) == first }) { return }
        sim.violate("a session has none of the writes \(target.possible): \(outcome.code)")
      }
    }
    awaitAnswers()
  }

  func end() {
    for loop in loops {
      sim.world.driver(of: loop).kill()
      sim.world.perform(on: loop) { [callers] in
        for caller in callers where caller.loop === loop { caller.client?.close() }
        loop.requestStop()
      }
    }
  }
}

extension [SimWriters.Answer] {
  /// Of those that have succeeded.
  var p99Ms: UInt64 {
    let times: [UInt64] = filter { $0.code == .done }.map { $0.answeredAt - $0.askedAt }
    return times.isEmpty ? 0 : times.sorted()[times.count * 99 / 100] / 1_000_000
  }

  /// The successes a second.
  func goodput(during time: Range<UInt64>) -> Int {
    count { $0.code == .done && time ~= $0.answeredAt } * 1_000_000_000 / Swift.max(1, time.count)
  }
}
