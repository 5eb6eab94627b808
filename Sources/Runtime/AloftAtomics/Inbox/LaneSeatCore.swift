/// Two words through which one loop grants one thread a lane, and revokes it: a biased lock (Dice,
/// Moir, Scherer: "Quickly Reacquirable Locks", 2003). They are never freed, so the thread may look
/// at them when the loop is long gone.
///
/// Who may call: `enter` and `leave` the thread, all else the loop.
///
/// Dekker's pattern with asymmetric fences. The thread stores its mark, passes a light fence, and
/// loads the lane. The loop clears the lane, passes a process-wide barrier, and loads the mark. So
/// either the thread finds no lane, or the loop finds the mark.
///
/// Which orders pair: `grant` (release) with `enter` (acquire) hands the lane's memory to the
/// thread, and `leave` (release) with `isVacant` (acquire) hands it back.
@usableFromInline
package struct LaneSeatCore<Memory: AtomicMemory> {
  @usableFromInline static var lane: Int { 0 }
  @usableFromInline static var mark: Int { 1 }
  @inlinable package static var words: Int { 2 }

  @usableFromInline let memory: Memory

  @inlinable @inline(__always)
  package init(memory: Memory) { self.memory = memory }

  /// Returns the address of the lane, which is the thread's until `leave`, or 0 for none. `leave`
  /// follows in both cases.
  @inlinable @inline(__always)
  package func enter() -> UInt {
    memory.storeRelaxed(Self.mark, 1)
    memory.fenceLight()
    return memory.loadAcquire(Self.lane)
  }

  @inlinable @inline(__always)
  package func leave() { memory.storeRelease(Self.mark, 0) }

  @inlinable
  func grant(lane address: UInt) { memory.storeRelease(Self.lane, address) }

  @inlinable
  func revoke() { memory.storeRelaxed(Self.lane, 0) }

  /// After `revoke` and a barrier: whether the thread is done with the lane for good.
  @inlinable
  var isVacant: Bool { memory.loadAcquire(Self.mark) == 0 }
}
