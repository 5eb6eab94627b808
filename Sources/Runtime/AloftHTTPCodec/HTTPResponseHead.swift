/// What an answer begins with, written.
package struct HTTPResponseHead {
  /// How the client learns where the body ends.
  package enum Framing: Hashable, Sendable {
    /// It has none, and no length either.
    case none
    case length(Int)
    case chunked
    /// The connection ends with it: for a client that knows no chunks.
    case untilClose
  }

  package var status: HTTPStatus
  package var framing: Framing
  /// Whether this is the last answer of the connection.
  package var closes: Bool
  /// Whether the client has asked for the connection to stay, in HTTP/1.0.
  package var isVersion10: Bool
  /// Whether the codec's own fields are written as `Content-Length`. Names match in any case, but
  /// scripts compare texts.
  package var hasCapitals = false

  package init(_ status: HTTPStatus, _ framing: Framing, closes: Bool, isVersion10: Bool) {
    self.status = status
    self.framing = framing
    self.closes = closes
    self.isVersion10 = isVersion10
  }

  /// Appends the head to `out`. Fields that frame an answer are the codec's: those of the program
  /// that say otherwise are left out.
  /// - Parameter date: the whole line of the field `date`.
  package func write(_ fields: HTTPFields, date: [UInt8], into out: inout [UInt8]) {
    if status == .ok {
      out.append("HTTP/1.1 200 OK\r\n")
    } else {
      out.append("HTTP/1.1 ")
      out.append(decimal: status.code)
      out.append(.space)
      out.append(contentsOf: status.phrase.utf8)
      out.append("\r\n")
    }
    fields.write(into: &out, date)
    switch framing {
    case .none, .untilClose: break
    case .length(let length):
      out.append(hasCapitals ? "Content-Length: " : "content-length: ")
      out.append(decimal: length)
      out.append("\r\n")
    case .chunked:
      out.append(hasCapitals ? "Transfer-Encoding: " : "transfer-encoding: ")
      out.append("chunked\r\n")
    }
    // What another protocol is offered by goes with the connection option of that name.
    let isOffer = status == .upgradeRequired
    if closes || isOffer || isVersion10 {
      out.append(hasCapitals ? "Connection: " : "connection: ")
      if closes {
        out.append(isOffer ? "close, upgrade\r\n" : "close\r\n")
      } else {
        out.append(isOffer ? "upgrade\r\n" : "keep-alive\r\n")
      }
    }
    out.append("\r\n")
  }

  /// Appends a chunk around `bytes`. An empty one would end the body, so it's left out.
  package static func writeChunk(_ bytes: RawSpan, into out: inout [UInt8]) {
    guard bytes.byteCount > 0 else { return }
    writeChunkHead(count: bytes.byteCount, into: &out)
    out.append(bytes, 0..<bytes.byteCount)
    out.append("\r\n")
  }

  /// Appends what precedes a chunk of `count` bytes. A line end must follow those bytes.
  package static func writeChunkHead(count: Int, into out: inout [UInt8]) {
    out.append(contentsOf: String(count, radix: 16).utf8)
    out.append("\r\n")
  }

  /// Ends a chunked body.
  package static func writeLastChunk(into out: inout [UInt8]) { out.append("0\r\n\r\n") }

  /// What a client waits for before it sends its body.
  package static func writeContinue(into out: inout [UInt8]) {
    out.append("HTTP/1.1 100 Continue\r\n\r\n")
  }

  /// The answer to a WebSocket's request: what follows are frames.
  package static func writeUpgrade(
    key: String, _ fields: HTTPFields, date: [UInt8], into out: inout [UInt8]
  ) {
    out.append("HTTP/1.1 101 Switching Protocols\r\n")
    fields.write(into: &out, date)
    out.append("upgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-accept: ")
    out.append(contentsOf: WebSocketKey.answer(to: key).utf8)
    out.append("\r\n\r\n")
  }
}

extension HTTPFields {
  /// Whether the program closes the connection by a field of its own.
  package var asksToClose: Bool { hasFraming && contains("connection", token: "close") }

  /// - Parameter date: left out if the program has one of its own, as for an answer that it keeps.
  fileprivate func write(into out: inout [UInt8], _ date: [UInt8]) {
    if !hasDate { out.append(contentsOf: date) }
    let span = unsafe bytes.span.bytes
    guard hasFraming else { return out.append(span, start..<span.byteCount) }
    for mark in marks where !Self.frames(span, Range(mark.name)) {
      out.append(contentsOf: bytes[Range(mark.name)])
      out.append(": ")
      out.append(contentsOf: bytes[Range(mark.value)])
      out.append("\r\n")
    }
  }

  /// Whether any field is about the connection or the length of a body.
  private var hasFraming: Bool {
    let span = unsafe bytes.span.bytes
    return marks.contains { Self.frames(span, Range($0.name)) }
  }

  private var hasDate: Bool {
    let span = unsafe bytes.span.bytes
    return marks.contains { $0.name.count == 4 && span.holds("date", at: Range($0.name)) }
  }

  private static func frames(_ bytes: RawSpan, _ name: Range<Int>) -> Bool {
    switch name.count {
    case 10: bytes.holds("connection", at: name)
    case 14: bytes.holds("content-length", at: name)
    case 17: bytes.holds("transfer-encoding", at: name)
    default: false
    }
  }
}
