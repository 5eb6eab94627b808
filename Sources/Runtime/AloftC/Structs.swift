package import AloftEngine
import CAloft

/// Reads a caller's struct, which may be older or newer than ours and begins with its size.
///
/// A shorter one has the rest from `value`, and NULL all of it. A longer one is taken if its
/// unknown part is zero. Otherwise it is refused, because the caller relies on something that this
/// library wouldn't do.
package func read<Value: BitwiseCopyable>(
  _ source: UnsafePointer<Value>?, or value: Value
) throws(AloftError) -> Value {
  let source = unsafe UnsafeRawPointer(source)
  let count = try unsafe source == nil ? 0 : knownBytes(of: source!, as: Value.self)
  return unsafe overlaid(value, with: UnsafeRawBufferPointer(start: source, count: count))
}

/// How much of a caller's struct is known here.
private func knownBytes<Value>(
  of source: UnsafeRawPointer, as _: Value.Type
) throws(AloftError) -> Int {
  let known = MemoryLayout<Value>.size
  let size = unsafe source.loadUnaligned(as: Int.self)
  // A struct's size is a multiple of its alignment; what is neither that nor of a sane size was
  // never set, and reading so far would be reading something else.
  guard size >= MemoryLayout<Int>.size, size <= structBytesMax,
    size % MemoryLayout<Value>.alignment == 0
  else {
    throw .structSize(Value.self, size)
  }
  if size > known {
    for offset in known..<size where unsafe source.load(fromByteOffset: offset, as: UInt8.self) != 0
    {
      throw AloftError(
        ALOFT_EINVAL,
        """
        \(Value.self) of \(size) bytes sets a field at byte \(offset); this library knows \(known) \
        bytes
        """
      )
    }
  }
  return min(size, known)
}

/// A value with other bytes at its beginning.
///
/// Never inlined: Swift 6.3 compiles a copy at the end of a throwing function as a jump to `memcpy`
/// that loses the error register (swiftlang/swift#90477). `script/check codegen` finds such jumps.
@inline(never)
private func overlaid<Value: BitwiseCopyable>(
  _ value: Value, with bytes: UnsafeRawBufferPointer
) -> Value {
  var value = value
  unsafe withUnsafeMutableBytes(of: &value) { unsafe $0.copyMemory(from: bytes) }
  return value
}

/// The same for a parameter that must not be NULL.
package func read<Value: BitwiseCopyable>(
  required source: UnsafePointer<Value>?, _ name: StaticString, or value: Value
) throws(AloftError) -> Value {
  guard unsafe source != nil else { throw .null(name) }
  return unsafe try read(source, or: value)
}

private let structBytesMax = 4_096

/// Writes as much of ours as a caller's struct has room for, and zeroes what it has beyond.
/// - Parameter name: of the parameter, which must not be NULL.
package func write<Value: BitwiseCopyable>(
  _ value: Value, to target: UnsafeMutablePointer<Value>?, _ name: StaticString = "statistics"
) throws(AloftError) {
  guard let target = UnsafeMutableRawPointer(target) else { throw .null(name) }
  let known = MemoryLayout<Value>.size
  let size = unsafe target.loadUnaligned(as: Int.self)
  guard size >= MemoryLayout<Int>.size, size <= structBytesMax else {
    throw .structSize(Value.self, size)
  }
  unsafe withUnsafeBytes(of: value) { source in
    unsafe target.copyMemory(from: source.baseAddress!, byteCount: min(size, known))
  }
  if size > known {
    unsafe (target + known).initializeMemory(as: UInt8.self, repeating: 0, count: size - known)
  }
  unsafe target.storeBytes(of: size, as: Int.self)
}

extension AloftError {
  fileprivate static func structSize<Value>(_ type: Value.Type, _ size: Int) -> AloftError {
    AloftError(ALOFT_EINVAL, "\(type).struct_size is \(size): set it to sizeof the struct")
  }
}
