/// Writes the most frequent message, whose result is a text without escapes. Its size is known, so
/// its parts are copied without the checks of a growing array.
@unsafe struct TextAnswer {
  private let memory: UnsafeMutableRawBufferPointer
  private var count: Int = 0

  private init(_ memory: UnsafeMutableRawBufferPointer) { unsafe self.memory = memory }

  /// The message without its last brace, and with room for the members of modern results.
  /// Nil unless the text is plain.
  @safe static func begin(to id: JSONText, _ text: consuming String) -> [UInt8]? {
    text.withUTF8 { text in
      guard unsafe text.span.bytes.isPlain(0..<text.count) else { return nil }
      let capacity: Int = 256 + id.range.count + text.count
      func fill(_ memory: UnsafeMutableBufferPointer<UInt8>, _ count: inout Int) {
        var out = unsafe TextAnswer(UnsafeMutableRawBufferPointer(memory))
        unsafe out.write(id, UnsafeRawBufferPointer(text))
        count = unsafe out.count
      }
      #if arch(x86_64)
        // An initializer with a capacity would look its type up at run time.
        var message: [UInt8] = []
        message.append(addingCapacity: capacity) { room in
          unsafe room.withUnsafeMutableBufferPointer { unsafe fill($0, &$1) }
        }
        return message
      #else
        // The standard library with which arm64 is tested lacks that call.
        return unsafe [UInt8](unsafeUninitializedCapacity: capacity) { unsafe fill($0, &$1) }
      #endif
    }
  }

  @inline(__always)
  private mutating func write(_ id: JSONText, _ text: UnsafeRawBufferPointer) {
    unsafe append(#"{"jsonrpc":"2.0","id":"#)
    unsafe id.bytes[id.range].withUnsafeBytes { unsafe append($0) }
    unsafe append(#","result":"#)
    unsafe append(ToolResult.beforeBareText)
    unsafe append("\"")
    unsafe append(text)
    unsafe append("\"")
    unsafe append(ToolResult.afterBareText)
  }

  @inline(__always)
  private mutating func append(_ text: StaticString) {
    unsafe append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  @inline(__always)
  private mutating func append(_ bytes: UnsafeRawBufferPointer) {
    unsafe precondition(bytes.count <= memory.count - count, "the capacity covers all parts")
    guard let source = bytes.baseAddress, let start = unsafe memory.baseAddress else { return }
    unsafe (start + count).copyMemory(from: source, byteCount: bytes.count)
    unsafe count += bytes.count
  }
}
