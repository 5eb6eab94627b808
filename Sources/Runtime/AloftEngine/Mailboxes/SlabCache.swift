import AloftQueue
import AloftSystem
import Synchronization

/// Empty slabs of one size, on their way from the pools that threads have outgrown to those pools'
/// successors. Without it, each message behind a long backlog would get fresh pages.
///
/// Any thread, without a lock: a slab belongs to whoever takes its address out of a slot, and that
/// exchange acquires what the one that put it there has released.
@safe
final class SlabCache: @unchecked Sendable {
  // @unchecked: the slots are atomic.
  /// Four threads may free their outgrown pools at the same time.
  private static let bytesMax: Int = 16 << 20
  /// Well within the two seconds after which a burst's memory is the system's again.
  private static let keptMicroseconds: UInt32 = 500_000
  private static let small = SlabCache(slabBytes: MessagePool.smallSlabBytes)
  private static let large = SlabCache(slabBytes: MessagePool.largeSlabBytes)

  private let slabBytes: Int
  private let slotCount: Int
  /// Addresses; 0 in a free slot.
  private let slots: UnsafeMutablePointer<Atomic<UInt>>
  /// A thread is going to empty the slots. It clears this first, and `keep` sets it last, both in
  /// sequentially consistent order, so that no slab stays behind.
  private let isExpiring: Atomic<Bool> = .init(false)

  private init(slabBytes: Int) {
    self.slabBytes = slabBytes
    slotCount = Self.bytesMax / slabBytes
    unsafe slots = .allocate(capacity: slotCount)
    for index in 0..<slotCount { unsafe (slots + index).initialize(to: Atomic(0)) }
  }

  static func of(slabBytes: Int) -> SlabCache {
    assert(slabBytes == MessagePool.smallSlabBytes || slabBytes == MessagePool.largeSlabBytes)
    return slabBytes == MessagePool.smallSlabBytes ? small : large
  }

  /// A slab whose bytes aren't zero; nil if there is none.
  func take() -> UnsafeMutableRawPointer? {
    guard isExpiring.load(ordering: .relaxed) else { return nil }
    for index in 0..<slotCount where unsafe slots[index].load(ordering: .relaxed) != 0 {
      if let slab = unsafe take(at: index) { return unsafe slab }
    }
    return nil
  }

  /// Takes a slab over. Without room for it, the system gets it back at once.
  func keep(_ slab: UnsafeMutableRawPointer) {
    for index in 0..<slotCount where unsafe slots[index].load(ordering: .relaxed) == 0 {
      let isKept: Bool = unsafe slots[index].compareExchange(
        expected: 0, desired: UInt(bitPattern: slab), ordering: .sequentiallyConsistent
      ).exchanged
      if isKept { return expireSoon() }
    }
    unsafe SystemMemory.unmap(slab, slabBytes)
  }

  private func take(at index: Int) -> UnsafeMutableRawPointer? {
    unsafe .init(bitPattern: slots[index].exchange(0, ordering: .sequentiallyConsistent))
  }

  /// On a thread of its own, because all loops may sleep, and a `Queue` needs none.
  private func expireSoon() {
    let wasExpiring: Bool = isExpiring.exchange(true, ordering: .sequentiallyConsistent)
    if wasExpiring { return }
    let status: Int32 = startThread(named: "aloft-slabs") { [self] in
      usleep(Self.keptMicroseconds)
      expire()
    }
    if status != 0 { expire() }
  }

  private func expire() {
    isExpiring.store(false, ordering: .sequentiallyConsistent)
    for index in 0..<slotCount {
      if let slab = unsafe take(at: index) { unsafe SystemMemory.unmap(slab, slabBytes) }
    }
  }
}
