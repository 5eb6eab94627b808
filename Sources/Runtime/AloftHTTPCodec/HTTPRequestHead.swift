/// What a request begins with: a method, a target, and header fields.
///
/// To keep it is safe. As long as nobody does, the next request is read into the same memory,
/// unless it is far smaller.
public struct HTTPRequestHead: Sendable {
  /// GET, POST …
  public internal(set) var method = HTTPMethod.get
  /// The header fields. Their bytes are those of the whole head.
  public internal(set) var fields = HTTPFields()
  /// Whether the client speaks HTTP/1.0, and so knows no chunks.
  public internal(set) var isVersion10 = false

  var targetRange = 0..<0
  /// Within the target: of `scheme://host/path?query` the host, and the path in any form.
  var authorityRange = 0..<0
  var pathRange = 0..<0
  var hostRange = 0..<0
  package var framing = Framing.none
  package var hasExpectation = false
  package var keepsAlive = true
  package var asksForUpgrade = false

  /// How long the body is.
  package enum Framing: Hashable, Sendable {
    case none
    case length(Int)
    case chunked
  }

  package init() {}

  /// What the client asks for, as it was sent: `/path?query`, and rarely `http://host/path`, `*` or
  /// `host:port`.
  public var target: String { fields.text(targetRange) }

  /// The path alone, as it was sent: what is escaped by `%` still is. `*` for a server as a whole.
  public var path: String { hasNoPath ? "/" : fields.text(pathRange) }

  /// `http://host` is `http://host/` (RFC 9110, 4.2.3).
  var hasNoPath: Bool { pathRange.isEmpty && method != .connect }

  /// What follows the path's question mark, as it was sent; nil without one.
  public var query: String? {
    pathRange.upperBound < targetRange.upperBound
      ? fields.text(pathRange.upperBound + 1..<targetRange.upperBound) : nil
  }

  /// Host and port that the client believes to speak to; empty if it names none.
  public var host: String { fields.text(authorityRange.isEmpty ? hostRange : authorityRange) }
}

extension Array {
  /// Keeps the memory, unless a copy has it. `removeAll(keepingCapacity:)` alone would then
  /// allocate the whole former capacity, which the allocator rounds up a little each time.
  @inline(__always)
  fileprivate mutating func clear(for expected: Int) {
    // Nor does a large request's memory pass to a small one.
    if capacity > Swift.max(4 * expected, 2_048 / MemoryLayout<Element>.stride) { self = [] }
    reserveCapacity(expected)
    removeAll(keepingCapacity: true)
  }
}

/// What the fields that concern a request's framing have said, until all are read.
private struct Findings {
  var hosts = 0
  var length: Int?
  var codings = 0
  var isChunked = false
  var hasClose = false
  var hasKeepAlive = false
  var hasUpgrade = false
}

extension HTTPRequestHead {
  /// Reads a head that begins at `start`. What it was before is forgotten.
  /// - Returns: where the head ends, behind the empty line; nil while more is needed.
  mutating func read(
    _ bytes: RawSpan, from start: Int, _ limits: HTTPRequestParser.Limits
  ) throws(HTTPError) -> Int? {
    fields.marks.clear(for: 16)
    (authorityRange, hostRange) = (0..<0, 0..<0)
    (hasExpectation, framing) = (false, .none)
    guard var at = try readRequestLine(bytes, start, limits.methodBytes) else { return nil }
    fields.start = at - start
    var findings = Findings()
    while true {
      guard at + 1 < bytes.byteCount else { return nil }
      if bytes.byte(at) == .carriageReturn, bytes.byte(at + 1) == .lineFeed { break }
      guard let line = try HTTPFields.readLine(bytes, at: at) else { return nil }
      guard fields.count < limits.fields else { throw HTTPError.tooManyFields(limits.fields) }
      fields.note(line.name, line.value, base: start)
      try look(at: line.name, line.value, in: bytes, base: start, &findings)
      at = line.next
    }
    fields.bytes.clear(for: at - start)
    fields.bytes.append(bytes, start..<at)
    try conclude(findings)
    return at + 2
  }

  // MARK: The request line

  private mutating func readRequestLine(
    _ bytes: RawSpan, _ start: Int, _ methodMax: Int
  ) throws(HTTPError) -> Int? {
    let methodEnd = bytes.endOfToken(from: start)
    guard methodEnd - start <= methodMax else {
      throw HTTPError(.notImplemented, "no method has more than \(methodMax) letters")
    }
    guard methodEnd < bytes.byteCount else { return nil }
    guard methodEnd > start, bytes.byte(methodEnd) == .space else { throw Self.noRequestLine }
    let at: Int = bytes.endOfVisible(from: methodEnd + 1)
    guard at < bytes.byteCount else { return nil }
    guard bytes.byte(at) == .space else {
      throw bytes.byte(at) < 0x80 ? Self.noRequestLine : Self.beyondASCII
    }
    let targetEnd = at
    guard let end = try readVersion(bytes, at + 1) else { return nil }
    method = Self.method(bytes, start..<methodEnd)
    targetRange = methodEnd + 1 - start..<targetEnd - start
    try readTarget(bytes, methodEnd + 1..<targetEnd, base: start)
    return end
  }

  private static let noRequestLine = HTTPError(
    .badRequest, "a request begins with METHOD TARGET HTTP/1.1, a space between each")

  private static let beyondASCII: HTTPError = HTTPError(
    .badRequest, "bytes beyond ASCII in a target must be percent-encoded, as in caf%C3%A9")

  /// The most frequent ones without a look at a text.
  private static func method(_ bytes: RawSpan, _ range: Range<Int>) -> HTTPMethod {
    if range.count == 3, bytes.byte(range.lowerBound) == UInt8(ascii: "G"),
      bytes.byte(range.lowerBound + 1) == UInt8(ascii: "E"),
      bytes.byte(range.lowerBound + 2) == UInt8(ascii: "T")
    {
      return .get
    }
    if range.count == 4, bytes.byte(range.lowerBound) == UInt8(ascii: "P"),
      bytes.byte(range.lowerBound + 1) == UInt8(ascii: "O"),
      bytes.byte(range.lowerBound + 2) == UInt8(ascii: "S"),
      bytes.byte(range.lowerBound + 3) == UInt8(ascii: "T")
    {
      return .post
    }
    return unsafe bytes.extracting(range).withUnsafeBytes {
      HTTPMethod(unsafe String(decoding: $0, as: UTF8.self))
    }
  }

  /// `HTTP/1.1` and the line's end: ten bytes.
  private mutating func readVersion(_ bytes: RawSpan, _ start: Int) throws(HTTPError) -> Int? {
    let wanted: StaticString = "HTTP/"
    for index in 0..<5 {
      guard start + index < bytes.byteCount else { return nil }
      guard unsafe bytes.byte(start + index) == wanted.utf8Start[index] else {
        throw Self.noRequestLine
      }
    }
    guard start + 10 <= bytes.byteCount else { return nil }
    let (major, minor) = (bytes.byte(start + 5), bytes.byte(start + 7))
    guard major.isDigit, minor.isDigit, bytes.byte(start + 6) == UInt8(ascii: ".") else {
      throw Self.noRequestLine
    }
    guard bytes.byte(start + 8) != .lineFeed else { throw HTTPError.bareLineFeed }
    guard bytes.byte(start + 8) == .carriageReturn, bytes.byte(start + 9) == .lineFeed else {
      throw Self.noRequestLine
    }
    guard major == UInt8(ascii: "1") else {
      throw HTTPError(.versionNotSupported, "HTTP/1.1 and HTTP/1.0 are spoken here")
    }
    isVersion10 = minor == UInt8(ascii: "0")
    return start + 10
  }

  // MARK: The target (RFC 9112, 3.2)

  private mutating func readTarget(
    _ bytes: RawSpan, _ range: Range<Int>, base: Int
  ) throws(HTTPError) {
    func relative(_ start: Int, _ end: Int) -> Range<Int> { start - base..<end - base }
    guard !range.isEmpty else { throw Self.noRequestLine }
    var pathAt = range.lowerBound
    if method == .connect {
      authorityRange = relative(range.lowerBound, range.upperBound)
      pathRange = relative(range.upperBound, range.upperBound)
      guard Self.isHost(bytes, range) else {
        throw HTTPError(.badRequest, "CONNECT is followed by HOST:PORT")
      }
      return
    }
    if bytes.byte(pathAt) != UInt8(ascii: "/") {
      if range.count == 1, bytes.byte(pathAt) == UInt8(ascii: "*"), method == .options {
        pathRange = relative(range.lowerBound, range.upperBound)
        return
      }
      let authority = try Self.authority(bytes, range)
      authorityRange = relative(authority.lowerBound, authority.upperBound)
      pathAt = authority.upperBound
    }
    let pathEnd: Int = bytes.first(UInt8(ascii: "?"), from: pathAt, to: range.upperBound)
    if bytes.first(UInt8(ascii: "#"), from: pathAt, to: range.upperBound) < range.upperBound {
      throw HTTPError(.badRequest, "a target has no fragment (#), which is the client's own")
    }
    pathRange = relative(pathAt, pathEnd)
  }

  /// Of `http://host:port/path`, which servers must take although proxies alone are sent it.
  private static func authority(
    _ bytes: RawSpan, _ range: Range<Int>
  ) throws(HTTPError) -> Range<Int> {
    let start = range.lowerBound
    for scheme: StaticString in ["http://", "https://"] {
      let schemeEnd = start + scheme.utf8CodeUnitCount
      guard schemeEnd < range.upperBound, bytes.holds(scheme, at: start..<schemeEnd) else {
        continue
      }
      let end: Int = bytes.endOfHost(in: schemeEnd..<range.upperBound)
      let isWhole =
        end == range.upperBound || bytes.byte(end) == UInt8(ascii: "/")
        || bytes.byte(end) == UInt8(ascii: "?")
      guard end > schemeEnd, isWhole else { break }
      return schemeEnd..<end
    }
    throw HTTPError(.badRequest, "a target is /PATH, http://HOST/PATH, or * for OPTIONS")
  }

  private static func isHost(_ bytes: RawSpan, _ range: Range<Int>) -> Bool {
    bytes.endOfHost(in: range) == range.upperBound
  }

  // MARK: Fields that frame the request

  private mutating func look(
    at name: Range<Int>, _ value: Range<Int>, in bytes: RawSpan, base: Int,
    _ findings: inout Findings
  ) throws(HTTPError) {
    switch name.count {
    case 4 where bytes.holds("host", at: name):
      findings.hosts += 1
      guard findings.hosts == 1, Self.isHost(bytes, value) else {
        throw HTTPError(.badRequest, "host names one host, and a port if need be")
      }
      hostRange = value.lowerBound - base..<value.upperBound - base
    case 6 where bytes.holds("expect", at: name):
      guard bytes.holds("100-continue", at: value) else {
        throw HTTPError(.expectationFailed, "100-continue alone can be expected")
      }
      hasExpectation = true
    case 10 where bytes.holds("connection", at: name):
      bytes.forEachElement(of: value) { element in
        if bytes.holds("close", at: element) { findings.hasClose = true }
        if bytes.holds("keep-alive", at: element) { findings.hasKeepAlive = true }
        if bytes.holds("upgrade", at: element) { findings.hasUpgrade = true }
      }
    case 14 where bytes.holds("content-length", at: name):
      guard findings.length == nil else {
        throw HTTPError(.badRequest, "content-length is there more than once")
      }
      findings.length = try Self.length(bytes, value)
    case 17 where bytes.holds("transfer-encoding", at: name):
      let before = findings.codings
      bytes.forEachElement(of: value) { element in
        findings.codings += 1
        findings.isChunked = bytes.holds("chunked", at: element)
      }
      guard findings.codings > before else {
        throw HTTPError(.badRequest, "transfer-encoding names no coding: chunked is possible")
      }
    default: break
    }
  }

  private static func length(_ bytes: RawSpan, _ range: Range<Int>) throws(HTTPError) -> Int {
    guard !range.isEmpty, range.allSatisfy({ bytes.byte($0).isDigit }) else {
      throw HTTPError(.badRequest, "content-length is not one decimal number")
    }
    var value = 0
    for at in range {
      let (tens, isTooLarge) = value.multipliedReportingOverflow(by: 10)
      let (sum, isTooMuch) = tens.addingReportingOverflow(Int(bytes.byte(at) - 0x30))
      // More than anybody has; the limit is looked at by the parser.
      value = isTooLarge || isTooMuch ? .max / 16 : sum
    }
    return value
  }

  /// RFC 9112, 6.3: a message whose length can be read in two ways is refused, for whoever is in
  /// front of this server may have read it in the other one (11.2).
  private mutating func conclude(_ findings: Findings) throws(HTTPError) {
    guard findings.hosts == 1 || isVersion10 else {
      throw HTTPError(.badRequest, "HTTP/1.1 needs a host field")
    }
    if isVersion10 {
      // Nothing is to be expected of a client that doesn't know the answer (RFC 9110, 10.1.1).
      hasExpectation = false
    }
    keepsAlive = !findings.hasClose && (!isVersion10 || findings.hasKeepAlive)
    asksForUpgrade = findings.hasUpgrade && !isVersion10
    guard findings.codings > 0 else {
      if let length = findings.length, length > 0 { framing = .length(length) }
      return
    }
    guard !isVersion10 else {
      throw HTTPError(.badRequest, "HTTP/1.0 has no transfer-encoding")
    }
    guard findings.length == nil else {
      throw HTTPError(.badRequest, "transfer-encoding and content-length exclude each other")
    }
    guard findings.isChunked else {
      throw HTTPError(.badRequest, "the last transfer-encoding of a request must be chunked")
    }
    guard findings.codings == 1 else {
      throw HTTPError(.notImplemented, "chunked is the only transfer-encoding that is taken")
    }
    framing = .chunked
  }
}
