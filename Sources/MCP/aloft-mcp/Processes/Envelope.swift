/// The outermost members of a response that can't be parsed, in whatever order they stand.
struct Envelope {
  private static let open = UInt8(ascii: "{")
  private static let close = UInt8(ascii: "}")
  private static let quote = UInt8(ascii: "\"")
  private static let backslash = UInt8(ascii: "\\")
  private static let firstNames: [[UInt8]] = [
    "jsonrpc", "id", "result", "error", "method", "params",
  ]
  .map { Array("\"\($0)\"".utf8) }
  /// Of what is kept of the members.
  private static let bytesMax: Int = 1_000

  /// The members without space, and with only the opening bracket of what is nested.
  private var outline: [UInt8] = []
  private var isClosed: Bool = false
  private var hasTextBefore: Bool = false

  /// Takes both ends of a line, or the whole line twice.
  init(head: [UInt8], tail: [UInt8]) {
    guard let start = Self.start(in: head) else { return }
    hasTextBefore = head[..<start].contains { $0 > 0x20 }
    readForward(head[start...])
    // The damage may hide the last members from a reader that comes from the front.
    let end: [UInt8] = tail.suffix(200).filter { $0 > 0x20 }
    guard let last = end.lastIndex(of: Self.close),
      let inner = end[..<last].lastIndex(where: { $0 == Self.close || $0 == Self.open }),
      end[inner] == Self.close, isClosed || last == end.count - 1
    else { return }
    outline += " ".utf8
    outline += end[inner...last]
  }

  /// The number of the request that it answers.
  var request: Int? {
    guard value(of: "result") ?? value(of: "error") != nil,
      !hasTextBefore || value(of: "jsonrpc") != nil,
      let id = value(of: "id")?.drop(while: { $0 == Self.quote })
    else { return nil }
    let digits: ArraySlice<UInt8> = id.prefix { 0x30...0x39 ~= $0 }
    // The line may end within the number.
    guard id.dropFirst(digits.count).first ?? 0 > 0x20 else { return nil }
    return Int(String(decoding: digits, as: UTF8.self))
  }

  /// Whether it begins as a response does, and has no end.
  var isTruncatedResponse: Bool {
    !isClosed && !hasTextBefore
      && ["result", "error"].contains { value(of: $0)?.first == Self.open }
  }

  /// The object with which a line ends, unless that is the value of a member.
  static func lastObject(in line: [UInt8]) -> [UInt8]? {
    guard let end = line.lastIndex(where: { $0 > 0x20 }), line[end] == close else { return nil }
    var depth: Int = 0
    var isInString: Bool = false
    for index in (0...end).reversed() {
      if line[index] == quote {
        let escapes: Int = line[..<index].reversed().prefix { $0 == backslash }.count
        if escapes.isMultiple(of: 2) { isInString.toggle() }
      }
      if isInString { continue }
      if line[index] == close { depth += 1 }
      if line[index] == open { depth -= 1 }
      guard depth == 0 else { continue }
      let before: [UInt8] = line[..<index].suffix(8).filter { $0 > 0x20 }
      return before.suffix(2).elementsEqual("\":".utf8) ? nil : Array(line[index...])
    }
    return nil
  }

  private static func start(in line: [UInt8]) -> Int? {
    line.indices.first { index in
      guard line[index] == open else { return false }
      let rest: ArraySlice<UInt8> = line[(index + 1)...].drop { $0 <= 0x20 }
      return index == 0 && rest.first == quote || firstNames.contains { rest.starts(with: $0) }
    }
  }

  private mutating func readForward(_ bytes: ArraySlice<UInt8>) {
    var depth: Int = 0
    var isInString: Bool = false
    var isEscaped: Bool = false
    for byte in bytes where byte > 0x20 {
      if depth == 1, outline.count < Self.bytesMax { outline.append(byte) }
      if byte == Self.quote, !isEscaped { isInString.toggle() }
      isEscaped = byte == Self.backslash && !isEscaped
      if isInString { continue }
      if byte == Self.open { depth += 1 }
      if byte == Self.close { depth -= 1 }
      isClosed = depth == 0
      if isClosed { return }
    }
  }

  /// The outline from a member's value on.
  private func value(of name: String) -> ArraySlice<UInt8>? {
    outline.firstRange(of: "\"\(name)\":".utf8).map { outline[$0.upperBound...] }
  }
}
