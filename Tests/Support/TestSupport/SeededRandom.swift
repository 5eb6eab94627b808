internal import AloftAtomics

/// Random numbers that are the same for the same seed, so that a failing case can be replayed.
public struct SeededRandom: RandomNumberGenerator, Sendable {
  private var words: SplitMix64

  public init(seed: UInt64) { words = SplitMix64(seed: seed) }

  public mutating func next() -> UInt64 { words.next() }

  /// From 0 to `bound` - 1.
  public mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }
}
