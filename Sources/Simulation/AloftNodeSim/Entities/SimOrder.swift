import AloftCluster

/// A simulated shop's order. It is charged by an effect, and lapses unless that ends in time.
struct SimOrder: PureEntity {
  /// The first number of a message.
  enum Command: Int {
    /// `the milliseconds of its hold`
    case place
    /// It is placed, and then fails.
    case fail
    case lapse
  }

  enum Status: Int {
    case new, held, confirmed, lapsed, abandoned
  }

  static let kind: String = "order"
  private static let retry: EffectRetry = .init(
    attempts: 4, timeLimit: .milliseconds(300), pause: .milliseconds(100))

  private let number: Int
  var status: Status = .new
  var results: Int = 0
  /// The timers that have come although they were cancelled or replaced.
  var faults: Int = 0
  /// The provider's number of its charge.
  var receipt: Int = 0

  init(name: String, state: [UInt8]) {
    number = Int(name) ?? 0
    let all: [Int] = SimAccount.numbers(in: state)
    guard !all.isEmpty else { return }
    (status, results, faults, receipt) = (Status(rawValue: all[0]) ?? .new, all[1], all[2], all[3])
  }

  var state: [UInt8] {
    status == .new && results + faults == 0
      ? [] : SimAccount.bytes([status.rawValue, results, faults, receipt])
  }

  static func name(of number: Int) throws(EntityError) -> EntityName {
    try EntityName(kind: kind, name: "\(number)")
  }

  mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8] {
    if let result = EffectResult(message) {
      try finished(result, &sending)
      return []
    }
    let words: [Int] = SimAccount.numbers(in: message)
    guard words[0] != Command.lapse.rawValue else {
      if status == .held, words[1] == 1 { status = .lapsed } else { faults += 1 }
      return []
    }
    status = .held
    try sending.send(OutgoingMessage(effect: Array("charge".utf8), retry: Self.retry))
    for (round, delayMs) in [1, words[1]].enumerated() {
      let lapse: [UInt8] = SimAccount.bytes([Command.lapse.rawValue, round])
      try sending.send(
        OutgoingMessage(to: Self.name(of: number), lapse, delayMs: UInt64(delayMs), id: "hold"))
    }
    if words[0] == Command.fail.rawValue { throw EntityError(.thrown, "on purpose") }
    return []
  }

  private mutating func finished(_ result: EffectResult, _ sending: inout Sending) throws {
    results += 1
    receipt = (try? SimAccount.numbers(in: result.outcome.get()).first) ?? 0
    guard status == .held else { return }
    status = receipt == 0 ? .abandoned : .confirmed
    try sending.send(OutgoingMessage(cancelling: "hold"))
    guard status == .confirmed else { return }
    try sending.send(OutgoingMessage(to: SimShow.name(of: number), [1], delayMs: 0))
  }
}

/// Counts its sales, those of orders apart, and publishes each one's number.
struct SimShow: PureEntity {
  static let kind: String = "show"
  static let count: Int = 2

  private let name: String
  var sold: Int
  var ordered: Int

  init(name: String, state: [UInt8]) {
    let all: [Int] = SimAccount.numbers(in: state)
    (self.name, sold, ordered) = (name, all.first ?? 0, all.last ?? 0)
  }

  var state: [UInt8] { sold == 0 ? [] : SimAccount.bytes([sold, ordered]) }

  static func name(of number: Int) throws(EntityError) -> EntityName {
    try EntityName(kind: kind, name: "\(number % count)")
  }

  mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8] {
    sold += 1
    if message == [1] { ordered += 1 }
    try sending.send(OutgoingMessage(event: SimAccount.bytes([sold]), topic: "show \(name)"))
    return []
  }
}
