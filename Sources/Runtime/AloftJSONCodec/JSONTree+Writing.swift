extension JSONTree {
  /// A value's JSON, without space, and with members in the order of their names' bytes.
  package func bytes(of node: Index) -> [UInt8] {
    var out: [UInt8] = []
    if node == Self.root { out.reserveCapacity(text.count + 4 * nodes.count) }
    write(node, to: &out)
    return out
  }

  /// - Parameter note: gets each child of `node`, and where it stands with its name.
  func write(_ node: Index, to out: inout [UInt8], note: ((Index, Range<Int>) -> Void)? = nil) {
    let kind: Kind = self[node].kind
    guard kind == .object || kind == .unset || kind == .array else {
      return copy(self[node].text, to: &out)
    }
    if kind == .object { sortMembers(of: node) }
    out.append(kind == .array ? UInt8(ascii: "[") : UInt8(ascii: "{"))
    var child: Index = self[node].first
    while child != Self.none {
      let start: Int = out.count
      if kind == .object { writeName(of: child, to: &out) }
      write(child, to: &out)
      note?(child, start..<out.count)
      child = self[child].next
      if child != Self.none { out.append(UInt8(ascii: ",")) }
    }
    out.append(kind == .array ? UInt8(ascii: "]") : UInt8(ascii: "}"))
  }

  @inline(__always)
  private func copy(_ range: Range<Int>, to out: inout [UInt8]) {
    unsafe text.withUnsafeBufferPointer {
      unsafe out.append(contentsOf: UnsafeBufferPointer(rebasing: $0[range]))
    }
  }

  private func writeName(of node: Index, to out: inout [UInt8]) {
    let range: Range<Int> = self[node].name
    unsafe text.withUnsafeBufferPointer {
      unsafe Self.write(utf8: UnsafeBufferPointer(rebasing: $0[range]), to: &out)
    }
    out.append(UInt8(ascii: ":"))
  }

  /// Writes what stands before a member's value.
  package static func write(name: String, to out: inout [UInt8]) {
    var name: String = name
    name.withUTF8 { unsafe write(utf8: $0, to: &out) }
    out.append(UInt8(ascii: ":"))
  }

  /// Writes a string. Slashes are escaped, so that the JSON can't end a page's `<script>`.
  static func write(utf8: UnsafeBufferPointer<UInt8>, to out: inout [UInt8]) {
    let hasSlash: Bool = unsafe utf8.contains(UInt8(ascii: "/"))
    if !hasSlash, unsafe utf8.span.bytes.endOfPlainText(from: 0, before: utf8.count) == utf8.count {
      out.append(UInt8(ascii: "\""))
      unsafe out.append(contentsOf: utf8)
      return out.append(UInt8(ascii: "\""))
    }
    let string = unsafe String(decoding: utf8, as: UTF8.self)
    guard hasSlash else { return JSONWriter.compact.write(string, to: &out) }
    var written: [UInt8] = []
    JSONWriter.compact.write(string, to: &written)
    for byte in written {
      if byte == UInt8(ascii: "/") { out.append(UInt8(ascii: "\\")) }
      out.append(byte)
    }
  }

  private func sortMembers(of object: Index) {
    var child: Index = self[object].first
    while child != Self.none, case let next = self[child].next, next != Self.none {
      if Self.precedes(self[next].name, self[child].name, in: text) {
        var all: [Index] = children(of: object)
        all.sort { Self.precedes(self[$0].name, self[$1].name, in: text) }
        return relink(object, all)
      }
      child = next
    }
  }

  /// Sorts the elements of a set, or the pairs of a dictionary, by their JSON.
  func sortElements(of array: Index, as order: Order) {
    self[array].order = order
    let all: [Index] = children(of: array)
    let width: Int = order == .keys ? 2 : 1
    guard all.count > width, all.count.isMultiple(of: width) else { return }
    var out: [UInt8] = []
    var entries: [(first: Int, text: Range<Int>)] = []
    for first in stride(from: 0, to: all.count, by: width) {
      let start: Int = out.count
      for node in all[first..<first + width] {
        write(node, to: &out)
        out.append(0)
      }
      entries.append((first, start..<out.count))
    }
    entries.sort { Self.precedes($0.text, $1.text, in: out) }
    relink(array, entries.flatMap { all[$0.first..<$0.first + width] })
  }

  @inline(__always)
  private static func precedes(_ one: Range<Int>, _ other: Range<Int>, in text: [UInt8]) -> Bool {
    for offset in 0..<min(one.count, other.count) {
      let (left, right) = (text[one.lowerBound &+ offset], text[other.lowerBound &+ offset])
      if left != right { return left < right }
    }
    return one.count < other.count
  }
}
