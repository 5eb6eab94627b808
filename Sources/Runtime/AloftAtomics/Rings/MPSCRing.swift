/// A bounded queue of words from any threads to one, over memory of its own.
///
/// Who may call: any thread pushes, one thread pops. No call blocks or allocates; a full ring
/// says so and the producer decides. Items are words other than 0. The algorithm, and which
/// orders pair, stand in ``MPSCRingCore``.
public typealias MPSCRing = OwnedRing<MPSCRingCore<HardwareMemory>>

extension MPSCRing {
  /// Any thread. `false` when full. `item` is not 0.
  @inlinable @inline(__always)
  public func push(_ item: UInt) -> Bool { core.push(item) }

  /// Any thread. Takes as many of `items` as fit, from the first on, which then come out one
  /// after the other; the answer is how many. No item is 0.
  @inlinable
  public func push(contentsOf items: UnsafeBufferPointer<UInt>) -> Int {
    unsafe core.push(contentsOf: items)
  }
}
