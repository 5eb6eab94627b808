/// Where the members of a small object are, noted in the pass that checks it.
struct MemberPlaces: Sendable {
  private var names: InlineArray<8, Range<UInt32>> = .init(repeating: 0..<0)
  private var values: InlineArray<8, Range<UInt32>> = .init(repeating: 0..<0)
  /// Nil unless an object has been scanned, and all its members have found room.
  private(set) var count: Int?

  @inline(__always)
  subscript(index: Int) -> (name: Range<Int>, value: Range<Int>) {
    (Self.widened(names[index]), Self.widened(values[index]))
  }

  /// Does what ``JSONScanner/skipValue(within:)`` does, for an object that is not too deep itself.
  @inline(never)
  mutating func scan(
    _ scanner: inout JSONScanner, within outer: Int
  ) throws(JSONFault) -> Range<Int> {
    guard scanner.end <= UInt32.max else { return try scanner.skipValue(within: outer) }
    let start: Int = scanner.position
    var found: Int = 0
    var next: Range<Int>? = try scanner.firstName()
    while let name: Range<Int> = next {
      let value: Range<Int> = try scanner.skipValue(within: outer + 1)
      if found < names.count {
        names[found] = Self.narrowed(name)
        values[found] = Self.narrowed(value)
      }
      found += 1
      next = try scanner.nextName()
    }
    count = found <= names.count ? found : nil
    return start..<scanner.position
  }

  private static func narrowed(_ range: Range<Int>) -> Range<UInt32> {
    UInt32(truncatingIfNeeded: range.lowerBound)..<UInt32(truncatingIfNeeded: range.upperBound)
  }

  private static func widened(_ range: Range<UInt32>) -> Range<Int> {
    Int(range.lowerBound)..<Int(range.upperBound)
  }
}
