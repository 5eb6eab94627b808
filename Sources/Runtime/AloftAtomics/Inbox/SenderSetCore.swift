/// The set of loops that may have messages on their way to one loop, the *owner*. When the owner
/// drains a mailbox, it has to wait only for these.
///
/// A loop inserts itself before it first checks one of the owner's gates. The owner closes a gate
/// before it reads the set. Both pass a sequential fence in between, so either the owner finds the
/// sender, or the sender finds the gate closed (Dekker, 1965).
///
/// Who may call: a loop inserts and removes only itself, and only the owner reads the set. A loop
/// removes itself when it answers the owner's request, and that answer follows its messages.
public struct SenderSetCore<Memory: AtomicMemory> {
  /// One bit for each of 256 loops.
  @inlinable public static var words: Int { 4 }

  @usableFromInline let memory: Memory

  /// `memory` holds `words` zeroed words.
  @inlinable @inline(__always)
  public init(memory: Memory) { self.memory = memory }

  /// Adds the loop at this position in its runtime.
  @inlinable
  public func insert(_ position: Int) {
    update(position) { $0 | $1 }
    memory.fenceSequential()
  }

  /// Removes the loop at this position.
  @inlinable
  public func remove(_ position: Int) { update(position) { $0 & ~$1 } }

  @inlinable @inline(__always)
  func update(_ position: Int, _ change: (_ word: UInt, _ bit: UInt) -> UInt) {
    var word: UInt = memory.loadRelaxed(position >> 6)
    while true {
      let next: UInt = change(word, 1 &<< UInt(position & 63))
      let found: UInt = memory.compareExchangeRelease(position >> 6, word, next)
      if found == word { return }
      word = found
    }
  }

  /// Calls `body` with the position of each loop that may have found a gate open which the owner
  /// has closed before this call.
  @inlinable
  public func forEachSender(_ body: (_ position: Int) -> Void) {
    memory.fenceSequential()
    for index in 0..<Self.words {
      var word: UInt = memory.loadRelaxed(index)
      while word != 0 {
        body(index << 6 | word.trailingZeroBitCount)
        word &= word - 1
      }
    }
  }
}
