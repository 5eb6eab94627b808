/// What a peer did wrong, as the code of a close frame (RFC 6455, 7.4.1).
package struct WebSocketFault: Error, Hashable, Sendable {
  package let code: UInt16
  package let reason: String

  package init(_ code: UInt16, _ reason: String) {
    self.code = code
    self.reason = reason
  }

  static func violation(_ reason: String) -> WebSocketFault { WebSocketFault(1002, reason) }
}

/// Messages of one WebSocket: bytes in, events out. Fragments are put together; a message above the
/// limit is refused by its announced length, before memory is taken for it, and a compressed one as
/// soon as more than that has come of it.
package struct WebSocketParser: Sendable {
  package enum Event: Hashable, Sendable {
    /// All bytes are read.
    case needsMore
    /// `payload` is a whole message; a text is correct UTF-8.
    case text
    case binary
    /// `control` has what came with it.
    case ping
    case pong
    /// The last event. The code is nil if the peer gave none; `control` has its reason.
    case close(UInt16?)
  }

  private struct Frame: Sendable {
    var kind: WebSocketFrame.Kind
    var isFinal: Bool
    var isCompressed: Bool
    var left: Int
    var mask: UInt32
    /// Bytes of the frame's beginning.
    var headBytes: Int
  }

  /// The message that is being put together, or was last told.
  package var payload: [UInt8] = []
  package private(set) var control: [UInt8] = []
  /// Set if the two ends have agreed to compress messages.
  package var compressor: (any MessageCompressor)?
  /// Clients mask what they send, and servers don't.
  private let isFromClient: Bool
  private let messageMax: Int
  /// The beginning of a frame that came in parts.
  private var partial: [UInt8] = []
  private var frame: Frame?
  /// What the fragments so far are of.
  private var message: WebSocketFrame.Kind?
  private var isCompressed = false
  private var isTold = false
  /// Bytes of `payload` that are known to be correct UTF-8, if it's a text.
  private var checked = 0

  package init(fromClient: Bool = true, messageMax: Int) {
    isFromClient = fromClient
    self.messageMax = messageMax
  }

  /// Whether `payload` has something of a message that isn't whole.
  package var isWithinMessage: Bool { message != nil }

  package mutating func next(
    _ bytes: RawSpan, _ at: inout Int
  ) throws(WebSocketFault) -> Event {
    if isTold {
      payload.removeAll(keepingCapacity: true)
      isTold = false
    }
    while true {
      if frame == nil {
        guard let next = try nextFrame(bytes, &at) else { return .needsMore }
        try begin(next)
      }
      guard var present = frame else { return .needsMore }
      let count = min(present.left, bytes.byteCount - at)
      take(bytes, at..<at + count, &present)
      at += count
      if message == .text, !isCompressed, !present.kind.isControl {
        try checkText(isWhole: present.isFinal && present.left == 0)
      }
      guard present.left == 0 else {
        frame = present
        return .needsMore
      }
      frame = nil
      if let event = try end(of: present) { return event }
    }
  }

  // MARK: Frames

  private mutating func nextFrame(
    _ bytes: RawSpan, _ at: inout Int
  ) throws(WebSocketFault) -> Frame? {
    if partial.isEmpty {
      if let frame = try read(bytes, from: at) {
        at += frame.headBytes
        return frame
      }
      partial.append(bytes, at..<bytes.byteCount)
      at = bytes.byteCount
      return nil
    }
    while at < bytes.byteCount {
      partial.append(bytes.byte(at))
      at += 1
      if let frame = try read(unsafe partial.span.bytes, from: 0) {
        partial = []
        return frame
      }
    }
    return nil
  }

  private func read(_ bytes: RawSpan, from start: Int) throws(WebSocketFault) -> Frame? {
    guard bytes.byteCount - start >= 2 else { return nil }
    let (first, second) = (bytes.byte(start), bytes.byte(start + 1))
    guard let kind = WebSocketFrame.Kind(rawValue: first & 0x0F) else {
      throw .violation("opcode \(first & 0x0F) is reserved")
    }
    let isCompressed = compressor != nil && first & 0x40 != 0 && (kind == .text || kind == .binary)
    guard first & 0x70 == (isCompressed ? 0x40 : 0) else {
      throw .violation("a reserved bit is set")
    }
    guard (second & 0x80 != 0) == isFromClient else {
      throw .violation(
        isFromClient ? "a client's frame has no mask" : "a server's frame has a mask")
    }
    var length = Int(second & 0x7F)
    if kind.isControl, length > WebSocketFrame.controlMax || first & 0x80 == 0 {
      throw .violation("a control frame is long or in fragments")
    }
    let lengthBytes = length < 126 ? 0 : length == 126 ? 2 : 8
    let headBytes = 2 + lengthBytes + (isFromClient ? 4 : 0)
    guard bytes.byteCount - start >= headBytes else { return nil }
    if lengthBytes > 0 {
      guard lengthBytes == 2 || bytes.byte(start + 2) < 0x80 else {
        throw .violation("a length of more than 63 bits")
      }
      length = 0
      for at in 0..<lengthBytes { length = length << 8 | Int(bytes.byte(start + 2 + at)) }
      guard length > (lengthBytes == 2 ? 125 : 0xFFFF) else {
        throw .violation("a length is written in more bytes than it needs")
      }
    }
    var mask: UInt32 = 0
    if isFromClient {
      for at in 0..<4 {
        mask |= UInt32(bytes.byte(start + headBytes - 4 + at)) << (8 * UInt32(at))
      }
    }
    return Frame(
      kind: kind, isFinal: first & 0x80 != 0, isCompressed: isCompressed, left: length, mask: mask,
      headBytes: headBytes)
  }

  private mutating func begin(_ next: Frame) throws(WebSocketFault) {
    switch next.kind {
    case .text, .binary:
      guard message == nil else { throw .violation("a message begins within another") }
      (message, isCompressed, checked) = (next.kind, next.isCompressed, 0)
    case .continuation:
      guard message != nil else { throw .violation("a fragment continues no message") }
    case .close, .ping, .pong: control.removeAll(keepingCapacity: true)
    }
    if !next.kind.isControl, next.left > messageMax - payload.count {
      throw WebSocketFault(1009, "a message has more than \(messageMax) bytes")
    }
    frame = next
  }

  private mutating func take(_ bytes: RawSpan, _ range: Range<Int>, _ frame: inout Frame) {
    guard !range.isEmpty else { return }
    if frame.kind.isControl {
      let start = control.count
      control.append(bytes, range)
      if frame.mask != 0 { control.mask(from: start, by: frame.mask) }
    } else {
      let start = payload.count
      if frame.isFinal { payload.reserve(range.count, ofAnnounced: frame.left) }
      payload.append(bytes, range)
      if frame.mask != 0 { payload.mask(from: start, by: frame.mask) }
    }
    frame.left -= range.count
    let turn = UInt32(range.count & 3) * 8
    if turn > 0 { frame.mask = frame.mask >> turn | frame.mask << (32 - turn) }
  }

  private mutating func end(of frame: Frame) throws(WebSocketFault) -> Event? {
    switch frame.kind {
    case .ping: return .ping
    case .pong: return .pong
    case .close: return try close()
    case .text, .binary, .continuation:
      guard frame.isFinal else { return nil }
      let kind = message
      message = nil
      isTold = true
      if isCompressed {
        try compressor?.expand(&payload, max: messageMax)
        if kind == .text { try checkText(isWhole: true) }
      }
      return kind == .text ? .text : .binary
    }
  }

  /// Refuses a text at its first wrong byte, however much of it is still to come (RFC 6455, 8.1).
  private mutating func checkText(isWhole: Bool) throws(WebSocketFault) {
    let valid = payload.span.extracting(checked...).validUTF8Prefix
    checked += valid.count
    guard checked == payload.count || valid.isTruncated && !isWhole else {
      throw WebSocketFault(1007, "a text is not correct UTF-8")
    }
  }

  private mutating func close() throws(WebSocketFault) -> Event {
    guard !control.isEmpty else { return .close(nil) }
    guard control.count >= 2 else { throw .violation("half a close code") }
    let code = UInt16(control[0]) << 8 | UInt16(control[1])
    control.removeFirst(2)
    guard WebSocketFrame.canSend(code) else {
      throw .violation("close code \(code) can't be sent")
    }
    guard control.span.validUTF8Prefix.count == control.count else {
      throw WebSocketFault(1007, "a close reason is not correct UTF-8")
    }
    return .close(code)
  }
}
