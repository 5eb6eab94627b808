import AloftHTTPCodec

/// The last bytes of an event stream, which say whether a comment would fall into an event.
package struct EventStreamTail {
  /// The newest byte is the lowest. A stream begins between events.
  private var last: UInt32 = 0x0A0A

  /// Nil for a response that is no event stream, or whose bytes aren't the events' own.
  package init?(_ fields: HTTPFields) {
    guard fields["content-type"]?.lowercased().hasPrefix("text/event-stream") == true,
      fields["content-encoding"] == nil
    else { return nil }
  }

  package mutating func wrote(_ bytes: RawSpan) {
    for at in max(0, bytes.byteCount - 3)..<bytes.byteCount {
      let byte: UInt8 = unsafe bytes.unsafeLoad(fromByteOffset: at, as: UInt8.self)
      last = last << 8 | UInt32(byte)
    }
  }

  /// Whether the last line was empty. Lines end with LF, CR or CR LF.
  package var isBetweenEvents: Bool {
    let before: UInt32 = last & 0xFFFF == 0x0D0A ? last >> 16 : last >> 8
    return Self.isLineEnd(last) && Self.isLineEnd(before)
  }

  private static func isLineEnd(_ bytes: UInt32) -> Bool {
    bytes & 0xFF == 0x0A || bytes & 0xFF == 0x0D
  }
}
