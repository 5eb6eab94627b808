/// A table's look-ups and nothing else: one address, which counts no reference and copies nothing.
/// Good for as long as the table and until `free`.
@frozen
@safe
public struct NameLooker: @unchecked Sendable {
  // @unchecked: what it points to never changes.
  @usableFromInline let core: UnsafeMutablePointer<NameTableCore<HardwareMemory>>

  public init(_ table: borrowing NameTable) {
    unsafe core = .allocate(capacity: 1)
    unsafe core.initialize(to: table.core)
  }

  /// When nobody uses it any more.
  public func free() { unsafe core.deallocate() }

  /// Any thread; writes nothing. 1...255 bytes.
  @inlinable @inline(__always)
  public func key(_ bytes: UnsafeRawBufferPointer) -> NameKey {
    let words = unsafe NameWords(bytes)
    return unsafe NameKey(words: words, hash: core.pointee.hash(words))
  }

  /// Any thread; writes nothing.
  @inlinable @inline(__always)
  public func find(_ name: NameKey) -> UInt64? {
    let home = unsafe core.pointee.lines.home(name.hash)
    if let value = unsafe core.pointee.findHere(name.words, name.hash, home) {
      return UInt64(value)
    }
    return findSlowly(name.words, name.hash, home)
  }

  /// Out of line, so that callers don't copy the core for it.
  @usableFromInline @inline(never)
  func findSlowly(_ name: NameWords, _ hash: UInt, _ home: Int) -> UInt64? {
    unsafe core.pointee.findSlowly(name, hash, home)
  }

  /// Any thread; writes nothing. The value of a short name, if it is found at the first look. Nil
  /// says nothing: `find` has the answer.
  @inlinable @inline(__always)
  public func findAtOnce(_ words: ShortName, length: Int, hash: UInt) -> UInt64? {
    let home = unsafe core.pointee.lines.home(hash)
    let value = unsafe core.pointee.findHere(NameLayout.mark(hash, length), home) {
      NameRecord.isSame($0, words, length: length)
    }
    return value.map { UInt64($0) }
  }

  /// Any thread. Asks for the memory that look-ups of `count` names are about to read.
  @inlinable @inline(__always)
  package func prefetch(count: Int, _ name: (_ place: Int) -> (hash: UInt, length: Int)) {
    unsafe core.pointee.prefetch(count: count, name)
  }
}
