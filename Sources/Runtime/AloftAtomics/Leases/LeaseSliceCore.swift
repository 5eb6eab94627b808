/// One loop's part of a ``LeaseTableCore``: the idle resources that it keeps, last in, first out.
///
/// It has the addresses that a lease and its return need, so that a caller who holds it computes
/// none. For that loop's thread only: the words are plain, or atomic only because home reads them.
public struct LeaseSliceCore<Memory: AtomicMemory> {
  @usableFromInline typealias Table = LeaseTableCore<Memory>

  /// The table's first words: who waits, and what is recalled.
  @usableFromInline let gate: Memory
  /// A line for each slot: its word, the claim of its return, and its laps.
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

  /// A lease in the form in which the loop returns it fastest.
  @frozen
  public struct Own {
    @usableFromInline let slot: Int
    /// The slot's word while the loop has lent it.
    @usableFromInline let word: LeaseWord

    @inlinable @inline(__always)
    init(slot: Int, word: LeaseWord) { (self.slot, self.word) = (slot, word) }

    /// Without its pool's number.
    @inlinable @inline(__always)
    public var handle: LeaseHandle { LeaseHandle(pool: 0, slot: slot, generation: word.generation) }
  }

  /// Any lease as `keep` wants it, which finds out whether it is the loop's own.
  @inlinable @inline(__always)
  public func own(_ handle: LeaseHandle) -> Own {
    let word = LeaseWord(generation: handle.generation, holder: LeaseWord.lent(by: loop))
    return Own(slot: handle.slot, word: word)
  }

  /// A lease; nil when the loop keeps nothing or somebody waits.
  @inlinable @inline(__always)
  public func take() -> Own? {
    if gate.loadSequential(Table.waiting) != 0 { return nil }
    let count = kept.loadOwn(0)
    if count == 0 { return nil }
    let slot = Int(bitPattern: kept.read(Int(bitPattern: count)))
    kept.storeRelaxed(0, count &- 1)
    let state = states.advanced(by: slot &* MemoryLine.words)
    let before = LeaseWord(rawValue: state.loadRelaxed(0))
    let word = before.nextOwn
    state.storeRelaxed(0, word.rawValue)
    if _slowPath(before.endsLap) { Table.beginLap(state) }
    return Own(slot: slot, word: word)
  }

  /// The usual return, of a slot that the table has: a lease of the loop's own, which nobody wants
  /// and for which it has room. Else false, and nothing is done.
  @inlinable @inline(__always)
  public func keep(_ lease: Own) -> Bool {
    let state = states.advanced(by: lease.slot &* MemoryLine.words)
    let count = kept.loadOwn(0)
    if state.loadRelaxed(0) != lease.word.rawValue || count == UInt(share)
      || state.loadRelaxed(Table.claimOffset) == UInt(truncatingIfNeeded: lease.word.generation)
      || Table.isWanted(lease.slot, gate)
    {
      return false
    }
    state.storeRelaxed(0, lease.word.keptAgain.rawValue)
    kept.write(Int(bitPattern: count) &+ 1, UInt(bitPattern: lease.slot))
    kept.storeRelaxed(0, count &+ 1)
    return true
  }
}
