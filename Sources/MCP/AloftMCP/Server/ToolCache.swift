/// Finds most tools by the bytes of their name, without making and hashing a string.
/// It is direct-mapped: a tool displaces another one whose name has the same slot.
struct ToolCache: Sendable {
  private var slots: [Tool?] = Array(repeating: nil, count: 256)

  /// Nil doesn't mean that there is no such tool. Its name may also be spelled with escapes.
  @inline(__always)
  subscript(name: JSONText) -> Tool? {
    let text: RawSpan = unsafe name.bytes.span.bytes
    guard let tool: Tool = slots[Self.slot(of: name.range, in: text)] else { return nil }
    return text.isEqual(name.range, tool.quotedName) ? tool : nil
  }

  mutating func put(_ tool: Tool) { slots[Self.slot(of: tool.quotedName)] = tool }

  mutating func remove(_ tool: Tool) {
    let slot: Int = Self.slot(of: tool.quotedName)
    if slots[slot] === tool { slots[slot] = nil }
  }

  private static func slot(of name: [UInt8]) -> Int {
    unsafe slot(of: name.indices, in: name.span.bytes)
  }

  @inline(__always)
  private static func slot(of range: Range<Int>, in text: RawSpan) -> Int {
    var hash: UInt8 = 0
    for index in range { hash = hash &* 31 &+ text.byte(index) }
    return Int(hash)
  }
}
