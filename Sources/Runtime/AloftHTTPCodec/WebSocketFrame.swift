/// Frames of a WebSocket, written (RFC 6455, 5.2).
package enum WebSocketFrame {
  package enum Kind: UInt8, Sendable {
    case continuation = 0
    case text = 1
    case binary = 2
    case close = 8
    case ping = 9
    case pong = 10

    var isControl: Bool { rawValue >= 8 }
  }

  /// Most bytes that a control frame can have.
  package static let controlMax = 125

  /// Whether a close frame may have that code (RFC 6455, 7.4): 1004 to 1006 and 1015 are never
  /// sent, and the others below 3000 mean nothing yet.
  package static func canSend(_ code: UInt16) -> Bool {
    switch code {
    case 1000...1003, 1007...1014, 3000...4999: true
    default: false
    }
  }

  /// Appends a whole frame.
  /// - Parameters:
  ///   - isCompressed: whether a message begins whose payload was compressed (RFC 7692, 6).
  ///   - mask: what a client chooses anew for each frame; a server has none.
  package static func write(
    _ kind: Kind, _ payload: RawSpan, isFinal: Bool = true, isCompressed: Bool = false,
    mask: UInt32? = nil, into out: inout [UInt8]
  ) {
    writeHead(
      kind, count: payload.byteCount, isFinal: isFinal, isCompressed: isCompressed, mask: mask,
      into: &out)
    let start = out.count
    out.append(payload, 0..<payload.byteCount)
    if let mask { out.mask(from: start, by: mask) }
  }

  /// Appends what precedes a payload of `count` bytes.
  @inline(__always)
  package static func writeHead(
    _ kind: Kind, count: Int, isFinal: Bool = true, isCompressed: Bool = false, mask: UInt32? = nil,
    into out: inout [UInt8]
  ) {
    let masked: UInt8 = mask == nil ? 0 : 0x80
    out.append((isFinal ? 0x80 : 0) | (isCompressed ? 0x40 : 0) | kind.rawValue)
    if count <= 125 {
      out.append(masked | UInt8(count))
    } else {
      let lengthBytes = count <= 0xFFFF ? 2 : 8
      out.append(masked | (lengthBytes == 2 ? 126 : 127))
      for byte in (0..<lengthBytes).reversed() {
        out.append(UInt8(truncatingIfNeeded: count >> (8 * byte)))
      }
    }
    if let mask {
      for byte in 0..<4 { out.append(UInt8(truncatingIfNeeded: mask >> (8 * UInt32(byte)))) }
    }
  }

  /// The payload of a close frame. A reason that is too long is cut between two characters.
  package static func closing(_ code: UInt16, _ reason: String) -> [UInt8] {
    var bytes = [UInt8(code >> 8), UInt8(code & 0xFF)]
    for character in reason {
      guard bytes.count + character.utf8.count <= controlMax else { break }
      bytes.append(contentsOf: character.utf8)
    }
    return bytes
  }
}

extension [UInt8] {
  /// Changes what begins at `start` by a mask whose first byte is its lowest.
  mutating func mask(from start: Int, by mask: UInt32) {
    let wide = UInt64(mask) << 32 | UInt64(mask)
    unsafe withUnsafeMutableBytes { buffer in
      var at = start
      while buffer.count - at >= 64, let first = buffer.baseAddress {
        let words = unsafe (first + at).loadUnaligned(as: SIMD8<UInt64>.self)
        unsafe (first + at).storeBytes(of: words ^ wide.littleEndian, as: SIMD8<UInt64>.self)
        at &+= 64
      }
      while buffer.count - at >= 8 {
        let word = unsafe buffer.loadUnaligned(fromByteOffset: at, as: UInt64.self)
        unsafe buffer.storeBytes(of: word ^ wide.littleEndian, toByteOffset: at, as: UInt64.self)
        at += 8
      }
      var rest = wide
      while at < buffer.count {
        unsafe buffer[at] ^= UInt8(truncatingIfNeeded: rest)
        rest >>= 8
        at += 1
      }
    }
  }
}
