import AloftAtomics

/// The only source of randomness in a simulated world: xoshiro256** (Blackman and Vigna, 2018), its
/// state derived from the seed by SplitMix64, as its authors recommend.
package struct SimRandom: Sendable {
  private var a: UInt64
  private var b: UInt64
  private var c: UInt64
  private var d: UInt64

  package init(seed: UInt64) {
    var words = SplitMix64(seed: seed)
    (a, b, c, d) = (words.next(), words.next(), words.next(), words.next())
  }

  package mutating func word() -> UInt64 {
    let product = b &* 5
    let result = (product &<< 7 | product &>> 57) &* 9
    let shifted = b &<< 17
    c ^= a
    d ^= b
    b ^= c
    a ^= d
    c ^= shifted
    d = d &<< 45 | d &>> 19
    return result
  }

  /// A number below `bound`, which is above 0. The bias of a 64-bit product doesn't matter here.
  package mutating func below(_ bound: Int) -> Int {
    Int(truncatingIfNeeded: word().multipliedFullWidth(by: UInt64(bound)).high)
  }

  package mutating func `in`(_ range: ClosedRange<Int>) -> Int {
    range.lowerBound + below(range.count)
  }

  /// Returns true in this percentage of calls.
  package mutating func chance(_ percent: Int) -> Bool { below(100) < percent }

  package mutating func shuffle<Element>(_ array: inout [Element]) {
    guard array.count > 1 else { return }
    for index in (1..<array.count).reversed() { array.swapAt(index, below(index + 1)) }
  }
}
