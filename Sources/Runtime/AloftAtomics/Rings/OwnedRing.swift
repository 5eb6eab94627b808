/// A ring with the memory that it needs, which is freed with it.
public struct OwnedRing<Core: RingCore & Sendable>: ~Copyable, Sendable
where Core.Memory == HardwareMemory {
  @usableFromInline let block: WordBlock
  /// For callers that need more than words in and out.
  public let core: Core
  public let capacity: Int

  /// `capacity` is rounded up to a power of two.
  public init(capacity: Int) {
    let capacity = roundedUpToPowerOfTwo(capacity)
    let block = WordBlock(words: Core.words(capacity: capacity))
    self.core = Core(memory: block.memory, capacity: capacity)
    self.block = block
    self.capacity = capacity
  }
}

extension OwnedRing {
  /// Consumer. `nil` when there is nothing.
  @inlinable @inline(__always)
  public func pop() -> UInt? { core.pop() }

  /// Consumer. Fills `buffer` from its start, oldest first; the answer is how many.
  @inlinable
  public func pop(into buffer: UnsafeMutableBufferPointer<UInt>) -> Int {
    guard let target = buffer.baseAddress else { return 0 }
    return unsafe core.pop(into: target, limit: buffer.count)
  }
}

/// The algorithm of a ring, over memory that it is given.
public protocol RingCore {
  associatedtype Memory: AtomicMemory

  /// Words that a ring of `capacity` items needs.
  static func words(capacity: Int) -> Int
  /// `memory` holds `words(capacity:)` zeroed words; `capacity` is a power of two.
  init(memory: Memory, capacity: Int)

  /// Consumer. `nil` when there is nothing.
  func pop() -> UInt?
  /// Consumer. Pops up to `limit` items to `target`, oldest first, and gives their slots back at
  /// once. The answer is how many.
  func pop(into target: UnsafeMutablePointer<UInt>, limit: Int) -> Int
}

/// The least power of two that is not below `count`, and 1 at least.
func roundedUpToPowerOfTwo(_ count: Int) -> Int {
  count <= 1 ? 1 : 1 << (Int.bitWidth - (count - 1).leadingZeroBitCount)
}
