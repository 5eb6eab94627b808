/// A bounded queue of words from any threads to any threads, over memory of its own.
///
/// Who may call: any thread, everything. No call waits or allocates; full and empty are answers.
/// Any word is an item, 0 too. The items of one producer come out in its order. The algorithm, and
/// which orders pair, stand in ``MPMCRingCore``.
///
/// ```swift
/// let ring = MPMCRing(capacity: 1_024)
/// if !ring.push(7) { /* full: refuse, or try again later */ }
/// while let word = ring.pop() { use(word) }
/// ```
///
/// A thread that is taken off its core in the middle of a push holds up the items behind it until
/// it runs again: `pop` finds nothing meanwhile, though `count` is not 0. The same for `push` and a
/// thread in the middle of a pop.
public typealias MPMCRing = OwnedRing<MPMCRingCore<HardwareMemory>>

extension MPMCRing {
  /// `false` when there is no room, or the ring is closed.
  @inlinable @inline(__always)
  public func push(_ item: UInt) -> Bool { core.push(item).isAccepted }

  /// Takes as many of `items` as fit, from the first on, which then come out one after the other;
  /// the answer is how many.
  @inlinable
  public func push(contentsOf items: UnsafeBufferPointer<UInt>) -> Int {
    var mustServe = false
    return unsafe core.push(contentsOf: items, mustServe: &mustServe)
  }

  /// Nothing goes in from now on; what is inside comes out.
  public func close() { _ = core.close() }

  /// How many items are inside, as of a moment ago.
  public var count: Int { core.count }
}

extension MPMCRingCore: RingCore {
  @inlinable @inline(__always)
  public func pop() -> UInt? {
    var item: UInt = 0
    return isItem(&item) ? item : nil
  }

  @inlinable @inline(__always)
  public func pop(into target: UnsafeMutablePointer<UInt>, limit: Int) -> Int {
    var mustServe = false
    return unsafe pop(into: target, limit: limit, mustServe: &mustServe)
  }
}
