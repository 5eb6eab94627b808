public import AloftAtomics
public import AloftRegistry

/// A name with its hash, for repeated use: it saves hashing at each look-up, and the conversion of
/// a string. It is good for the names of all runtimes of the process.
public struct HashedName: Hashable, Sendable, CustomStringConvertible {
  /// A name's length in bytes.
  @inlinable package static var lengths: ClosedRange<Int> { 1...255 }

  /// Most names are short: the bytes are here, and an array of names is one piece of memory. First,
  /// so that a name's address is its bytes'.
  @usableFromInline let short: ShortName
  @usableFromInline let hash: UInt
  @usableFromInline let length: Int
  @usableFromInline let long: [UInt8]?
  @usableFromInline static var shortMax: Int { 32 }

  /// - Throws: `nameEmpty`; `nameTooLong` above 255 bytes.
  public init(_ name: String) throws(AloftError) {
    try self.init(unsafe name.utf8.span.bytes)
  }

  /// The name with these bytes.
  public init(_ name: RawSpan) throws(AloftError) {
    let count = name.byteCount
    guard Self.lengths ~= count else { throw Names.lengthError(count) }
    length = count
    long = count > Self.shortMax ? unsafe name.withUnsafeBytes { unsafe Array($0) } : nil
    var words: ShortName = (0, 0, 0, 0)
    (short, hash) = unsafe name.withUnsafeBytes { bytes in
      if count <= Self.shortMax {
        unsafe withUnsafeMutableBytes(of: &words) { unsafe $0.copyMemory(from: bytes) }
      }
      return unsafe (words, Names.hash(bytes))
    }
  }

  @usableFromInline @inline(never)
  init(short: ShortName, hash: UInt, length: Int, long: [UInt8]?) {
    (self.short, self.hash, self.length, self.long) = (short, hash, length, long)
  }

  public static func == (a: HashedName, b: HashedName) -> Bool {
    a.hash == b.hash && a.length == b.length && a.long == b.long && a.short == b.short
  }

  public func hash(into hasher: inout Hasher) { hasher.combine(hash) }

  public var description: String { withKey { String(decoding: $0.bytes, as: UTF8.self) } }

  /// The key is valid while the name stays at this address.
  @inlinable @inline(__always)
  package static func key(at name: UnsafePointer<HashedName>) -> NameKey {
    let length = unsafe name.pointee.length
    if length <= shortMax {
      return unsafe NameKey(
        UnsafeRawBufferPointer(start: name, count: length), hash: name.pointee.hash)
    }
    // Borrowed with the name, whose array it is.
    return unsafe name.pointee.long.unsafelyUnwrapped.withUnsafeBytes {
      unsafe NameKey($0, hash: name.pointee.hash)
    }
  }

  /// Calls `body` with the name as the tables have it.
  @inlinable @inline(__always)
  package func withKey<Value, Failure: Error>(
    _ body: (NameKey) throws(Failure) -> Value
  ) throws(Failure) -> Value {
    if let long {
      return unsafe try long.span.bytes.withUnsafeBytes { bytes throws(Failure) in
        unsafe try body(NameKey(bytes, hash: hash))
      }
    }
    return unsafe try withUnsafeBytes(of: short) { bytes throws(Failure) in
      let name = unsafe UnsafeRawBufferPointer(start: bytes.baseAddress, count: length)
      return unsafe try body(NameKey(name, hash: hash))
    }
  }

  /// Asks for the memory that look-ups of these names are about to read.
  @usableFromInline
  package static func prefetch(_ names: Span<HashedName>, in looker: NameLooker) {
    looker.prefetch(count: names.count) { (names[$0].hash, names[$0].length) }
  }

  /// Calls `mailbox` with the raw ID of the mailbox that has this name, if the name is short and is
  /// found at the first look: the usual case, small enough to be part of its caller. Else calls
  /// `other`, for a whole look-up.
  ///
  /// `other` gets a rebuilt name. With the original the compiler would copy it by a call
  /// and count a reference for `long`, also in the usual case.
  @inlinable @inline(__always)
  package func lookUpAtOnce<Value>(
    in looker: NameLooker, mailbox: (UInt64) -> Value, other: (HashedName) -> Value
  ) -> Value {
    let (short, hash, length) = (short, hash, length)
    if let long { return other(HashedName(short: short, hash: hash, length: length, long: long)) }
    guard let word = looker.findAtOnce(short, length: length, hash: hash),
      Target(word: word).isMailbox
    else { return other(HashedName(short: short, hash: hash, length: length, long: nil)) }
    return mailbox(word)
  }
}
