import AloftCluster
import AloftEngine
import AloftSim
import AloftSimRandom

/// A simulated bank's account. It numbers its transfers to each other account, and notes in its own
/// state if one arrives out of turn. Some go by way of a teller, which has no state, so that its
/// record is deleted and made anew all the time.
struct SimAccount: PureEntity {
  /// The first number of a message.
  enum Command: Int {
    /// `to, amount`
    case transfer
    /// `to, from, number, amount`
    case credit
    /// `amount, delay`: it pays itself later.
    case reserve
    /// `amount`
    case release
    /// It changes its state and sends, and then fails.
    case fail
  }

  static let count: Int = 8
  /// Its accounts share commits. Those of the other kind suspend, and flush.
  static let sharingKind: String = "typed"
  static let suspendingKind: String = "plain"

  /// Nil for a teller.
  private let number: Int?
  var balance: Int = 0
  var faults: Int = 0
  /// By account.
  var sent: [Int] = Array(repeating: 0, count: count)
  var received: [Int] = Array(repeating: 0, count: count)

  init(name: String, state: [UInt8]) {
    number = Int(name)
    let all: [Int] = Self.numbers(in: state)
    guard !all.isEmpty else { return }
    (balance, faults) = (all[0], all[1])
    (sent, received) = (Array(all[2..<2 + Self.count]), Array(all[(2 + Self.count)...]))
  }

  var state: [UInt8] { number == nil ? [] : Self.bytes([balance, faults] + sent + received) }

  static func bytes(_ numbers: [Int]) -> [UInt8] {
    Array(numbers.map(String.init).joined(separator: " ").utf8)
  }

  static func numbers(in bytes: [UInt8]) -> [Int] {
    bytes.split(separator: 32).compactMap { Int(String(decoding: $0, as: UTF8.self)) }
  }

  static func name(of number: Int, isTeller: Bool = false) throws(EntityError) -> EntityName {
    try EntityName(
      kind: number % 2 == 0 ? sharingKind : suspendingKind,
      name: isTeller ? "teller\(number)" : "\(number)")
  }

  mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8] {
    func send(_ numbers: [Int], to name: EntityName, afterMs: Int = 0) throws {
      try sending.send(OutgoingMessage(to: name, Self.bytes(numbers), delayMs: UInt64(afterMs)))
    }
    let words: [Int] = Self.numbers(in: message)
    guard let number else {
      try send(words, to: Self.name(of: words[1]))
      return []
    }
    switch Command(rawValue: words[0]) {
    case .transfer, .fail:
      let (other, amount): (Int, Int) = (words[1], words[2])
      balance -= amount
      sent[other] += 1
      try send(
        [Command.credit.rawValue, other, number, sent[other], amount],
        to: Self.name(of: other, isTeller: (number + other) % 3 == 0))
      if words[0] == Command.fail.rawValue { throw EntityError(.thrown, "on purpose") }
    case .credit:
      received[words[2]] += 1
      if words[3] != received[words[2]] { faults += 1 }
      balance += words[4]
    case .reserve:
      balance -= words[1]
      try send([Command.release.rawValue, words[1]], to: Self.name(of: number), afterMs: words[2])
    case .release: balance += words[1]
    case nil: faults += 1
    }
    return []
  }
}

/// Runs an account as a handler that suspends does.
final class SimSuspendingAccount: EntityBehavior, @unchecked Sendable {
  // @unchecked: the simulator has one thread.

  private let worker: EntityWorker
  private unowned let sim: NodeSim

  init(_ worker: EntityWorker, in sim: NodeSim) {
    self.worker = worker
    self.sim = sim
  }

  func cancel() {}

  func perform(_ step: EntityStep) {
    guard case .call(let message) = step else { return worker.finish(.success([])) }
    if worker.isResuming { return finishSoon() }
    var account = SimAccount(name: worker.name, state: worker.state)
    var sending = Sending()
    do {
      _ = try account.handle(message, &sending)
      try worker.save(account.state)
      for each in sending.messages { try worker.send(each) }
      if sim.chance(10) {
        return try worker.flush(sim.chance(50) ? .ending : .resumable) { [self] _ in finishSoon() }
      }
    } catch {
      return worker.finish(.failure(EntityError(.thrown, "\(error)")))
    }
    finishSoon()
  }

  private func finishSoon() {
    let finish: @Sendable () -> Void = { [worker] in worker.finish(.success([])) }
    let delay = UInt64(sim.world.random.in(1...10))
    if sim.chance(70) || worker.home.timers.start(afterMilliseconds: delay, finish) == nil {
      finish()
    }
  }
}
