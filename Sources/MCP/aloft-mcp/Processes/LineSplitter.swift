import AloftSystem

/// Divides a server's output into lines. Of an overlong line it keeps both ends, where the id is.
package struct LineSplitter {
  package enum Line: Equatable {
    case whole([UInt8])
    case overlong(head: [UInt8], tail: [UInt8])
  }

  private static let endBytes: Int = 200
  private let bytesMax: Int
  private var line: [UInt8] = []
  private var head: [UInt8]?

  package init(bytesMax: Int) { self.bytesMax = bytesMax }

  /// The lines that these bytes complete, without empty ones.
  package mutating func split(_ bytes: RawSpan) -> [Line] {
    var lines: [Line] = []
    unsafe bytes.withUnsafeBytes { all in
      guard let base = all.baseAddress else { return }
      var start: Int = 0
      while start < all.count {
        let newline = unsafe memchr(base + start, 0x0A, all.count - start)
        let end: Int = unsafe newline.map { unsafe UnsafeRawPointer($0) - base } ?? all.count
        unsafe line.append(contentsOf: UnsafeRawBufferPointer(rebasing: all[start..<end]))
        if head == nil, line.count > bytesMax { head = Array(line.prefix(Self.endBytes)) }
        if head != nil { line = Array(line.suffix(Self.endBytes)) }
        if end < all.count, let complete = finish() { lines.append(complete) }
        start = end + 1
      }
    }
    return lines
  }

  /// Ends the current line.
  package mutating func finish() -> Line? {
    defer { (line, head) = ([], nil) }
    if let head { return .overlong(head: head, tail: line) }
    if line.last == UInt8(ascii: "\r") { line.removeLast() }
    return line.isEmpty ? nil : .whole(line)
  }
}
