package import AloftHTTPCodec
import CZlib

/// Both directions of permessage-deflate, by zlib.
@safe
package final class DeflateStreams: MessageCompressor, @unchecked Sendable {
  // @unchecked: used on one event loop alone.
  /// How messages are written, and whether they refer to earlier ones.
  package struct Settings: Hashable, Sendable {
    package var level = 6
    package var windowBits = 15
    package var keepsSent = false
    package var keepsReceived = false
    /// A shorter message is sent as it is.
    package var bytesMin = 256

    package init() {}
  }

  private let settings: Settings
  private let output: UnsafeMutablePointer<z_stream>
  private let input: UnsafeMutablePointer<z_stream>
  /// Where zlib writes, piece by piece.
  private let piece: UnsafeMutableBufferPointer<UInt8>
  private static let pieceBytes = 16 << 10
  /// What each message ends with, and is sent without (RFC 7692, 7.2.1).
  private static let tail: [UInt8] = [0, 0, 0xFF, 0xFF]

  /// Nil without memory: it takes some 300 KB.
  package init?(_ settings: Settings) {
    self.settings = settings
    unsafe output = .allocate(capacity: 1)
    unsafe input = .allocate(capacity: 1)
    unsafe output.initialize(to: z_stream())
    unsafe input.initialize(to: z_stream())
    unsafe piece = .allocate(capacity: Self.pieceBytes)
    let (level, bits) = (Int32(settings.level), Int32(settings.windowBits))
    guard unsafe aloft__deflate_begin(output, level, bits) == Z_OK,
      unsafe aloft__inflate_begin(input) == Z_OK
    else { return nil }
  }

  deinit {
    // Each does nothing to a stream that hasn't begun.
    unsafe deflateEnd(output)
    unsafe inflateEnd(input)
    unsafe output.deallocate()
    unsafe input.deallocate()
    unsafe piece.deallocate()
  }

  package func compress(_ message: RawSpan, into out: inout [UInt8]) -> Bool {
    guard message.byteCount >= settings.bytesMin, message.byteCount <= 1 << 30 else { return false }
    let start = out.count
    if !settings.keepsSent { unsafe deflateReset(output) }
    unsafe message.withUnsafeBytes { bytes in
      let first = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
      unsafe output.pointee.next_in = UnsafeMutablePointer(mutating: first)
      unsafe output.pointee.avail_in = UInt32(bytes.count)
      repeat {
        unsafe offerPiece(to: output)
        _ = unsafe deflate(output, Z_SYNC_FLUSH)
        unsafe out.append(contentsOf: written(by: output))
      } while unsafe output.pointee.avail_out == 0
    }
    out.removeLast(Self.tail.count)
    guard !settings.keepsSent, out.count - start >= message.byteCount else { return true }
    out.removeSubrange(start...)
    return false
  }

  /// What follows then refers to nothing before it, which any peer can read.
  package func takeBack() { unsafe deflateReset(output) }

  package func expand(_ message: inout [UInt8], max: Int) throws(WebSocketFault) {
    if !settings.keepsReceived { unsafe inflateReset(input) }
    message += Self.tail
    var plain: [UInt8] = []
    let fault = unsafe message.withUnsafeMutableBufferPointer { bytes -> WebSocketFault? in
      unsafe input.pointee.next_in = bytes.baseAddress
      unsafe input.pointee.avail_in = UInt32(bytes.count)
      while true {
        unsafe offerPiece(to: input)
        let status = unsafe inflate(input, Z_SYNC_FLUSH)
        guard [Z_OK, Z_STREAM_END, Z_BUF_ERROR].contains(status) else {
          return WebSocketFault(1007, "a message can't be decompressed")
        }
        let more = unsafe written(by: input)
        guard more.count <= max - plain.count else {
          return WebSocketFault(1009, "a message has more than \(max) bytes")
        }
        unsafe plain.append(contentsOf: more)
        if status == Z_STREAM_END {
          // A peer may end the stream with any block, and begins another then (RFC 7692, 7.2.1).
          unsafe inflateReset(input)
          if unsafe input.pointee.avail_in == 0 { return nil }
        } else if unsafe status != Z_OK || input.pointee.avail_out > 0 {
          return nil
        }
      }
    }
    if let fault { throw fault }
    message = plain
  }

  private func offerPiece(to stream: UnsafeMutablePointer<z_stream>) {
    unsafe stream.pointee.next_out = piece.baseAddress
    unsafe stream.pointee.avail_out = UInt32(piece.count)
  }

  private func written(by stream: UnsafeMutablePointer<z_stream>) -> UnsafeBufferPointer<UInt8> {
    unsafe UnsafeBufferPointer(
      rebasing: UnsafeBufferPointer(piece)[..<(piece.count - Int(stream.pointee.avail_out))])
  }
}
