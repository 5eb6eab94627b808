/// A first-in, first-out queue of words that grows as needed.
@safe
struct WordQueue: ~Copyable {
  private var words: UnsafeMutablePointer<UInt>
  private var capacity: Int = 64
  private var head: Int = 0
  private(set) var count: Int = 0

  init() { unsafe words = .allocate(capacity: 64) }

  deinit { unsafe words.deallocate() }

  @inline(__always)
  mutating func append(_ word: UInt) {
    if count == capacity { grow() }
    unsafe words[(head &+ count) & (capacity &- 1)] = word
    count &+= 1
  }

  @inline(__always)
  mutating func popFirst() -> UInt? {
    guard count > 0 else { return nil }
    let word: UInt = unsafe words[head]
    head = (head &+ 1) & (capacity &- 1)
    count &-= 1
    return word
  }

  /// The word at this offset from the first one.
  @inline(__always)
  subscript(_ offset: Int) -> UInt { unsafe words[(head &+ offset) & (capacity &- 1)] }

  @inline(never)
  private mutating func grow() {
    let larger = UnsafeMutablePointer<UInt>.allocate(capacity: capacity * 2)
    for index in 0..<count { unsafe larger[index] = self[index] }
    unsafe words.deallocate()
    unsafe words = unsafe larger
    capacity *= 2
    head = 0
  }
}
