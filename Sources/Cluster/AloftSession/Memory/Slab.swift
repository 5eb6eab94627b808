internal import AloftAtomics

/// An element of a ``Slab``: plain bits, one word of which contains the next free element while it
/// is free.
package protocol SlabElement: BitwiseCopyable {
  init()
  var nextFree: UInt32 { get set }
}

/// Elements by number, from 1 on, in pages that never move. 0 means none.
///
/// A new element goes to the lowest page with room, so that the highest ones become empty. Any
/// number that was once in use can be read, and has a blank element if its page is gone.
@safe
package struct Slab<Element: SlabElement>: ~Copyable {
  private struct Chunk {
    /// The first of its free elements.
    var free: UInt32 = 0
    var live: UInt32 = 0
    var hasPage: Bool = false
    var isAmongEmptied: Bool = false
  }

  private var addresses: UnsafeMutablePointer<UnsafeMutablePointer<Element>>
  private let shift: UInt32
  private var chunks: [Chunk] = []
  /// A bit for each chunk that has no room.
  private var full: [UInt64] = []
  /// The first chunk that has room, or doesn't exist yet.
  private var lowest: Int = 0
  /// Chunks whose last element has gone since the last ``trim(_:)``.
  private var emptied: [Int] = []
  /// What all chunks without a page share.
  private var blank: UnsafeMutablePointer<Element>?
  /// No number in use is higher.
  private(set) var last: UInt32 = 0
  private(set) var count = 0
  /// Of the elements in use.
  var bytes: Int { count &* MemoryLayout<Element>.stride }

  /// - Parameter perPageMax: a power of two.
  init(perPageMax: Int) {
    // The number that fits into a page, rounded down to a power of two.
    let perPage = min(perPageMax, Pages.bytes / MemoryLayout<Element>.stride)
    shift = UInt32(Int.bitWidth - 1 - perPage.leadingZeroBitCount)
    unsafe addresses = .allocate(capacity: 1)
  }

  deinit { unsafe addresses.deallocate() }

  @inline(__always)
  private func address(_ number: UInt32) -> UnsafeMutablePointer<Element> {
    unsafe addresses[Int(number &>> shift)] + Int(number & (1 &<< shift &- 1))
  }

  /// The element with a number that is in use.
  package subscript(number: UInt32) -> Element {
    @inline(__always) unsafeAddress { unsafe UnsafePointer(address(number)) }
    @inline(__always) nonmutating unsafeMutableAddress { unsafe address(number) }
  }

  /// Asks for the first cache line of an element that is in use.
  @inline(__always)
  func prefetch(_ number: UInt32) { unsafe Prefetch.line(at: address(number)) }

  /// The number of a new element.
  mutating func take(_ pages: inout Pages) -> UInt32 {
    if lowest == chunks.count || !chunks[lowest].hasPage { addPage(&pages) }
    let number: UInt32 = chunks[lowest].free
    let next: UInt32 = self[number].nextFree
    chunks[lowest].free = next
    chunks[lowest].live &+= 1
    self[number] = Element()
    count &+= 1
    last = max(last, number)
    if next == 0 { passFullChunk() }
    return number
  }

  private mutating func passFullChunk() {
    full[lowest / 64] |= 1 << UInt64(lowest % 64)
    let word: Int? = full[(lowest / 64)...].firstIndex { $0 != .max }
    lowest = word.map { 64 * $0 + (~full[$0]).trailingZeroBitCount } ?? chunks.count
  }

  @inline(never)
  private mutating func addPage(_ pages: inout Pages) {
    if lowest == chunks.count {
      if lowest.nonzeroBitCount == 1 {
        let former = unsafe addresses
        unsafe addresses = .allocate(capacity: 2 * lowest)
        unsafe addresses.moveInitialize(from: former, count: lowest)
        unsafe former.deallocate()
      }
      if lowest % 64 == 0 { full.append(0) }
      chunks.append(Chunk())
    }
    unsafe (addresses + lowest).initialize(to: blankPage(&pages))
    let numbers: Range<UInt32> = max(1, UInt32(lowest << shift))..<UInt32((lowest + 1) << shift)
    for number in numbers.dropLast() { self[number].nextFree = number + 1 }
    chunks[lowest] = Chunk(free: numbers.lowerBound, hasPage: true)
  }

  private func blankPage(_ pages: inout Pages) -> UnsafeMutablePointer<Element> {
    unsafe pages.take().initializeMemory(as: Element.self, repeating: Element(), count: 1 << shift)
  }

  mutating func give(_ number: UInt32) {
    let chunk = Int(number >> shift)
    count &-= 1
    self[number].nextFree = chunks[chunk].free
    chunks[chunk].free = number
    chunks[chunk].live -= 1
    full[chunk / 64] &= ~(1 << UInt64(chunk % 64))
    lowest = min(lowest, chunk)
    guard chunk > 0, chunks[chunk].live == 0, !chunks[chunk].isAmongEmptied else { return }
    chunks[chunk].isAmongEmptied = true
    emptied.append(chunk)
  }

  // MARK: Shrinking

  /// Frees the pages that have become empty.
  mutating func trim(_ pages: inout Pages) {
    while let chunk: Int = emptied.popLast() {
      chunks[chunk].isAmongEmptied = false
      guard chunks[chunk].live == 0 else { continue }
      unsafe pages.give(UnsafeMutableRawPointer(addresses[chunk]))
      unsafe addresses[chunk] = blank ?? blankPage(&pages)
      unsafe blank = addresses[chunk]
      chunks[chunk] = Chunk()
      while !chunks[Int(last >> shift)].hasPage { last = (last >> shift) << shift - 1 }
    }
  }

  /// Whether a lower page has room for this element.
  func canLower(_ number: UInt32) -> Bool { lowest < Int(number >> shift) }

  /// Moves an element there, and returns its new number.
  mutating func lower(_ number: UInt32, _ pages: inout Pages) -> UInt32 {
    assert(canLower(number))
    let fresh: UInt32 = take(&pages)
    self[fresh] = self[number]
    give(number)
    return fresh
  }

  /// The same for a list whose elements are linked by `nextFree`. Returns its first one.
  mutating func lower(
    list: UInt32, _ pages: inout Pages, where mayMove: (Element) -> Bool = { _ in true }
  ) -> UInt32 {
    var first: UInt32 = 0
    var previous: UInt32 = 0
    var next: UInt32 = list
    while next != 0 {
      if canLower(next), mayMove(self[next]) { next = lower(next, &pages) }
      if previous == 0 { first = next } else { self[previous].nextFree = next }
      previous = next
      next = self[next].nextFree
    }
    return first
  }
}
