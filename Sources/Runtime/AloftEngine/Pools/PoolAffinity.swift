import AloftAtomics
import Synchronization

/// Tells when an event loop should get another resource of its own.
///
/// A pool opens resources for waiters, and a borrower that finds another loop's connection idle
/// doesn't wait. Without this count it would use that connection for ever.
struct PoolAffinity: ~Copyable {
  /// So many misses within `windowMs` are worth a connection. A light load isn't, and shouldn't
  /// surprise its upstream with one.
  private static var missesMax: UInt { 1_000 }
  private static var windowMs: UInt { 1_000 }

  /// False while the program chooses the loops itself, because another resource wouldn't help then.
  let choosesLoops: Atomic<Bool> = .init(false)
  /// A line for each loop, which only that loop uses: its misses, and the end of their window.
  private let misses: WordBlock

  init(loops: Int) { misses = WordBlock(words: loops * MemoryLine.words) }

  /// On the loop, which has found none of its resources idle. Returns whether to provide another.
  func countMiss(of position: Int, clock: EventLoop) -> Bool {
    guard choosesLoops.load(ordering: .relaxed) else { return false }
    let line: Int = position * MemoryLine.words
    let count: UInt = misses.memory.loadRelaxed(line) + 1
    misses.memory.storeRelaxed(line, count % Self.missesMax)
    if count == 1 { misses.memory.storeRelaxed(line + 1, UInt(clock.nowMs) + Self.windowMs) }
    return count == Self.missesMax && UInt(clock.nowMs) <= misses.memory.loadRelaxed(line + 1)
  }
}
