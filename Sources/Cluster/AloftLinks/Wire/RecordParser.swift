import AloftQueue

/// Splits the bytes of a connection into records. A record that arrived completely is reported
/// without a copy; one that spans pieces is assembled in memory of its own size, which is allocated
/// when its length is known and within the limit.
///
/// Pure: bytes in, records out. One for each connection, on one thread.
@safe
package struct RecordParser: ~Copyable {
  @safe
  package enum Step {
    /// A record. Its body, of `header.length` bytes, is valid until the next call.
    case record(RecordHeader, UnsafeRawBufferPointer)
    /// All bytes have been read.
    case needsMore
    case fault(WireFault)
  }

  /// Maximum number of bytes of a record behind its header.
  let lengthMax: UInt32
  /// The header of a record that spans pieces, as far as it has arrived.
  private var header: (UInt64, UInt64) = (0, 0)
  private var headerBytes = 0
  private var body: MessageBlock?
  private var filled = 0
  /// The body has been reported, and is released by the next call.
  private var isTold = false

  package init(lengthMax: UInt32) { self.lengthMax = lengthMax }

  deinit { if let body { MessageBlock.release(body) } }

  /// Returns the next record of `bytes`, and removes it from them.
  @inline(__always)
  package mutating func next(_ bytes: inout UnsafeRawBufferPointer) -> Step {
    guard headerBytes == 0, bytes.count >= RecordHeader.bytes else {
      return unsafe nextSlowly(&bytes)
    }
    let start = unsafe bytes.baseAddress.unsafelyUnwrapped
    guard let header = unsafe RecordHeader(start) else { return .fault(.unknownType) }
    guard isPossible(header) else { return .fault(.length) }
    let end = RecordHeader.bytes &+ Int(header.length)
    guard bytes.count >= end else { return unsafe nextSlowly(&bytes) }
    let body = unsafe UnsafeRawBufferPointer(
      start: start + RecordHeader.bytes, count: Int(header.length))
    unsafe bytes = UnsafeRawBufferPointer(start: start + end, count: bytes.count &- end)
    return unsafe .record(header, body)
  }

  /// Whether a record of this type may have this length.
  @inline(__always)
  private func isPossible(_ header: RecordHeader) -> Bool {
    if header.type == .message { return header.length <= lengthMax }
    return header.type.isOfStream
      ? header.length <= lengthMax && header.length >= header.type.extensionBytes
      : header.length == 0
  }

  @inline(never)
  private mutating func nextSlowly(_ bytes: inout UnsafeRawBufferPointer) -> Step {
    if isTold {
      forgetTold()
      // What follows a record that arrived in pieces may be complete, and is reported without a
      // copy.
      return unsafe next(&bytes)
    }
    if headerBytes == 0, unsafe bytes.isEmpty { return .needsMore }
    guard unsafe takeHeader(&bytes) else { return .needsMore }
    let known = unsafe withUnsafeBytes(of: &header) { unsafe RecordHeader($0.baseAddress!) }
    guard let known else { return .fault(.unknownType) }
    guard isPossible(known) else { return .fault(.length) }
    let length = Int(known.length)
    let body = self.body ?? MessageBlock.allocate(count: length)
    self.body = body
    let part = min(bytes.count, length - filled)
    if part > 0 {
      unsafe (body.header.pointee.bytes + filled).copyMemory(
        from: bytes.baseAddress!, byteCount: part)
      unsafe bytes = UnsafeRawBufferPointer(rebasing: bytes.dropFirst(part))
      filled += part
    }
    guard filled == length else { return .needsMore }
    isTold = true
    return unsafe .record(
      known, UnsafeRawBufferPointer(start: body.header.pointee.bytes, count: length))
  }

  private mutating func forgetTold() {
    guard isTold else { return }
    if let body { MessageBlock.release(body) }
    body = nil
    filled = 0
    headerBytes = 0
    isTold = false
  }

  /// Whether the header is complete.
  private mutating func takeHeader(_ bytes: inout UnsafeRawBufferPointer) -> Bool {
    let part = min(bytes.count, RecordHeader.bytes - headerBytes)
    if part > 0 {
      unsafe withUnsafeMutableBytes(of: &header) { [headerBytes] in
        unsafe ($0.baseAddress! + headerBytes).copyMemory(
          from: bytes.baseAddress!, byteCount: part)
      }
      unsafe bytes = UnsafeRawBufferPointer(rebasing: bytes.dropFirst(part))
      headerBytes += part
    }
    return headerBytes == RecordHeader.bytes
  }
}
