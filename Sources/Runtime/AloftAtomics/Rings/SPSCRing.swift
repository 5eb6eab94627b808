/// A bounded queue of words from one thread to one other, over memory of its own.
///
/// Who may call: one thread pushes, one thread pops. No call blocks, spins or allocates; a full
/// ring says so and the producer decides. Any word is an item, 0 too. The algorithm, and which
/// orders pair, stand in ``SPSCRingCore``.
///
/// Share it between the two threads by borrowing it from whoever owns both; the memory is freed
/// with the owner.
public typealias SPSCRing = OwnedRing<SPSCRingCore<HardwareMemory>>

extension SPSCRing {
  /// Producer. `false` when full.
  @inlinable @inline(__always)
  public func push(_ item: UInt) -> Bool { core.push(item, .release) }

  /// Producer. Takes as many of `items` as fit, from the first on, and publishes them at once;
  /// the answer is how many.
  @inlinable
  public func push(contentsOf items: UnsafeBufferPointer<UInt>) -> Int {
    unsafe core.push(contentsOf: items, .release)
  }
}
