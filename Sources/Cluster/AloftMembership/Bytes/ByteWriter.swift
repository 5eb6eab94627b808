/// Writes the form of entries, snapshots and messages: numbers are little-endian.
///
/// ``take()`` keeps the memory, so that one writer can write several entries with one copy each.
/// ``array(capacity:_:)`` makes a single array, without a copy.
@safe
@usableFromInline
package struct ByteWriter: ~Copyable {
  @usableFromInline var memory: UnsafeMutableRawPointer
  @usableFromInline var capacity: Int
  /// The memory belongs to an array. If it is too small, the bytes move to memory of the writer's
  /// own.
  @usableFromInline var isLent = false
  @usableFromInline var length = 0

  package init(capacity: Int = 256) {
    self.capacity = max(capacity, 16)
    unsafe memory = .allocate(byteCount: self.capacity, alignment: 16)
  }

  @usableFromInline
  init(lent buffer: UnsafeMutableBufferPointer<UInt8>) {
    isLent = unsafe buffer.baseAddress != nil
    capacity = isLent ? buffer.count : 16
    unsafe memory =
      buffer.baseAddress.map { UnsafeMutableRawPointer($0) }
      ?? .allocate(byteCount: 16, alignment: 16)
  }

  deinit { if !isLent { unsafe memory.deallocate() } }

  /// What `body` writes. An array with room for `capacity` bytes is filled in place.
  @inlinable
  package static func array(
    capacity: Int, _ body: (inout ByteWriter) -> Void
  ) -> [UInt8] {
    var larger: [UInt8]?
    // Without capacity, Swift writes the count to the storage that all empty arrays share.
    let room: Int = max(capacity, 1)
    let array = unsafe [UInt8](unsafeUninitializedCapacity: room) { buffer, initialized in
      var writer = unsafe ByteWriter(lent: buffer)
      body(&writer)
      if writer.isLent { initialized = writer.length } else { larger = writer.take() }
    }
    return larger ?? array
  }

  @usableFromInline package var count: Int {
    @inlinable @inline(__always) get { length }
  }

  @inline(never) @usableFromInline
  mutating func grow(to needed: Int) {
    let room = max(2 * capacity, needed, 64)
    let larger = UnsafeMutableRawPointer.allocate(byteCount: room, alignment: 16)
    unsafe larger.copyMemory(from: memory, byteCount: length)
    if !isLent { unsafe memory.deallocate() }
    isLent = false
    capacity = room
    unsafe memory = larger
  }

  @inlinable @inline(__always)
  package mutating func reserve(_ more: Int) {
    if length &+ more > capacity { grow(to: length + more) }
  }

  @inlinable @inline(__always)
  package mutating func put<Number: FixedWidthInteger>(_ value: Number) {
    reserve(MemoryLayout<Number>.size)
    unsafe (memory + length).storeBytes(of: value.littleEndian, as: Number.self)
    length &+= MemoryLayout<Number>.size
  }

  /// The bytes as they are, without their length.
  @inlinable @inline(__always)
  package mutating func put(raw bytes: UnsafeRawBufferPointer) {
    guard let base = bytes.baseAddress else { return }
    reserve(bytes.count)
    unsafe (memory + length).copyMemory(from: base, byteCount: bytes.count)
    length &+= bytes.count
  }

  @inlinable
  package mutating func put(raw bytes: [UInt8]) {
    unsafe bytes.withUnsafeBytes { unsafe put(raw: $0) }
  }

  @inlinable
  package mutating func put(raw bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { unsafe put(raw: $0) }
  }

  /// Overwrites bytes that were written before.
  @inlinable @inline(__always)
  package mutating func set<Number: FixedWidthInteger>(_ value: Number, at offset: Int) {
    precondition(offset >= 0 && offset + MemoryLayout<Number>.size <= length)
    unsafe (memory + offset).storeBytes(of: value.littleEndian, as: Number.self)
  }

  package mutating func removeAll() { length = 0 }

  @inlinable
  package func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    unsafe body(UnsafeRawBufferPointer(start: memory, count: length))
  }

  /// What was written; the writer is empty afterwards.
  @usableFromInline
  package mutating func take() -> [UInt8] {
    defer { length = 0 }
    return unsafe withBytes { unsafe Array($0) }
  }
}

extension ByteWriter {
  mutating func put(_ value: Bool) { put(value ? 1 : 0 as UInt8) }

  mutating func put(_ value: NodeID) { put(value.rawValue) }

  mutating func put(_ value: Incarnation) { put(value.rawValue) }

  mutating func put(_ value: Epoch) { put(value.rawValue) }

  /// Preceded by its length in one byte, which is enough for all texts here.
  mutating func put(_ text: String) {
    let utf8 = Array(text.utf8.prefix(255))
    put(UInt8(utf8.count))
    put(raw: utf8)
  }

  /// Preceded by its length in four bytes.
  mutating func put(_ block: [UInt8]) {
    put(UInt32(block.count))
    put(raw: block)
  }
}
