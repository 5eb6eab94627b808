/// A ring that one thread empties. Its memory has a line for the producers' index, one for the
/// consumer's, and then the slots.
///
/// Indices count items since the beginning and wrap around at 2^64; the slot is `index & mask`.
public protocol SingleConsumerRing: RingCore {
  var words: RingWords<Memory> { get }
  init(words: RingWords<Memory>)
}

/// The memory of a ring, and what its indices are masked with.
public struct RingWords<Memory: AtomicMemory> {
  public let memory: Memory
  public let mask: UInt

  @inlinable @inline(__always)
  init(memory: Memory, mask: UInt) {
    self.memory = memory
    self.mask = mask
  }
}

/// Where the words of a ring with one consumer stand. Not part of the protocol: code that isn't
/// specialised would look up its conformance at each access, under a lock, and ThreadSanitizer
/// would take that lock for the ring's order.
@usableFromInline
enum RingLayout {
  // The producers' line: the next index to fill, and the consumer's index as last seen.
  @inlinable static var tail: Int { 0 }
  @inlinable static var headSeen: Int { 1 }
  // The consumer's line: the next index to empty, and the producer's index as last seen.
  @inlinable static var head: Int { 16 }
  @inlinable static var tailSeen: Int { 17 }
  @inlinable static var slots: Int { 32 }
}

extension SingleConsumerRing {
  public static func words(capacity: Int) -> Int {
    RingLayout.slots + MemoryLine.roundedUp(capacity)
  }

  @inlinable @inline(__always)
  public init(memory: Memory, capacity: Int) {
    self.init(words: RingWords(memory: memory, mask: UInt(bitPattern: capacity &- 1)))
  }

  /// Consumer. Whether nothing is left or under way, for certain, in the one order of all
  /// sequential operations.
  @inlinable @inline(__always)
  public var isEmpty: Bool {
    words.memory.loadSequential(RingLayout.tail) == words.memory.loadOwn(RingLayout.head)
  }
}

extension RingWords: Sendable where Memory: Sendable {}
