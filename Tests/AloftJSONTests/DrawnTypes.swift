import AloftNodeJSON
import TestSupport

/// A part of an entity's state. Releases differ in their leaves, and make the same changes from the
/// same random numbers.
protocol Part: Codable, Hashable, Sendable {
  init(_ dice: inout Dice)
  /// No other part has had it.
  var id: Int { get }
  mutating func change(_ dice: inout Dice)
}

struct Dice {
  var random: SeededRandom
  /// The release that makes the change knows the new member.
  let isNew: Bool

  mutating func below(_ bound: Int) -> Int { random.below(bound) }
}

struct OldLeaf: Part {
  var id: Int
  var note: Int?

  init(_ dice: inout Dice) { id = dice.below(1 << 50) }
  mutating func change(_ dice: inout Dice) { note = note == nil ? dice.below(1 << 50) : nil }
}

/// It adds `coupon`.
struct NewLeaf: Part {
  var id: Int
  var note: Int?
  var coupon: [String: [Int]]?

  init(_ dice: inout Dice) {
    id = dice.below(1 << 50)
    if dice.isNew { coupon = ["for": [id]] }
  }

  mutating func change(_ dice: inout Dice) { note = note == nil ? dice.below(1 << 50) : nil }
}

struct Couple<Inner: Part>: Part {
  enum CodingKeys: String, CodingKey {
    case id
    case left = "l/"
    case right = "r"
  }

  var id: Int
  @Passed var left: Inner
  var right: Inner?

  init(_ dice: inout Dice) {
    id = dice.below(1 << 50)
    left = Inner(&dice)
    right = Inner(&dice)
  }

  mutating func change(_ dice: inout Dice) {
    switch dice.below(5) {
    case 0: right = right == nil ? Inner(&dice) : nil
    case 1: if let other: Inner = right { (left, right) = (other, left) }
    case 2: right?.change(&dice)
    default: left.change(&dice)
    }
  }
}

enum Stage<Inner: Part>: Part {
  case open(Inner)
  case closed(last: Inner)

  init(_ dice: inout Dice) { self = .open(Inner(&dice)) }

  private var inner: Inner {
    switch self {
    case .open(let inner), .closed(let inner): inner
    }
  }

  var id: Int { inner.id }

  mutating func change(_ dice: inout Dice) {
    var next: Inner = inner
    let turns: Bool = dice.below(4) == 0
    if !turns { next.change(&dice) }
    self = (self == .open(inner)) != turns ? .open(next) : .closed(last: next)
  }
}

struct List<Inner: Part>: Part {
  var id: Int
  var all: [Inner]

  init(_ dice: inout Dice) { (id, all) = (dice.below(1 << 50), [Inner(&dice), Inner(&dice)]) }

  mutating func change(_ dice: inout Dice) {
    switch all.isEmpty ? 0 : dice.below(6) {
    case 0: all.append(Inner(&dice))
    case 1: all.insert(Inner(&dice), at: 0)
    case 2: all.remove(at: dice.below(all.count))
    case 3: all.reverse()
    case 4: all = []
    default: all[dice.below(all.count)].change(&dice)
    }
  }
}

struct Bag<Inner: Part>: Part {
  var id: Int
  var all: Set<Inner>

  init(_ dice: inout Dice) { (id, all) = (dice.below(1 << 50), [Inner(&dice), Inner(&dice)]) }

  mutating func change(_ dice: inout Dice) {
    guard dice.below(3) > 0, var one: Inner = all.min(by: { $0.id < $1.id }) else {
      all.insert(Inner(&dice))
      return
    }
    all.remove(one)
    if dice.below(2) == 0 { return }
    one.change(&dice)
    all.insert(one)
  }
}

/// With `Int` keys it is an object, and with others a list of keys and values.
struct Table<Key: Codable & Sendable & FixedWidthInteger, Inner: Part>: Part {
  var id: Int
  var all: [Key: Inner]

  init(_ dice: inout Dice) {
    (id, all) = (dice.below(1 << 50), [0: Inner(&dice), 1: Inner(&dice)])
  }

  mutating func change(_ dice: inout Dice) {
    let (one, other) = (Key(dice.below(3)), Key(dice.below(3)))
    switch dice.below(4) {
    case 0: all[one] = all[one] == nil ? Inner(&dice) : nil
    case 1: (all[one], all[other]) = (all[other], all[one])
    default: all[one]?.change(&dice)
    }
  }
}

struct Drawn<Inner: Part>: TypedEntity, Equatable {
  struct Request: Codable {
    let seed: UInt64
    let isNew: Bool
  }

  static var kind: String { "drawn" }
  var steps: Int = 0
  var part: Inner?

  mutating func handle(_ request: Request, _ context: inout EntityContext) -> Int {
    var dice = Dice(random: SeededRandom(seed: request.seed), isNew: request.isNew)
    if part == nil { part = Inner(&dice) } else if dice.below(5) > 0 { part?.change(&dice) }
    steps += 1
    return steps
  }
}
