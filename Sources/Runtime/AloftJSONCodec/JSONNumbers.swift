// Numbers from and to their digits, without a `String`. Each conversion is exact, and leaves the
// numbers that it can't convert exactly to the standard library.

/// A decimal number with at most 19 digits.
private struct ShortDecimal {
  /// Five to this power is the highest that fits 63 bits.
  static var exponentMax: Int { 27 }

  static let powersOfFive: InlineArray<28, UInt64> = .init { power in
    (0..<power).reduce(1) { product, _ in product * 5 }
  }

  var digits: UInt64 = 0
  var exponent: Int = 0

  /// Reads a number without its sign, whose syntax has been checked.
  @inline(__always)
  init?(_ text: UnsafeBufferPointer<UInt8>, from start: Int) {
    var index: Int = start
    guard unsafe Self.read(text, at: &index, into: &digits), index > start else { return nil }
    if index < text.count, unsafe text[index] == UInt8(ascii: ".") {
      index &+= 1
      exponent = index
      guard unsafe Self.read(text, at: &index, into: &digits) else { return nil }
      exponent &-= index
    }
    if index == text.count { return }
    guard index &+ 1 < text.count, unsafe text[index] | 0x20 == UInt8(ascii: "e") else {
      return nil
    }
    let sign: UInt8 = unsafe text[index &+ 1]
    index &+= sign == UInt8(ascii: "-") || sign == UInt8(ascii: "+") ? 2 : 1
    var written: UInt64 = 0
    guard unsafe Self.read(text, at: &index, into: &written), index == text.count, written < 1_000
    else { return nil }
    exponent += sign == UInt8(ascii: "-") ? -Int(written) : Int(written)
  }

  /// Appends digits to `value`. Returns false if that would have more than 19.
  @inline(__always)
  private static func read(
    _ text: UnsafeBufferPointer<UInt8>, at index: inout Int, into value: inout UInt64
  ) -> Bool {
    while index < text.count, case let digit = unsafe text[index] &- UInt8(ascii: "0"), digit < 10 {
      guard value < 1_000_000_000_000_000_000 else { return false }
      value = value &* 10 &+ UInt64(digit)
      index &+= 1
    }
    return true
  }

  /// The nearest `Double`, or nil if the exponent is too large.
  @inline(__always)
  var nearest: Double? {
    guard exponent.magnitude <= Self.exponentMax else { return nil }
    let power = Int(exponent.magnitude)
    let five: UInt64 = Self.powersOfFive[power]
    // Both operands are exact here, so the result is rounded only once.
    if digits <= 1 << 53, power <= 22 {
      let ten: Double = Double(Int(five)) * Self.two(to: power)
      return exponent < 0 ? Double(Int(digits)) / ten : Double(Int(digits)) * ten
    }
    if digits == 0 { return 0 }
    // The result is computed to at least 62 bits. A remainder sets the lowest, which decides a tie.
    let (left, right): (Int, Int) = (digits.leadingZeroBitCount, five.leadingZeroBitCount)
    if exponent >= 0 {
      let (high, low) = (digits << left).multipliedFullWidth(by: five << right)
      return Double(high | (low == 0 ? 0 : 1)) * Self.two(to: 64 - left - right + power)
    }
    let (quotient, remainder) = (five << right).dividingFullWidth(
      (high: (digits << left) >> 1, low: (digits << left) << 63))
    return Double(quotient | (remainder == 0 ? 0 : 1)) * Self.two(to: right - left - 63 - power)
  }

  @inline(__always)
  static func two(to power: Int) -> Double { Double(bitPattern: UInt64(1_023 + power) << 52) }
}

extension Double {
  /// The value of a JSON number whose syntax has been checked; nil unless that is finite.
  @inline(__always)
  init?(json text: UnsafeBufferPointer<UInt8>) {
    let isNegative: Bool = unsafe text.first == UInt8(ascii: "-")
    if let value: Double = unsafe ShortDecimal(text, from: isNegative ? 1 : 0)?.nearest {
      self = isNegative ? -value : value
    } else {
      guard let value = unsafe Double(String(decoding: text, as: UTF8.self)), value.isFinite
      else { return nil }
      self = value
    }
  }
}

extension Int {
  /// The value of up to 18 digits with an optional minus sign; nil for any other text.
  @inline(__always)
  init?(shortJSON text: UnsafeBufferPointer<UInt8>) {
    let isNegative: Bool = unsafe text.first == UInt8(ascii: "-")
    guard text.count <= 18, text.count > (isNegative ? 1 : 0) else { return nil }
    var value: Int = 0
    for index in (isNegative ? 1 : 0)..<text.count {
      let digit: UInt8 = unsafe text[index] &- UInt8(ascii: "0")
      guard digit < 10 else { return nil }
      value = value &* 10 &+ Int(digit)
    }
    self = isNegative ? 0 &- value : value
  }
}

extension [UInt8] {
  mutating func append(json value: Int) {
    append(digits: UInt64(value.magnitude), fractionCount: 0, isNegative: value < 0)
  }

  /// Appends a finite number by its shortest digits, and a whole number without a fraction.
  mutating func append(json value: Double) {
    let magnitude: Double = value.magnitude
    // No two decimals of 15 digits have the same `Double`. So if one of them converts back to the
    // value, it is the shortest, apart from the zeros at its end.
    if magnitude >= 0.001, magnitude < 1e15 {
      var (places, scale, limit): (Int, Double, Double) = (15, 1e15, 1)
      while magnitude >= limit { (places, scale, limit) = (places &- 1, scale / 10, limit * 10) }
      var digits = UInt64(Int(magnitude * scale + 0.5))
      if Double(Int(digits)) / scale == magnitude {
        func drop(zeros count: Int, _ divisor: UInt64) {
          guard places >= count, digits.isMultiple(of: divisor) else { return }
          (digits, places) = (digits / divisor, places &- count)
        }
        drop(zeros: 8, 100_000_000)
        drop(zeros: 4, 10_000)
        drop(zeros: 2, 100)
        drop(zeros: 1, 10)
        return append(digits: digits, fractionCount: places, isNegative: value < 0)
      }
    }
    var text: String = value.description
    text.withUTF8 { unsafe append(contentsOf: $0) }
    if self[count - 2] == UInt8(ascii: "."), last == UInt8(ascii: "0") { removeLast(2) }
  }

  @inline(__always)
  private mutating func append(digits: UInt64, fractionCount: Int, isNegative: Bool) {
    unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 24) { buffer in
      var (rest, start): (UInt64, Int) = (digits, buffer.count)
      func prepend(_ byte: UInt8) {
        start &-= 1
        unsafe buffer[start] = byte
      }
      func prependDigit() {
        prepend(UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10))
        rest /= 10
      }
      for _ in 0..<fractionCount { prependDigit() }
      if fractionCount > 0 { prepend(UInt8(ascii: ".")) }
      repeat { prependDigit() } while rest > 0
      if isNegative { prepend(UInt8(ascii: "-")) }
      unsafe append(contentsOf: UnsafeBufferPointer(rebasing: buffer[start...]))
    }
  }
}
