import AloftAtomics
import Synchronization

/// The number of holds that a program has taken on its runtime. Any thread.
///
/// Its accesses are sequentially consistent: a shutdown that finds a hold released also finds what
/// was sent to the loops before.
package final class ShutdownHolds: Sendable {
  /// In the word once the runtime ends.
  private static let closedBit: Int = 1 << 62

  private let word: Atomic<Int> = .init(0)

  var count: Int { word.load(ordering: .sequentiallyConsistent) & ~Self.closedBit }

  /// - Throws: `closed` once nothing waits for holds any more.
  package func take() throws(AloftError) {
    guard add(1, if: { $0 & Self.closedBit == 0 }) else { throw .runtimeClosed }
  }

  /// False if there is none.
  package func release() -> Bool { add(-1) { $0 & ~Self.closedBit > 0 } }

  /// Refuses further holds, and returns how many are left.
  func close() -> Int {
    word.bitwiseOr(Self.closedBit, ordering: .sequentiallyConsistent).oldValue & ~Self.closedBit
  }

  private func add(_ step: Int, if isPossible: (Int) -> Bool) -> Bool {
    var seen: Int = word.load(ordering: .sequentiallyConsistent)
    while isPossible(seen) {
      let result: (exchanged: Bool, original: Int) = word.compareExchange(
        expected: seen, desired: seen + step, ordering: .sequentiallyConsistent)
      if result.exchanged { return true }
      seen = result.original
    }
    return false
  }
}
