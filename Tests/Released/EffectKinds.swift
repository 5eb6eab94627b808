// The entities of EffectHost.swift. Their types must stay as they are, because archives have their
// JSON. While an archive is made, some of their steps hang or fail, and so stay unfinished.
import Aloft
import AloftNode
import AloftNodeJSON
import FoundationEssentials
import Synchronization

let isMaking: Bool = ProcessInfo.processInfo.environment["ALOFT_MAKES_ARCHIVE"] != nil
let hungCount: Atomic<Int> = Atomic(0)
let attemptCount: Atomic<Int> = Atomic(0)
let day: Duration = .seconds(86_400)

func hangWhileMaking() async throws {
  guard isMaking else { return }
  hungCount.add(1, ordering: .relaxed)
  try await Task.sleep(for: day)
}

func failWhileMaking() throws {
  if isMaking { throw EntityFailure("not-yet") }
}

/// Splits a request into steps at its semicolons, and each step into words at its colons.
func steps(_ text: String) -> [[String]] {
  text.split(separator: ";").map { $0.split(separator: ":", maxSplits: 3).map(String.init) }
}

/// An untyped entity whose state lists what it has done.
struct Box: EntityHandler {
  func note(_ word: String, _ entity: Entity) throws { try entity.save(entity.text + word + ".") }

  func work(_ entity: Entity, _ form: EntityFlush) async throws {
    if !entity.isResuming {
      try note("begun", entity)
      try await entity.flush(form)
    }
    try await hangWhileMaking()
    try note(entity.isResuming ? "resumed" : "finished", entity)
  }

  func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
    for word in steps(String(decoding: message, as: UTF8.self)) {
      switch word[0] {
      case "note": try note(word[1], entity)
      case "clear": try entity.save([])
      case "alarm": try entity.setAlarm(after: .zero)
      case "send": try entity.send(word[2...].joined(separator: ":"), to: entity.siblings[word[1]])
      case "timer":
        let delay: Duration = .milliseconds(Int(word[2]) ?? 0)
        try entity.send("note:\(word[1])", to: entity.siblings[word[3]], after: delay, id: word[1])
      case "cancel": try entity.cancel(id: word[1])
      case "publish": try entity.publish(Array(word[2].utf8), to: word[1])
      case "publish-large": try entity.publish([UInt8](repeating: 120, count: 2_000), to: word[1])
      case "resumable": try await work(entity, .resumable)
      case "ending": try await work(entity, .ending)
      default: throw EntityFailure("there is no step \(word)")
      }
    }
    return entity.state
  }

  func alarm(_ entity: Entity) async throws { try await work(entity, .resumable) }
}

/// Notes the first version from which a value was migrated.
func mark(_ json: inout StoredJSON, _ version: Int) throws {
  if json["from"] == nil { json["from"] = try StoredJSON(version) }
}

struct Job: Effect {
  struct Receipt: Codable {
    var text: String
    var from: Int?
  }

  var how: String
  var from: Int?

  /// The check uses the defaults, and so shows that the other settings were stored.
  var retry: EffectRetry {
    guard isMaking else { return EffectRetry() }
    return EffectRetry(
      attempts: how == "given-up" ? 1 : 2, timeLimit: day, pause: day, pauseMax: day)
  }

  func run(_ run: EffectRun<Void>) async throws -> Receipt {
    attemptCount.add(1, ordering: .relaxed)
    switch how {
    case "slow": try await hangWhileMaking()
    case "flaky", "given-up": try failWhileMaking()
    case "doomed": throw EntityFailure("attempt-\(run.attempt)")
    default: break
    }
    return Receipt(text: isMaking ? "stored" : "\(run.id)#\(run.attempt)")
  }

  static func migrate(effect: inout StoredJSON, from version: Int) throws {
    try mark(&effect, version)
  }

  static func migrate(output: inout StoredJSON, from version: Int) throws {
    try mark(&output, version)
  }
}

/// Gives the orders of each round a kind of their own.
protocol Round: Sendable { static var kind: String { get } }
enum Early: Round { static let kind: String = "order-early" }
enum Late: Round { static let kind: String = "order-late" }

/// Orders are stored at version 2, and the check hosts version 3.
struct Order<Own: Round>: TypedEntity {
  struct Request: Codable {
    var steps: String
    var from: Int?
  }

  static var kind: String { Own.kind }
  static var version: Int { isMaking ? 2 : 3 }
  var notes: String = ""
  var from: Int?

  static func migrate(state: inout StoredJSON, from version: Int) throws {
    try mark(&state, version)
  }

  static func migrate(request: inout StoredJSON, from version: Int) throws {
    try mark(&request, version)
  }

  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> String {
    for word in steps(request.steps) {
      switch word[0] {
      case "note": notes += "\(word[1])."
      case "perform": try context.perform(Job(how: word[1]))
      case "publish": try context.publish([word[2]], to: word[1])
      case "timer":
        try context.send(
          Request(steps: word[2]), to: Self.self, context.name, after: .milliseconds(1),
          id: word[1])
      case "refused":
        try failWhileMaking()
        notes += "request@\(request.from ?? 0)."
      default: throw EntityFailure("there is no step \(word)")
      }
    }
    return notes
  }

  mutating func finished(
    _ job: Job, _ result: Result<Job.Receipt, EffectFailure>, _ context: inout EntityContext
  ) throws {
    try failWhileMaking()
    notes += "\(job.how)@\(job.from ?? 0)"
    switch result {
    case .success(let receipt): notes += "=\(receipt.text)@\(receipt.from ?? 0)."
    case .failure(let failure): notes += "!\(failure.id)#\(failure.reason)."
    }
  }
}

/// The archive of 0.7.0 was made by a wrapper that passed its encoder to the set. This one follows
/// the upgrade step.
@propertyWrapper
struct Wrapped: Codable, Equatable {
  var wrappedValue: Set<Int>

  init(wrappedValue: Set<Int>) { self.wrappedValue = wrappedValue }
  init(from decoder: any Decoder) throws { wrappedValue = try Set(from: decoder) }

  func encode(to encoder: any Encoder) throws {
    var container: any SingleValueEncodingContainer = encoder.singleValueContainer()
    try container.encode(wrappedValue)
  }
}

/// Writes its set in an order of its own, which 0.7.0 replaced by that of the elements' JSON.
struct Descending: Codable, Equatable {
  var numbers: Set<Int>

  init(_ numbers: Set<Int>) { self.numbers = numbers }
  init(from decoder: any Decoder) throws { numbers = try Set(from: decoder) }
  func encode(to encoder: any Encoder) throws { try numbers.sorted(by: >).encode(to: encoder) }
}

/// Values whose JSON depends on the encoder. A key's fingerprint is taken of that JSON.
struct Details: Codable, Equatable {
  var city: String = "Zoë \"/\\\n🙂"
  var openedAt: Date = .init(timeIntervalSince1970: 1_800_000_000.25)
  var id: UUID? = UUID(uuidString: "FA0CD23B-5769-4ADA-86BD-CF988FDA92EE")
  var rate: Decimal? = Decimal(string: "19.99")
  var shares: [Double] = [0.1, 1e21, 5e-324]
  var largest: UInt64 = .max
  var photo: Data = .init([0, 255, 62, 63])
  var limits: [String: [Int?]] = ["b": [1, nil], "a": [], "B": [2]]
  var tags: Set<Int> = [9, 10, 100, -1, 3]
  var marks: [Double: Bool] = [2.5: true, 10: false, -1: true]
  @Wrapped var floors: Set<Int> = [9, 10, 100, -1, 3]
}

enum Change: Codable {
  case describe(Details)
  case rename(String)
  case clear
}

struct Profile: TypedEntity {
  static let kind: String = "profile"
  var name: String = ""
  var changes: Int = 0
  var nickname: String?
  var details: Details?

  mutating func handle(_ change: Change, _ context: inout EntityContext) -> Int {
    if case .describe(let new) = change { (nickname, details) = ("kept", new) }
    changes += 1
    return changes
  }
}

/// An older program's profile, to which the nickname and most details are unknown members.
struct LeanProfile: TypedEntity {
  struct Place: Codable { var city: String }

  static let kind: String = "profile"
  var name: String = ""
  var changes: Int = 0
  var details: Place?

  mutating func handle(_ change: Change, _ context: inout EntityContext) -> Int {
    changes += 1
    if case .rename(let new) = change { name = new }
    if case .clear = change { self = Self() }
    return changes
  }
}

/// A profile with another first value than the cluster has recorded.
struct OtherProfile: TypedEntity {
  static let kind: String = "profile"
  var name: String = "other"
  var changes: Int = 0

  func handle(_ change: Change, _ context: inout EntityContext) -> Int { changes }
}

/// An entity whose first value has sets that its own types encode.
struct Lift: TypedEntity {
  static let kind: String = "lift"
  @Wrapped var served: Set<Int> = [1, 2, 9, 10, 11]
  var stops: Descending = .init([1, 2, 9, 10, 11])

  mutating func handle(_ floor: Int, _ context: inout EntityContext) -> Int {
    served.insert(floor)
    stops.numbers.insert(floor)
    return served.reduce(0, +) + stops.numbers.reduce(0, +)
  }
}
