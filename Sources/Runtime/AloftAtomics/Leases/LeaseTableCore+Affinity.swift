// A resource may belong to one loop, as a connection does. It is then foreign to the other loops,
// which don't keep it and take it last. The masks are only advice: the slots' words decide who has
// a resource, so a stale mask costs time and nothing else.
extension LeaseTableCore {
  /// For the thread that has the slot. With nil, its resource is foreign to no loop.
  package func setAffinity(of slot: Int, to owner: Int?) {
    let bit: UInt = bit(slot)
    for loop in 0..<loops {
      let isOthers: Bool = owner != nil && owner != loop
      _ = change(foreignMask(slot, loop)) { isOthers ? $0 | bit : $0 & ~bit }
    }
  }

  /// Any thread. Whether the slot's resource belongs to another loop than this one.
  @inlinable @inline(__always)
  package func isForeign(_ slot: Int, to loop: Int) -> Bool {
    memory.loadRelaxed(foreignMask(slot, loop)) & bit(slot) != 0
  }

  /// Any thread. As `takeShared(from:)`, among the resources that aren't foreign to `loop`.
  @inlinable
  package func takeShared(localTo loop: Int) -> UInt64 {
    guard isOpen else { return 0 }
    for first in stride(from: 0, to: slots, by: 64) {
      let foreign: UInt = memory.loadRelaxed(foreignMask(first, loop))
      var bits: UInt = memory.loadSequential(mask(first)) & ~foreign
      while bits != 0 {
        let slot: Int = first | bits.trailingZeroBitCount
        let word: LeaseWord = takeSlot(slot, leaving: LeaseWord.lent)
        if word.rawValue != UInt.max {
          return LeaseHandle(pool: 0, slot: slot, generation: word.generation).rawValue
        }
        bits &= bits &- 1
      }
    }
    return 0
  }
}
