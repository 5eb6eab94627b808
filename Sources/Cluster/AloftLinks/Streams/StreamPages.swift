/// The states of up to 65,536 streams, in pages of 256 that are allocated when one of their streams
/// is first used: finding a stream takes two loads.
@safe
package struct StreamPages<Element>: ~Copyable {
  private let pages: UnsafeMutablePointer<UnsafeMutablePointer<Element>?>
  /// The initial state of each stream.
  var initial: Element

  init(_ initial: Element) {
    self.initial = initial
    unsafe pages = .allocate(capacity: 256)
    unsafe pages.initialize(repeating: nil, count: 256)
  }

  /// Frees the memory. Not a `deinit`: as a member of a value that is destroyed through a pointer,
  /// this generic type's `deinit` was not called (Swift 6.3, seen by LeakSanitizer).
  func deallocate() {
    for index in 0..<256 {
      guard let page = unsafe pages[index] else { continue }
      unsafe page.deinitialize(count: 256)
      unsafe page.deallocate()
    }
    unsafe pages.deallocate()
  }

  @inline(__always)
  package func find(_ stream: UInt16) -> UnsafeMutablePointer<Element> {
    if let page = unsafe pages[Int(stream >> 8)] { return unsafe page + Int(stream & 0xFF) }
    return unsafe makePage(stream)
  }

  @inline(never)
  private func makePage(_ stream: UInt16) -> UnsafeMutablePointer<Element> {
    let page = UnsafeMutablePointer<Element>.allocate(capacity: 256)
    unsafe page.initialize(repeating: initial, count: 256)
    unsafe pages[Int(stream >> 8)] = unsafe page
    return unsafe page + Int(stream & 0xFF)
  }

  /// Calls `body` for streams of one page, if that is allocated.
  func forEach(in range: ClosedRange<UInt16>, _ body: (UnsafeMutablePointer<Element>) -> Void) {
    guard let page = unsafe pages[Int(range.lowerBound >> 8)] else { return }
    var at: Int = Int(range.lowerBound & 0xFF)
    let last: Int = Int(range.upperBound & 0xFF)
    while at <= last {
      unsafe body(page + at)
      at += 1
    }
  }

  /// Calls `body` for every stream of each allocated page.
  func forEach(_ body: (UInt16, UnsafeMutablePointer<Element>) -> Void) {
    for index in 0..<256 {
      guard let page = unsafe pages[index] else { continue }
      for at in 0..<256 { unsafe body(UInt16(index << 8 | at), page + at) }
    }
  }
}
