/// A chunked body (RFC 9112, 7.1), up to its trailers: bytes in, ranges of content out.
struct ChunkedBody: Sendable {
  private enum Place {
    case size
    case extensions(ChunkExtensions)
    case lineFeedOfSize
    case content
    case returnOfContent
    case lineFeedOfContent
  }

  private var place = Place.size
  private var left = 0
  private var digits = 0
  /// Content that has been announced so far.
  private var total = 0
  /// Bytes that mean nothing: extensions are allowed, and nobody sends them but to do harm.
  private var waste = 0
  private static let wasteMax = 4 << 10
  private static let digitsMax = 16

  enum Event {
    case needsMore
    case content(Range<Int>)
    /// The last chunk was read, and trailers follow.
    case trailers
  }

  mutating func next(_ bytes: RawSpan, _ at: inout Int, max: Int) throws(HTTPError) -> Event {
    while at < bytes.byteCount {
      if case .content = place {
        let count = min(left, bytes.byteCount - at)
        left -= count
        if left == 0 { place = .returnOfContent }
        at += count
        return .content(at - count..<at)
      }
      let byte = bytes.byte(at)
      at += 1
      if try step(byte, max) { return .trailers }
    }
    return .needsMore
  }

  /// True behind the line of the last chunk.
  private mutating func step(_ byte: UInt8, _ max: Int) throws(HTTPError) -> Bool {
    switch place {
    case .size:
      guard let digit = byte.hexValue else {
        guard digits > 0 else { throw Self.malformed }
        try readExtensions(byte, at: .whole)
        return false
      }
      digits += 1
      guard digits <= Self.digitsMax else { throw Self.malformed }
      guard left <= max >> 4, left << 4 + digit <= max - total else {
        throw HTTPError.bodyTooLarge(max)
      }
      left = left << 4 + digit
    case .extensions(let within): try readExtensions(byte, at: within)
    case .lineFeedOfSize:
      guard byte == .lineFeed else { throw Self.malformed }
      guard left > 0 else { return true }
      (total, digits, place) = (total + left, 0, .content)
    case .returnOfContent:
      guard byte == .carriageReturn else { throw Self.malformed }
      place = .lineFeedOfContent
    case .lineFeedOfContent:
      guard byte == .lineFeed else { throw Self.malformed }
      place = .size
    case .content: break
    }
    return false
  }

  private mutating func readExtensions(
    _ byte: UInt8, at within: ChunkExtensions
  ) throws(HTTPError) {
    if byte == .carriageReturn, within.mayEnd {
      place = .lineFeedOfSize
      return
    }
    guard let next = within.reading(byte) else { throw Self.malformed }
    place = .extensions(next)
    waste += 1
    guard waste <= Self.wasteMax else {
      throw HTTPError(.badRequest, "more than \(Self.wasteMax) bytes of chunk extensions")
    }
  }

  private static let malformed = HTTPError(
    .badRequest, "a chunk is its size in hexadecimal digits, CR LF, its bytes, CR LF")
}

extension HTTPError {
  static func bodyTooLarge(_ max: Int) -> HTTPError {
    HTTPError(.contentTooLarge, "the body has more than \(max) bytes")
  }
}
