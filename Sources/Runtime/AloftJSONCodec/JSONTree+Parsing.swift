extension JSONTree {
  /// Reads the one value that `range` has, without recursion.
  /// - Parameter allowsNaN: takes `NaN` for a number, as Foundation writes it for a `Decimal`.
  package convenience init(
    parsing bytes: [UInt8], in range: Range<Int>, depthMax: Int = depthMax, allowsNaN: Bool = false
  ) throws(JSONFault) {
    self.init(text: bytes)
    guard range.count < Index.max else { throw JSONFault(reason: "it is too long", position: 0) }
    try unsafe bytes.withUnsafeBufferPointer { all throws(JSONFault) in
      if range.count > 1_024 {
        unsafe reserveNodes(
          Self.estimateValues(in: .init(rebasing: UnsafeRawBufferPointer(all)[range])))
      }
      var scanner = unsafe JSONScanner(UnsafeBufferPointer(rebasing: all[..<range.upperBound]))
      scanner.position = range.lowerBound
      scanner.skipSpace()
      var next: Index? = Self.root
      while let node: Index = next {
        next = try begin(node, &scanner, depthMax, allowsNaN)
        if next == nil { next = try end(node, &scanner) }
      }
      try scanner.finish()
    }
  }

  /// Most values follow a comma, and some an opening bracket.
  private static func estimateValues(in text: UnsafeRawBufferPointer) -> Int {
    let ones: UInt64 = 0x0101_0101_0101_0101
    func zeros(in word: UInt64) -> UInt64 { (word &- ones) & ~word & (ones << 7) }
    var count: Int = 0
    for index in 0..<text.count / 8 {
      let word = unsafe text.loadUnaligned(fromByteOffset: index &* 8, as: UInt64.self)
      let commas: UInt64 = zeros(in: word ^ (ones &* 0x2C))
      let brackets: UInt64 = zeros(in: (word | ones &* 0x20) ^ (ones &* 0x7B))
      count &+= Int(truncatingIfNeeded: (((commas | brackets) >> 7) &* ones) >> 56)
    }
    // The text may be invalid, or have its commas in strings.
    return min(count, 1 << 17)
  }

  /// Takes a value without parts, or the beginning of one with parts, whose first it returns.
  private func begin(
    _ node: Index, _ scanner: inout JSONScanner, _ depthMax: Int, _ allowsNaN: Bool
  ) throws(JSONFault) -> Index? {
    let start: Int = scanner.position
    let kind: Kind =
      switch scanner.next {
      case UInt8(ascii: "{"): .object
      case UInt8(ascii: "["): .array
      case UInt8(ascii: "\""): .string
      case UInt8(ascii: "t"), UInt8(ascii: "f"): .boolean
      case UInt8(ascii: "n"): .null
      default: .number
      }
    reset(node, to: kind, text: start..<start)
    guard kind == .object || kind == .array else {
      switch kind {
      case .string: _ = try scanner.skipValue()
      case .boolean: try scanner.word(scanner.next == UInt8(ascii: "t") ? "true" : "false")
      case .null: try scanner.word("null")
      case .number where allowsNaN && scanner.next == UInt8(ascii: "N"): try scanner.word("NaN")
      default: try scanner.number()
      }
      return nil
    }
    guard self[node].level < depthMax else {
      throw scanner.fault("values may be nested \(depthMax) deep at most")
    }
    if kind == .object { return try scanner.firstName().map { addChild(to: node, spelled: $0) } }
    scanner.position += 1
    scanner.skipSpace()
    return scanner.take("]") ? nil : addChild(to: node)
  }

  /// Ends a value, and those that end with it. Returns the one that follows.
  private func end(_ first: Index, _ scanner: inout JSONScanner) throws(JSONFault) -> Index? {
    var node: Index = first
    while true {
      self[node].text = self[node].text.lowerBound..<scanner.position
      node = self[node].parent
      if node == Self.none { return nil }
      if self[node].kind == .object {
        if let name: Range<Int> = try scanner.nextName() {
          return addChild(to: node, spelled: name)
        }
        continue
      }
      scanner.skipSpace()
      if scanner.take("]") { continue }
      guard scanner.take(",") else { throw scanner.fault("a comma or ] is expected") }
      scanner.skipSpace()
      return addChild(to: node)
    }
  }

  @inline(__always)
  private func addChild(to parent: Index, spelled name: Range<Int> = 0..<0) -> Index {
    let plain: Range<Int> =
      !name.isEmpty && hasEscapes(name) ? add(String(unescaping: text[name])) : name
    let child: Index = makeNode(in: parent, name: plain)
    link(child)
    return child
  }

  private func hasEscapes(_ range: Range<Int>) -> Bool {
    unsafe text.withUnsafeBufferPointer { unsafe $0[range].contains(UInt8(ascii: "\\")) }
  }

  /// The value of a string.
  func string(at node: Index) -> String {
    let range: Range<Int> = self[node].text.dropFirst().dropLast()
    return hasEscapes(range) ? String(unescaping: text[range]) : string(range)
  }

  /// The value of a number that is whole, also when it is written as `2.0` or `2e3`.
  func integer<Integer: FixedWidthInteger>(at node: Index) -> Integer? {
    if let value = Int.read(at: node, in: self) { return Integer(exactly: value) }
    let spelling: String = string(self[node].text)
    if let value = Integer(spelling) { return value }
    // Beyond this, a `Double` is exact only if it was written as one.
    guard let value = Double(spelling), value.magnitude < 0x1p53 || "\(value)" == spelling else {
      return nil
    }
    return Integer(exactly: value)
  }
}
