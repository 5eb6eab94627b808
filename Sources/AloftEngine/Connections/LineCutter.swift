import AloftAtomics
import AloftSystem

/// Cuts bytes that come in pieces into lines.
package struct LineCutter {
  private let bytesMax: Int
  private var bytes: [UInt8] = []
  /// Where the next line begins, and how far there is certainly no end of it.
  private var start = 0
  private var seen = 0

  package init(bytesMax: Int) { self.bytesMax = bytesMax }

  package mutating func append(_ more: [UInt8]) {
    if start == bytes.count {
      bytes = more
    } else {
      bytes.removeFirst(start)
      bytes += more
    }
    seen -= start
    start = 0
    if seen < 0 { seen = 0 }
  }

  package mutating func next() throws(AloftError) -> String? {
    let end = lineFeed
    seen = end ?? bytes.count
    guard seen - start <= bytesMax else {
      throw AloftError(
        .messageTooLarge, "the line is longer than the limit of \(bytesMax) bytes")
    }
    guard let end else { return nil }
    let isReturned = end > start && bytes[end - 1] == UInt8(ascii: "\r")
    defer { (start, seen) = (end + 1, end + 1) }
    return String(decoding: bytes[start..<(isReturned ? end - 1 : end)], as: UTF8.self)
  }

  /// The next one behind what has been seen.
  private var lineFeed: Int? {
    unsafe bytes.withUnsafeBytes { buffer in
      guard let first = buffer.baseAddress, seen < buffer.count,
        let found = unsafe memchr(first + seen, 0x0A, buffer.count - seen)
      else { return nil }
      return unsafe UnsafeRawPointer(found) - first
    }
  }

  /// What no end of a line has followed; nil for nothing.
  package mutating func rest() -> String? {
    defer { (start, seen) = (bytes.count, bytes.count) }
    return start == bytes.count ? nil : String(decoding: bytes[start...], as: UTF8.self)
  }
}
