internal import AloftHTTPCodec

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
    var batch = OutputBuffer()
    write(node, to: &out, through: &batch, note: note)
    batch.flush(to: &out)
  }

  private func write(
    _ node: Index, to out: inout [UInt8], through batch: inout OutputBuffer,
    note: ((Index, Range<Int>) -> Void)? = nil
  ) {
    let kind: Kind = self[node].kind
    guard kind.hasChildren else {
      return unsafe withText(self[node].text) { unsafe batch.append($0, to: &out) }
    }
    if kind == .object { sortMembers(of: node) }
    batch.append(kind == .array ? "[" : "{", to: &out)
    var child: Index = self[node].first
    while child != Self.none {
      let start: Int = out.count &+ batch.count
      if kind == .object { writeName(of: child, to: &out, through: &batch) }
      if self[child].kind.hasChildren {
        write(child, to: &out, through: &batch)
      } else {
        unsafe withText(self[child].text) { unsafe batch.append($0, to: &out) }
      }
      note?(child, start..<out.count + batch.count)
      child = self[child].next
      if child != Self.none { batch.append(",", to: &out) }
    }
    batch.append(kind == .array ? "]" : "}", to: &out)
  }

  @inline(__always)
  private func writeName(of node: Index, to out: inout [UInt8], through batch: inout OutputBuffer) {
    unsafe withText(self[node].name) { name in
      if unsafe Self.isPlain(name) {
        batch.append("\"", to: &out)
        unsafe batch.append(name, to: &out)
        batch.append("\"", to: &out)
      } else {
        batch.flush(to: &out)
        unsafe Self.write(utf8: name, to: &out)
      }
    }
    batch.append(":", to: &out)
  }

  /// Whether a string is written as it is.
  @inline(__always)
  private static func isPlain(_ utf8: UnsafeBufferPointer<UInt8>) -> Bool {
    unsafe utf8.span.bytes.endOfPlainText(from: 0, before: utf8.count) == utf8.count
      && !utf8.contains(UInt8(ascii: "/"))
  }

  /// Writes what stands before a member's value.
  package static func write(name: String, to out: inout [UInt8]) {
    var name: String = name
    name.withUTF8 { unsafe write(utf8: $0, to: &out) }
    out.append(UInt8(ascii: ":"))
  }

  /// Writes a string. Slashes are escaped, so that the JSON can't end a page's `<script>`.
  static func write(utf8: UnsafeBufferPointer<UInt8>, to out: inout [UInt8]) {
    if unsafe isPlain(utf8) {
      out.append(UInt8(ascii: "\""))
      unsafe out.append(contentsOf: utf8)
      return out.append(UInt8(ascii: "\""))
    }
    let string = unsafe String(validUTF8: utf8)
    guard unsafe utf8.contains(UInt8(ascii: "/")) else {
      return JSONWriter.compact.write(string, to: &out)
    }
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
      if Self.precedes(self[next].name, self[child].name, in: text) { return sortAll(of: object) }
      child = next
    }
  }

  /// Most comparisons need only the first 16 bytes of each name, which are gathered as numbers.
  private func sortAll(of object: Index) {
    typealias Entry = (high: UInt64, low: UInt64, member: Index)
    let count = Int(self[object].count)
    unsafe withUnsafeTemporaryAllocation(of: Entry.self, capacity: count) { entries in
      var (entries, member) = unsafe (entries, self[object].first)
      for position in 0..<count {
        let name: Range<Int> = self[member].name
        let words = (leadingWord(of: name), leadingWord(of: name.dropFirst(8)))
        unsafe entries.initializeElement(at: position, to: (words.0, words.1, member))
        member = self[member].next
      }
      unsafe entries.sort { left, right in
        if left.high != right.high { return left.high < right.high }
        if left.low != right.low { return left.low < right.low }
        return Self.precedes(self[left.member].name, self[right.member].name, in: text)
      }
      unsafe relink(object, entries.lazy.map(\.member))
    }
  }

  /// Up to eight bytes as a big-endian number, padded with zeros.
  @inline(__always)
  private func leadingWord(of range: Range<Int>) -> UInt64 {
    unsafe withText(range.prefix(8)) { bytes in
      var word: UInt64 = 0
      for index in 0..<bytes.count { word |= unsafe UInt64(bytes[index]) &<< (56 &- 8 &* index) }
      return word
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

extension JSONTree.Kind {
  fileprivate var hasChildren: Bool { self == .object || self == .unset || self == .array }
}

/// Gathers short pieces of output, because each append to an array costs more than their copy.
private struct OutputBuffer {
  private var bytes: InlineArray<256, UInt8> = .init(repeating: 0)
  private(set) var count: Int = 0

  @inline(__always)
  mutating func append(_ character: Unicode.Scalar, to out: inout [UInt8]) {
    if count == bytes.count { flush(to: &out) }
    bytes[count] = UInt8(ascii: character)
    count &+= 1
  }

  @inline(__always)
  mutating func append(_ piece: UnsafeBufferPointer<UInt8>, to out: inout [UInt8]) {
    if piece.count > bytes.count &- count { flush(to: &out) }
    guard piece.count <= bytes.count else { return unsafe out.append(contentsOf: piece) }
    unsafe withUnsafeMutableBytes(of: &bytes) { [count] in
      unsafe UnsafeMutableRawBufferPointer(rebasing: $0[count...]).copyMemory(from: .init(piece))
    }
    count &+= piece.count
  }

  mutating func flush(to out: inout [UInt8]) {
    unsafe withUnsafeBytes(of: &bytes) { [count] in
      unsafe out.append(contentsOf: UnsafeRawBufferPointer(rebasing: $0[..<count]))
    }
    count = 0
  }
}
