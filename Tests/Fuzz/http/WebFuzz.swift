/// Gives an input to the parsers of the web layer: its first line as a path and as a form, and the
/// lines after it as the headers of a request for a file.
enum WebFuzz {
  private static let patterns: [[PathTree.Segment]] = [
    [.wildcard], [.literal([0x61])], [.literal([0x61]), .wildcard], [.parameter, .literal([])],
    [.parameter, .parameter],
  ]
  private static let tree: PathTree = patterns.reduce(into: PathTree()) { _ = $0.insert($1) }
  private static let conditions: [String] = [
    "range", "if-range", "if-none-match", "if-modified-since", "if-match", "if-unmodified-since",
  ]

  static func check(_ input: [UInt8], size: Int) {
    let lines: [ArraySlice<UInt8>] = input.split(separator: 10, omittingEmptySubsequences: false)
    let text = String(decoding: lines[0], as: UTF8.self)
    let encoded: String = text.utf8.map { byte in
      let isPlain: Bool = (0x21...0x7E).contains(byte) && !"%&+=".utf8.contains(byte)
      let escape: String = (byte < 16 ? "%0" : "%") + String(byte, radix: 16)
      return isPlain ? String(Unicode.Scalar(byte)) : escape
    }.joined()
    let pairs: [(name: String, value: String)] = URLEncoding.pairs(Array("a=\(encoded)".utf8)[...])
    precondition(pairs.count == 1 && pairs[0].value == text, "encoding isn't reversible")
    _ = URLEncoding.pairs(lines[0])

    for name in FolderPath(lines[0])?.names ?? [] {
      precondition(name.utf8.first.map { $0 != 0x2E } == true, "a name is empty or hidden")
      precondition(!name.utf8.contains { $0 == 0x2F || $0 == 0 }, "a name has a slash or a NUL")
    }
    var fields = HTTPFields()
    for (name, line) in zip(conditions, lines.dropFirst()) where !line.isEmpty {
      fields.add(name, String(decoding: line, as: UTF8.self))
    }
    let head = HTTPRequestHead(method: .get, target: "/" + text, fields: fields)
    var matches: Int = 0
    tree.search(head) { _ in
      matches += 1
      return false
    }
    precondition((1...patterns.count).contains(matches), "the wildcard must match every path")
    _ = head.pathSegment(at: size % 4)

    let file = FileConditions(size: size, tag: "\"a\"", modified: 784_111_777, now: 1_800_000_000)
    if case .part(let range) = file.outcome(for: fields, isGet: true) {
      precondition(
        !range.isEmpty && range.clamped(to: 0..<size) == range, "a range leaves the file")
    }
  }
}
