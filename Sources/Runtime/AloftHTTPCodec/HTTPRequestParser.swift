/// Requests of one connection, one behind the other: bytes in, events out.
///
/// It keeps nothing of what it is given but a head, or trailers, that came in parts. After an error
/// nobody knows where the next request begins, so the connection has to end.
package struct HTTPRequestParser: Sendable {
  /// What is refused.
  package struct Limits: Sendable {
    /// The request line and all fields: 431, or 414 if the line alone is longer.
    package var headBytes = 16 << 10
    /// The method: 501. The default is longer than any that is registered.
    package var methodBytes = 24
    /// Header fields: 431.
    package var fields = 100
    /// The body: 413.
    package var bodyBytes = 16 << 20

    package init() {}
  }

  package enum Event: Hashable, Sendable {
    /// All bytes are read.
    case needsMore
    /// `head` is a new one.
    case head
    /// A part of the body: where it lies in the bytes that were given.
    case body(Range<Int>)
    /// The request is over. What follows is the next one.
    case end
  }

  private enum State: Sendable {
    case head
    case length(left: Int)
    case chunked(ChunkedBody, bytesMax: Int)
    case trailers
  }

  package var limits: Limits
  /// Behind the body of a chunked request.
  package private(set) var trailers = HTTPFields()
  private var state = State.head
  /// The beginning of a head, or of trailers.
  private var partial: [UInt8] = []
  /// Where the last line of `partial` begins, and up to where it has no end.
  private var (lineAt, seen) = (0, 0)

  package init(_ limits: Limits = Limits()) { self.limits = limits }

  /// Whether a request has begun, and isn't over.
  package var isWithinRequest: Bool {
    if case .head = state { !partial.isEmpty } else { true }
  }

  /// Bytes of the body that are still to come; nil if nobody knows.
  package var bodyLeft: Int? {
    switch state {
    case .head: 0
    case .length(let left): left
    case .chunked, .trailers: nil
    }
  }

  /// Sets the limit of the body whose head has just been read. Later requests have `limits` again.
  package mutating func limitBody(to bytesMax: Int) throws(HTTPError) {
    switch state {
    case .length(let left) where left > bytesMax: throw HTTPError.bodyTooLarge(bytesMax)
    case .chunked(let body, _): state = .chunked(body, bytesMax: bytesMax)
    default: break
    }
  }

  /// Reads on from `at`, which is moved to behind what was read.
  package mutating func next(
    _ bytes: RawSpan, _ at: inout Int, into head: inout HTTPRequestHead
  ) throws(HTTPError) -> Event {
    switch state {
    case .head: return try nextHead(bytes, &at, &head)
    case .length(let left):
      if left == 0 {
        state = .head
        return .end
      }
      let count = min(left, bytes.byteCount - at)
      guard count > 0 else { return .needsMore }
      state = .length(left: left - count)
      at += count
      return .body(at - count..<at)
    case .chunked(var body, let bytesMax):
      let event = try body.next(bytes, &at, max: bytesMax)
      state = .chunked(body, bytesMax: bytesMax)
      switch event {
      case .needsMore: return .needsMore
      case .content(let range): return .body(range)
      case .trailers: state = .trailers
      }
      return try nextTrailers(bytes, &at)
    case .trailers: return try nextTrailers(bytes, &at)
    }
  }

  // MARK: Heads

  private mutating func nextHead(
    _ bytes: RawSpan, _ at: inout Int, _ head: inout HTTPRequestHead
  ) throws(HTTPError) -> Event {
    if partial.isEmpty {
      // Some clients end a request by one line end too many (RFC 9112, 2.2).
      while bytes.byteCount - at >= 2, bytes.byte(at) == .carriageReturn,
        bytes.byte(at + 1) == .lineFeed
      { at += 2 }
      guard at < bytes.byteCount else { return .needsMore }
      // Whole, as nearly all are: read where it lies.
      if bytes.byteCount - at > 1 || bytes.byte(at) != .carriageReturn,
        let end = try head.read(bytes, from: at, limits)
      {
        guard end - at <= limits.headBytes else { throw headTooLong(bytes, at) }
        at = end
        return try begin(head)
      }
    }
    guard try gather(bytes, &at, isHead: true) else { return .needsMore }
    let whole = partial
    partial = []
    guard try head.read(unsafe whole.span.bytes, from: 0, limits) != nil else {
      throw HTTPError(.badRequest, "a header ends before its request line does")
    }
    return try begin(head)
  }

  private mutating func begin(_ head: HTTPRequestHead) throws(HTTPError) -> Event {
    if !trailers.isEmpty { trailers = HTTPFields() }
    switch head.framing {
    case .none: state = .length(left: 0)
    case .length(let length):
      guard length <= limits.bodyBytes else { throw HTTPError.bodyTooLarge(limits.bodyBytes) }
      state = .length(left: length)
    case .chunked: state = .chunked(ChunkedBody(), bytesMax: limits.bodyBytes)
    }
    return .head
  }

  private func headTooLong(_ bytes: RawSpan, _ start: Int, isHead: Bool = true) -> HTTPError {
    let end = bytes.lineFeed(from: start) ?? bytes.byteCount
    return isHead && end - start >= limits.headBytes
      ? HTTPError(.targetTooLong, "the request line has more than \(limits.headBytes) bytes")
      : HTTPError(.headerTooLarge, "the header has more than \(limits.headBytes) bytes")
  }

  private mutating func nextTrailers(_ bytes: RawSpan, _ at: inout Int) throws(HTTPError) -> Event {
    guard try gather(bytes, &at, isHead: false) else { return .needsMore }
    let whole = partial
    partial = []
    state = .head
    trailers = try HTTPFields(trailers: unsafe whole.span.bytes, max: limits.fields)
    return .end
  }

  /// Adds to `partial` up to an empty line. True if that is there.
  private mutating func gather(
    _ bytes: RawSpan, _ at: inout Int, isHead: Bool
  ) throws(HTTPError) -> Bool {
    if partial.isEmpty { (lineAt, seen) = (0, 0) }
    repeat {
      let count = min(bytes.byteCount - at, limits.headBytes + 1 - partial.count)
      partial.append(bytes, at..<at + count)
      at += count
      while let end = unsafe partial.span.bytes.lineFeed(from: seen) {
        guard end > lineAt, partial[end - 1] == .carriageReturn else {
          throw HTTPError.bareLineFeed
        }
        if end > lineAt + 1 {
          (lineAt, seen) = (end + 1, end + 1)
        } else if isHead, lineAt == 0 {
          dropEmptyLines()
        } else {
          guard end < limits.headBytes else { break }
          // What follows is no part of it.
          at -= partial.count - end - 1
          partial.removeSubrange((end + 1)...)
          return true
        }
      }
      seen = partial.count
      guard partial.count <= limits.headBytes else {
        throw headTooLong(unsafe partial.span.bytes, 0, isHead: isHead)
      }
    } while at < bytes.byteCount
    return false
  }

  /// Those before a request line, the first of which came in parts.
  private mutating func dropEmptyLines() {
    var end = 2
    while end + 1 < partial.count, partial[end] == .carriageReturn, partial[end + 1] == .lineFeed {
      end += 2
    }
    partial.removeFirst(end)
    seen = 0
  }
}
