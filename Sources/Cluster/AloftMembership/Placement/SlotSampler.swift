import AloftAtomics

/// Chooses slots that have their share of the sessions, without knowing where the sessions are.
///
/// Of any stretch of the list it takes the same fraction, to within two slots; and neighbours
/// have nearly the same load, because new sessions fill a node's slots in order. Chance decides
/// between neighbours, or a regular pattern of loads could coincide with that of the choice.
/// Statistics knows this as ordered pivotal sampling.
struct SlotSampler {
  private var random: SplitMix64

  init(seed: UInt64) { random = SplitMix64(seed: seed) }

  /// Removes `count` of `slots`, each with the same probability. Both lists keep their order.
  mutating func take(_ count: Int, from slots: inout [Int]) -> [Int] {
    let whole: Int = slots.count
    precondition((0...whole).contains(count), "\(count) of \(whole) slots")
    var isTaken: [Bool] = Array(repeating: false, count: whole)
    // One slot at a time is undecided, with a probability of `mass / whole`. It meets the next one,
    // and one of the two is decided.
    var undecided: Int = 0
    var mass: Int = 0
    var next: Int = 0
    while next < whole {
      mass += count
      if mass >= whole {
        let isFormer: Bool = draws(whole - count, in: 2 * whole - mass)
        isTaken[isFormer ? undecided : next] = true
        if isFormer { undecided = next }
        mass -= whole
      } else if draws(count, in: mass) {
        undecided = next
      }
      next += 1
    }
    var taken: [Int] = []
    var rest: [Int] = []
    for slot in slots {
      if isTaken[taken.count + rest.count] { taken.append(slot) } else { rest.append(slot) }
    }
    precondition(taken.count == count, "\(taken.count) slots instead of \(count)")
    slots = rest
    return taken
  }

  private mutating func draws(_ chances: Int, in all: Int) -> Bool {
    chances > 0 && Int(truncatingIfNeeded: random.next() &>> 1) % all < chances
  }
}
