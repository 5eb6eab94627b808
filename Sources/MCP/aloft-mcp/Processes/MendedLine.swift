import AloftMCP

/// Lines that are nearly JSON. Python writes numbers that JSON doesn't have, and some programs
/// print something without a line end before an answer. A client would wait for it in vain.
package enum MendedLine {
  /// Reads a message, with null in place of numbers that are infinite or none. What stands before
  /// it on the line is left out.
  static func read(_ line: [UInt8]) throws(JSONFault) -> JSONText {
    do { return try check(line) } catch {
      if let mended = try? check(finite(line)) { return mended }
      guard let last = Envelope.lastObject(in: line),
        let message = (try? check(last)) ?? (try? check(finite(last))),
        message["jsonrpc"] != nil
      else { throw error }
      return message
    }
  }

  /// The number of the request that a line which can't be read seems to answer. Its id stands
  /// before the result, or after it; one within the result is somebody's data.
  package static func request(head: [UInt8], tail: [UInt8]) -> Int? {
    Envelope(head: head, tail: tail).request
  }

  /// Results are passed on unread, so they may be deeper than arguments.
  private static func check(_ line: [UInt8]) throws(JSONFault) -> JSONText {
    try JSONScanner.checkMessage(line, depthMax: 10_000)
  }

  private static func finite(_ line: [UInt8]) -> [UInt8] {
    let words = ["NaN", "Infinity", "-Infinity"].map { Array($0.utf8) }
    var (out, isText, at) = ([UInt8](), false, 0)
    out.reserveCapacity(line.count)
    while at < line.count {
      let byte = line[at]
      if isText, byte == UInt8(ascii: "\\"), at + 1 < line.count {
        out += line[at...(at + 1)]
        at += 2
        continue
      }
      if !isText, byte == words[0][0] || byte == words[1][0] || byte == words[2][0],
        let word = words.first(where: line[at...].starts(with:))
      {
        out += "null".utf8
        at += word.count
        continue
      }
      if byte == UInt8(ascii: "\"") { isText.toggle() }
      out.append(byte)
      at += 1
    }
    return out
  }
}
