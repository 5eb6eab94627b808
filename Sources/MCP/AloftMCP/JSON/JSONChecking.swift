extension JSONScanner {
  /// The one value that the whole text is.
  package static func check(_ bytes: [UInt8]) throws(JSONFault) -> JSONText {
    try check(bytes, from: 0, depthMax)
  }

  /// The same for a message of another program. Some begin what they send with a byte order mark
  /// (RFC 8259, 8.1), as .NET does, and some write half a character.
  package static func checkMessage(_ bytes: [UInt8]) throws(JSONFault) -> JSONText {
    try checkMessage(bytes, depthMax: depthMax)
  }

  /// The same with another limit, for a message that nobody reads by recursion.
  package static func checkMessage(_ bytes: [UInt8], depthMax: Int) throws(JSONFault) -> JSONText {
    let start = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0
    do { return try check(bytes, from: start, depthMax) } catch {
      guard let mended = replacingHalfPairs(in: bytes) else { throw error }
      return try check(mended, from: start, depthMax)
    }
  }

  private static func check(
    _ bytes: [UInt8], from start: Int, _ depthLimit: Int
  ) throws(JSONFault) -> JSONText {
    let value: Range<Int> = try unsafe bytes.withUnsafeBufferPointer { text throws(JSONFault) in
      var scanner = unsafe JSONScanner(text)
      scanner.depthLimit = depthLimit
      scanner.position = start
      scanner.skipSpace()
      let value: Range<Int> = try scanner.skipValue()
      try scanner.finish()
      return value
    }
    return JSONText(bytes: bytes, range: value)
  }
}
