/// Pages of 64 KiB, each at an address that is a multiple of its size. They come from the system in
/// regions that double up to 4 MiB, and are returned with the store. A free page is reused for any
/// purpose, and its memory can be given back meanwhile.
@safe
struct Pages: ~Copyable {
  static var bytes: Int { 1 << 16 }

  private var regions: [UnsafeMutableRawPointer] = unsafe []
  private var next: UnsafeMutableRawPointer?
  private var left = 0
  private var regionPages = 2
  private var free: [UnsafeMutableRawPointer] = unsafe []
  /// Free pages whose memory the system has.
  private var discarded: [UnsafeMutableRawPointer] = unsafe []
  /// The number of pages in use.
  private(set) var used = 0

  deinit {
    for position in unsafe regions.indices { unsafe regions[position].deallocate() }
  }

  mutating func take() -> UnsafeMutableRawPointer {
    used += 1
    if let page = unsafe free.popLast() ?? discarded.popLast() { return unsafe page }
    if left == 0 {
      let region = UnsafeMutableRawPointer.allocate(
        byteCount: regionPages * Self.bytes, alignment: Self.bytes)
      unsafe regions.append(region)
      unsafe next = region
      left = regionPages
      regionPages = min(2 * regionPages, 64)
    }
    guard let page = unsafe next else { preconditionFailure("a region without pages") }
    unsafe next = page + Self.bytes
    left -= 1
    return unsafe page
  }

  mutating func give(_ page: UnsafeMutableRawPointer) {
    used -= 1
    unsafe free.append(page)
  }

  var hasSurplus: Bool { unsafe free.count > 16 }

  /// Gives back up to 4 MiB, which takes about a millisecond. 1 MiB stays for the next needs.
  mutating func discardSome(to source: any PageSource) {
    for _ in 0..<64 where hasSurplus {
      let page = unsafe free.removeLast()
      unsafe source.discard(UnsafeMutableRawBufferPointer(start: page, count: Self.bytes))
      unsafe discarded.append(page)
    }
  }
}
