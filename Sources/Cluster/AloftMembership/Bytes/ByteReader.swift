/// Bytes that don't have the expected form: too few, too many, or a value that is never written.
@usableFromInline
package struct MalformedBytes: Error, Hashable {
  @inlinable package init() {}
}

/// Reads what a ``ByteWriter`` wrote, and detects bytes that it didn't write: each read is checked
/// against the end, and no memory is allocated because a length says so.
///
/// Valid as long as the memory that it reads: see ``read(_:_:)``.
@safe
@usableFromInline
package struct ByteReader {
  @usableFromInline let start: UnsafeRawPointer?
  @usableFromInline var offset = 0
  @usableFromInline package let count: Int

  @inlinable
  package init(_ bytes: UnsafeRawBufferPointer) {
    unsafe start = bytes.baseAddress
    count = bytes.count
  }

  /// Reads an array's bytes.
  @inlinable
  package static func read<Value>(
    _ bytes: [UInt8], _ body: (inout ByteReader) throws(MalformedBytes) -> Value
  ) throws(MalformedBytes) -> Value {
    let result: Result<Value, MalformedBytes> = unsafe bytes.withUnsafeBytes { buffer in
      var reader = unsafe ByteReader(buffer)
      do throws(MalformedBytes) {
        return .success(try body(&reader))
      } catch {
        return .failure(error)
      }
    }
    return try result.get()
  }

  @usableFromInline package var position: Int {
    @inlinable @inline(__always) get { offset }
  }

  @usableFromInline package var remaining: Int {
    @inlinable @inline(__always) get { count &- offset }
  }

  @inlinable @inline(__always)
  package mutating func number<Number: FixedWidthInteger>(
    _ type: Number.Type = Number.self
  ) throws(MalformedBytes) -> Number {
    guard remaining >= MemoryLayout<Number>.size, let start = unsafe start else {
      throw MalformedBytes()
    }
    let value = unsafe (start + offset).loadUnaligned(as: Number.self)
    offset &+= MemoryLayout<Number>.size
    return Number(littleEndian: value)
  }

  @inlinable @inline(__always)
  package mutating func byte() throws(MalformedBytes) -> UInt8 { try number() }
  @inlinable @inline(__always)
  package mutating func short() throws(MalformedBytes) -> UInt16 { try number() }
  @inlinable @inline(__always)
  package mutating func word() throws(MalformedBytes) -> UInt32 { try number() }
  @inlinable @inline(__always)
  package mutating func long() throws(MalformedBytes) -> UInt64 { try number() }

  /// The next `count` bytes, without a copy.
  @inlinable @inline(__always)
  package mutating func raw(_ count: Int) throws(MalformedBytes) -> UnsafeRawBufferPointer {
    guard count >= 0, remaining >= count else { throw MalformedBytes() }
    defer { offset &+= count }
    guard let start = unsafe start else {
      return unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    }
    return unsafe UnsafeRawBufferPointer(start: start + offset, count: count)
  }

  @inlinable
  package mutating func array(_ count: Int) throws(MalformedBytes) -> [UInt8] {
    unsafe Array(try raw(count))
  }

  @inlinable
  package mutating func skip(_ count: Int) throws(MalformedBytes) { _ = unsafe try raw(count) }

  /// The remaining bytes, without a copy.
  package mutating func rest() -> UnsafeRawBufferPointer {
    defer { offset = count }
    return unsafe UnsafeRawBufferPointer(start: start.map { unsafe $0 + offset }, count: remaining)
  }

  /// Throws unless all bytes have been read.
  @inlinable
  package func end() throws(MalformedBytes) {
    if remaining != 0 { throw MalformedBytes() }
  }
}

extension ByteReader {
  mutating func bool() throws(MalformedBytes) -> Bool {
    switch try byte() {
    case 0: false
    case 1: true
    default: throw MalformedBytes()
    }
  }

  mutating func node() throws(MalformedBytes) -> NodeID { NodeID(rawValue: try byte()) }

  mutating func incarnation() throws(MalformedBytes) -> Incarnation {
    Incarnation(rawValue: try long())
  }

  mutating func epoch() throws(MalformedBytes) -> Epoch { Epoch(rawValue: try long()) }

  mutating func text() throws(MalformedBytes) -> String {
    let bytes = try array(Int(try byte()))
    guard let text = String(validating: bytes, as: UTF8.self) else { throw MalformedBytes() }
    return text
  }

  mutating func block() throws(MalformedBytes) -> [UInt8] { try array(Int(try word())) }

  mutating func value<Value: RawRepresentable>(
    _ type: Value.Type
  ) throws(MalformedBytes) -> Value where Value.RawValue == UInt8 {
    guard let value = Value(rawValue: try byte()) else { throw MalformedBytes() }
    return value
  }
}
