/// A loop's own jobs, in the order in which they came. Tasks that were handed something just now,
/// such as a pool's resource, come before the others: it lies idle until they run.
package struct JobQueue: ~Copyable {
  private var usual = WordQueue()
  private var urgent = WordQueue()
  /// Urgent ones since the last other one, while others waited.
  private var streak = 0
  /// Above 0 while something is being handed over.
  package var handsOver = 0
  /// How many are left up to the last one that later messages must not overtake.
  private(set) var ordered = 0
  /// How many of them are closures.
  private(set) var closures = 0

  /// This number in a row may overtake those that wait, which so get their turn however many more
  /// arrive.
  package static var streakMax: Int { 31 }

  package init() {}

  package var count: Int { usual.count + urgent.count }

  package mutating func append(_ word: UInt) {
    let tag = word & ItemTag.mask
    if handsOver > 0, tag == ItemTag.task || tag == ItemTag.executor {
      urgent.append(word)
    } else {
      closures &+= Self.closures(in: word)
      usual.append(word)
    }
  }

  /// For a word from another thread that keeps its place before all which arrive later.
  mutating func appendInOrder(_ word: UInt) {
    closures &+= Self.closures(in: word)
    usual.append(word)
    ordered = usual.count
  }

  package mutating func popFirst() -> UInt? {
    if urgent.count > 0, streak < Self.streakMax || usual.count == 0 {
      streak += 1
      return urgent.popFirst()
    }
    streak = 0
    if ordered > 0 { ordered -= 1 }
    guard let word: UInt = usual.popFirst() else { return nil }
    closures &-= Self.closures(in: word)
    return word
  }

  @inline(__always)
  private static func closures(in word: UInt) -> Int {
    let tag: UInt = word & ItemTag.mask
    return tag == ItemTag.job || tag == ItemTag.sureJob ? 1 : 0
  }
}
