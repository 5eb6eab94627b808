internal import AloftAtomics

/// An element of a ``Slab``: plain bits, one word of which contains the next free element while it
/// is free.
package protocol SlabElement: BitwiseCopyable {
  init()
  var nextFree: UInt32 { get set }
}

/// Elements by number, from 1 on, in pages that never move. 0 means none.
@safe
package struct Slab<Element: SlabElement>: ~Copyable {
  private let chunks: UnsafeMutablePointer<UnsafeMutablePointer<Element>?>
  private let shift: UInt32
  let max: Int
  /// The highest number that was ever used.
  private(set) var last: UInt32 = 0
  private var free: UInt32 = 0
  private(set) var count = 0
  /// Of the elements in use.
  var bytes: Int { count &* MemoryLayout<Element>.stride }

  init(max: Int) {
    precondition(max > 0 && max < 1 << 31)
    self.max = max
    // The number that fits into a page, rounded down to a power of two.
    let perPage = Pages.bytes / MemoryLayout<Element>.stride
    shift = UInt32(Int.bitWidth - 1 - perPage.leadingZeroBitCount)
    let capacity = max >> Int(shift) + 1
    unsafe chunks = .allocate(capacity: capacity)
    unsafe chunks.initialize(repeating: nil, count: capacity)
  }

  deinit { unsafe chunks.deallocate() }

  @inline(__always)
  private func address(_ number: UInt32) -> UnsafeMutablePointer<Element> {
    unsafe chunks[Int(number &>> shift)].unsafelyUnwrapped + Int(number & (1 &<< shift &- 1))
  }

  /// The element with a number that is in use.
  package subscript(number: UInt32) -> Element {
    @inline(__always) unsafeAddress { unsafe UnsafePointer(address(number)) }
    @inline(__always) nonmutating unsafeMutableAddress { unsafe address(number) }
  }

  /// Asks for the first cache line of an element that is in use.
  @inline(__always)
  func prefetch(_ number: UInt32) { unsafe Prefetch.line(at: address(number)) }

  /// The number of a new element; nil when the maximum is reached.
  @inline(__always)
  mutating func take(_ pages: inout Pages) -> UInt32? {
    guard count < max else { return nil }
    count &+= 1
    if free != 0 {
      let number = free
      free = self[number].nextFree
      self[number] = Element()
      return number
    }
    last &+= 1
    let chunk = Int(last &>> shift)
    if unsafe chunks[chunk] == nil {
      unsafe chunks[chunk] = pages.take().bindMemory(to: Element.self, capacity: 1 << Int(shift))
    }
    unsafe address(last).initialize(to: Element())
    return last
  }

  mutating func give(_ number: UInt32) {
    count &-= 1
    self[number].nextFree = free
    free = number
  }
}
