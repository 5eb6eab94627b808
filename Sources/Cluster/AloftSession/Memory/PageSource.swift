/// The system's calls for whole pages of memory, which a driver supplies. Any thread.
package protocol PageSource: Sendable {
  /// Zeroed memory, which should cost nothing until it is touched.
  func map(bytes: Int) -> UnsafeMutableRawBufferPointer
  func unmap(_ memory: UnsafeMutableRawBufferPointer)
  /// Gives the memory back and keeps its addresses. It stays readable, and may be zeroes then.
  func discard(_ memory: UnsafeMutableRawBufferPointer)
}

/// For an owner without a driver. It returns nothing, but loses the contents as the system does.
package struct HeapPages: PageSource {
  package init() {}

  package func map(bytes: Int) -> UnsafeMutableRawBufferPointer {
    let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes, alignment: 128)
    unsafe discard(memory)
    return unsafe memory
  }

  package func unmap(_ memory: UnsafeMutableRawBufferPointer) { unsafe memory.deallocate() }

  package func discard(_ memory: UnsafeMutableRawBufferPointer) {
    _ = unsafe memory.initializeMemory(as: SIMD2<UInt64>.self, repeating: .zero)
  }
}
