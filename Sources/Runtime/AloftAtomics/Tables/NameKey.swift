/// A name as bytes, which are the caller's and outlive it, and its hash in tables of one seed.
@safe
@frozen
public struct NameKey {
  @usableFromInline let words: NameWords
  public let hash: UInt

  @inlinable @inline(__always)
  public init(words: NameWords, hash: UInt) {
    self.words = words
    self.hash = hash
  }

  /// 1...255 bytes and what `NameTable.key` once said of them.
  @inlinable @inline(__always)
  public init(_ bytes: UnsafeRawBufferPointer, hash: UInt) {
    self.init(words: unsafe NameWords(bytes), hash: hash)
  }
}

/// A name of 1...32 bytes, filled up with zeroes.
public typealias ShortName = (UInt64, UInt64, UInt64, UInt64)

extension NameKey: CustomStringConvertible {
  /// The name as bytes of their own.
  public var bytes: [UInt8] {
    var bytes: [UInt8] = []
    for index in 0..<words.count {
      unsafe withUnsafeBytes(of: words[index].littleEndian) { unsafe bytes.append(contentsOf: $0) }
    }
    return Array(bytes.prefix(words.length))
  }

  /// The name in quotes; bytes that aren't UTF-8 are shown as such.
  public var description: String { "\"\(String(decoding: bytes, as: UTF8.self))\"" }
}
