/// Checks a JSON text (RFC 8259) in one pass and says where its parts are. Copies nothing.
///
/// All of it is inlinable, because the tool server scans each message with it.
@safe @usableFromInline
package struct JSONScanner {
  /// More levels than any tool's arguments need, and few enough for readers that recurse.
  @inlinable package static var depthMax: Int { 64 }

  @usableFromInline let base: UnsafePointer<UInt8>
  @usableFromInline package var position = 0
  @usableFromInline package let end: Int
  @usableFromInline package var depthLimit: Int = depthMax

  /// The bytes must outlast the scanner. It holds no reference, so that it stays in registers.
  @inlinable @inline(__always)
  package init(_ bytes: UnsafeBufferPointer<UInt8>) {
    unsafe base = bytes.baseAddress ?? ("" as StaticString).utf8Start
    end = bytes.count
  }

  @inlinable @inline(__always)
  package mutating func finish() throws(JSONFault) {
    skipSpace()
    guard position == end else { throw fault("only space may follow") }
  }

  /// Enters an object. Returns the name of its first member, at whose value the position is then.
  @inlinable @inline(__always)
  package mutating func firstName() throws(JSONFault) -> Range<Int>? {
    position &+= 1
    skipSpace()
    return take("}") ? nil : try key()
  }

  /// The same behind a member's value; nil at the object's end.
  @inlinable @inline(__always)
  package mutating func nextName() throws(JSONFault) -> Range<Int>? {
    skipSpace()
    if take("}") { return nil }
    guard take(",") else { throw fault("a comma or } is expected") }
    skipSpace()
    return try key()
  }

  @inlinable @inline(never)
  package func fault(_ reason: String) -> JSONFault {
    JSONFault(reason: position < end ? reason : "the text ends too early", position: position)
  }

  @inlinable @inline(__always)
  package var next: UInt8? { position < end ? unsafe base[position] : nil }

  @inlinable @inline(__always)
  package mutating func skipSpace() {
    if position < end, unsafe base[position] <= 0x20 { position = endOfSpace() }
  }

  @inlinable @inline(never)
  func endOfSpace() -> Int {
    for index in position..<end {
      let byte: UInt8 = unsafe base[index]
      guard byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return index }
    }
    return end
  }

  @inlinable @inline(__always)
  package mutating func take(_ character: Unicode.Scalar) -> Bool {
    guard position < end, unsafe UInt32(base[position]) == character.value else { return false }
    position &+= 1
    return true
  }

  /// Any value, without recursion. The position is at its first byte, and then behind its last.
  /// - Parameter outer: the levels around it.
  @inlinable @inline(__always)
  package mutating func skipValue(within outer: Int = 0) throws(JSONFault) -> Range<Int> {
    let first = position
    if take("\"") { try string() } else { position = try endOfValue(within: outer) }
    return first..<position
  }

  @inlinable @inline(never)
  func endOfValue(within outer: Int) throws(JSONFault) -> Int {
    var scanner: JSONScanner = self
    try scanner.skipLevels(within: outer)
    return scanner.position
  }

  @inlinable @inline(__always)
  mutating func skipLevels(within outer: Int) throws(JSONFault) {
    // One bit a level: 1 for an object.
    var kinds: UInt64 = 0
    // For each level beyond 64, the bit that it has pushed out of `kinds`.
    var outerKinds: [UInt64] = []
    var depth = 0
    while true {
      if try open(&kinds, &outerKinds, &depth, outer) { continue }
      while depth > 0 {
        skipSpace()
        let isObject = kinds & 1 == 1
        if take(",") {
          skipSpace()
          if isObject { _ = try key() }
          break
        }
        guard take(isObject ? "}" : "]") else {
          throw fault(isObject ? "a comma or } is expected" : "a comma or ] is expected")
        }
        depth &-= 1
        kinds >>= 1
        if depth >= 64 { kinds |= outerKinds.removeLast() }
      }
      if depth == 0 { return }
    }
  }

  /// Takes a value that has no parts, or the beginning of one that has. Returns whether a part of
  /// it comes next.
  @inlinable @inline(__always)
  mutating func open(
    _ kinds: inout UInt64, _ outerKinds: inout [UInt64], _ depth: inout Int, _ outer: Int
  ) throws(JSONFault) -> Bool {
    guard let byte = next else { throw fault("a value is expected") }
    switch byte {
    case UInt8(ascii: "\""):
      position &+= 1
      try string()
    case UInt8(ascii: "{"), UInt8(ascii: "["):
      guard depth &+ outer < depthLimit else {
        throw fault("values may be nested \(depthLimit) deep at most")
      }
      position &+= 1
      skipSpace()
      let isObject = byte == UInt8(ascii: "{")
      if take(isObject ? "}" : "]") { return false }
      if depth >= 64 { outerKinds.append(kinds & 1 << 63) }
      depth &+= 1
      kinds = kinds << 1 | (isObject ? 1 : 0)
      if isObject { _ = try key() }
      return true
    case UInt8(ascii: "t"): try word("true")
    case UInt8(ascii: "f"): try word("false")
    case UInt8(ascii: "n"): try word("null")
    default: try number()
    }
    return false
  }

  /// A member's name, up to its value.
  @inlinable @inline(__always)
  mutating func key() throws(JSONFault) -> Range<Int> {
    guard take("\"") else { throw fault("a name in quotes is expected") }
    let start: Int = position
    try string()
    let name: Range<Int> = start..<position &- 1
    skipSpace()
    guard take(":") else { throw fault("a colon is expected") }
    skipSpace()
    return name
  }

  @inlinable @inline(__always)
  package mutating func word(_ word: StaticString) throws(JSONFault) {
    for index in 0..<word.utf8CodeUnitCount {
      guard unsafe next == word.utf8Start[index] else { throw fault("a value is expected") }
      position &+= 1
    }
  }

  @inlinable @inline(__always)
  mutating func digits() -> Bool {
    let first = position
    while let byte = next, byte &- UInt8(ascii: "0") < 10 { position &+= 1 }
    return position > first
  }

  @inlinable @inline(__always)
  mutating func number() throws(JSONFault) {
    _ = take("-")
    if !take("0"), !digits() { throw fault("a value is expected") }
    if take("."), !digits() { throw fault("a digit is expected") }
    if take("e") || take("E") {
      if !take("+") { _ = take("-") }
      if !digits() { throw fault("a digit is expected") }
    }
  }
}

extension JSONScanner {
  /// The rest of a string, with its last quote.
  @inlinable @inline(__always)
  mutating func string() throws(JSONFault) {
    position = endOfPlainText()
    if take("\"") { return }
    // A copy, because a function that isn't inlined needs its scanner in memory.
    var rest: JSONScanner = self
    try rest.unusualString()
    position = rest.position
  }

  /// Inlined for each kind of string, it would make its callers too large to be optimized.
  @inlinable @inline(never)
  func endOfPlainText() -> Int {
    let text = unsafe UnsafeRawBufferPointer(start: base, count: end)
    // The mask shows the compiler that the position is not negative, which saves a check.
    return unsafe text.bytes.endOfPlainText(from: position & .max, before: end)
  }

  /// The same from its first byte that isn't plain.
  @inlinable @inline(never)
  mutating func unusualString() throws(JSONFault) {
    while let byte = next {
      switch byte {
      case UInt8(ascii: "\""):
        position &+= 1
        return
      case UInt8(ascii: "\\"): try escape()
      case 0..<0x20: throw fault("a control character in a string must be escaped")
      default: try multibyte(byte)
      }
      position = endOfPlainText()
    }
    throw fault("a quote is expected")
  }

  @inlinable
  mutating func escape() throws(JSONFault) {
    position &+= 1
    guard let kind = next else { throw fault("an escape is expected") }
    position &+= 1
    switch kind {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"), UInt8(ascii: "b"),
      UInt8(ascii: "f"), UInt8(ascii: "n"), UInt8(ascii: "r"), UInt8(ascii: "t"):
      return
    case UInt8(ascii: "u"): break
    default:
      position -= 1
      throw fault("there is no such escape")
    }
    let unit = try hex()
    if 0xDC00...0xDFFF ~= unit { throw fault("half a surrogate pair is no character") }
    if 0xD800...0xDBFF ~= unit {
      guard take("\\"), take("u"), 0xDC00...0xDFFF ~= (try hex()) else {
        throw fault("half a surrogate pair is no character")
      }
    }
  }

  @inlinable
  mutating func hex() throws(JSONFault) -> UInt32 {
    var value: UInt32 = 0
    for _ in 0..<4 {
      guard let byte = next, let digit = hexDigit(byte) else {
        throw fault("four hexadecimal digits are expected")
      }
      value = value << 4 | UInt32(digit)
      position &+= 1
    }
    return value
  }

  /// A character of two to four bytes, as RFC 3629 has them: no overlong form, no surrogate.
  @inlinable
  mutating func multibyte(_ lead: UInt8) throws(JSONFault) {
    let more: Int
    switch lead {
    case 0xC2...0xDF: more = 1
    case 0xE0...0xEF: more = 2
    case 0xF0...0xF4: more = 3
    default: throw fault("the text is not UTF-8")
    }
    guard position + more < end else {
      position = end
      throw fault("the text is not UTF-8")
    }
    let least: UInt8 = lead == 0xE0 ? 0xA0 : lead == 0xF0 ? 0x90 : 0x80
    let most: UInt8 = lead == 0xED ? 0x9F : lead == 0xF4 ? 0x8F : 0xBF
    var isGood = unsafe least...most ~= base[position + 1]
    for index in 1..<(more + 1) where unsafe base[position + index] & 0xC0 != 0x80 {
      isGood = false
    }
    guard isGood else { throw fault("the text is not UTF-8") }
    position += more + 1
  }
}

/// The value of a hexadecimal digit.
@inlinable
package func hexDigit(_ byte: UInt8) -> UInt8? {
  switch byte {
  case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
  case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
  case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
  default: nil
  }
}

/// Why a text is not JSON, and at which byte that shows.
@usableFromInline
package struct JSONFault: Error, CustomStringConvertible {
  package let reason: String
  package let position: Int

  @usableFromInline
  package init(reason: String, position: Int) { (self.reason, self.position) = (reason, position) }

  @usableFromInline
  package var description: String { "byte \(position + 1): \(reason)" }
}
