/// One loop's part of a ``LeaseTableCore``: the idle resources that it keeps, last in, first out.
///
/// It has the addresses that a lease and its return need, so that a caller who holds it computes
/// none. For that loop's thread only: the words are plain, or atomic only because home reads them.
public struct LeaseSliceCore<Memory: AtomicMemory> {
  @usableFromInline typealias Table = LeaseTableCore<Memory>

  /// The table's first words: who waits, and what is recalled.
  @usableFromInline let gate: Memory
  /// A line for each slot: its word, and the claim of its return.
  @usableFromInline let states: Memory
  /// How many the loop keeps, then their slots.
  @usableFromInline let kept: Memory
  @usableFromInline let share: UInt32
  @usableFromInline let number: UInt32

  @inlinable @inline(__always)
  init(_ table: Table, loop: Int) {
    gate = table.memory
    states = table.memory.advanced(by: table.words)
    kept = table.memory.advanced(by: table.slice(loop))
    share = UInt32(truncatingIfNeeded: table.share)
    number = UInt32(truncatingIfNeeded: loop)
  }

  /// The loop's position among those of the table.
  @inlinable @inline(__always)
  public var loop: Int { Int(number) }

  /// A lease, without its pool's number; 0 when the loop keeps nothing or somebody waits.
  @inlinable @inline(__always)
  public func take() -> UInt64 {
    if gate.loadSequential(Table.waiting) != 0 { return 0 }
    let count = kept.loadOwn(0)
    if count == 0 { return 0 }
    let slot = Int(bitPattern: kept.read(Int(bitPattern: count)))
    kept.storeRelaxed(0, count &- 1)
    let state = slot &* MemoryLine.words
    let word = LeaseWord(rawValue: states.loadRelaxed(state)).next(holder: LeaseWord.lent(by: loop))
    states.storeRelaxed(state, word.rawValue)
    return LeaseHandle(pool: 0, slot: slot, generation: word.generation).rawValue
  }

  /// The usual return, of a slot that the table has: a lease of the loop's own, which nobody wants
  /// and for which it has room. Else false, and nothing is done.
  @inlinable @inline(__always)
  public func keep(_ handle: LeaseHandle) -> Bool {
    let slot = handle.slot
    let state = slot &* MemoryLine.words
    let own = LeaseWord(generation: handle.generation, holder: LeaseWord.lent(by: loop))
    let count = kept.loadOwn(0)
    if states.loadRelaxed(state) != own.rawValue || count == UInt(share)
      || states.loadRelaxed(state &+ 1) == UInt(truncatingIfNeeded: handle.generation)
      || Table.isWanted(slot, gate)
    {
      return false
    }
    states.storeRelaxed(state, own.held(by: LeaseWord.kept(by: loop)).rawValue)
    kept.write(Int(bitPattern: count) &+ 1, UInt(bitPattern: slot))
    kept.storeRelaxed(0, count &+ 1)
    return true
  }
}
