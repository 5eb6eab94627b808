/// The type of a record on a link. The numbers are on the wire and never get another meaning.
package enum RecordType: UInt8 {
  /// A message of a stream; the first five and the last two use sequence numbers and credit.
  case message = 1
  /// With 16 more bytes of header: the call's number, and its time-out in milliseconds.
  case call = 2
  /// With 8 more bytes of header: the call's number.
  case reply = 3
  /// The same; the kind is the code of the failure.
  case failure = 4
  /// With 16 more bytes of header: the total length, the offset of this part, and the message's
  /// type.
  case fragment = 5
  /// `word`: a call whose caller doesn't wait for the answer any more.
  case cancel = 6
  /// `word`: bytes of the stream's records that were consumed since the link was established.
  case credit = 7
  /// `word`: the number of the acknowledged stream's next message that the receiver expects.
  case acknowledgement = 8
  /// `word`: a `LinkProgress.Report`, if `kind` says so; `stream`: the milliseconds that may pass
  /// between the receiver's heartbeats to the sender, or 0 for all of them. On connections for
  /// heartbeats only.
  case heartbeat = 9
  /// `word`: the sender's incarnation; `kind`: its number.
  case identity = 10
  /// `word`: the sender's epoch from now on.
  case epoch = 11
  /// `kind`: the reason why the sender closes.
  case goodbye = 12
  /// A message for a mailbox, with 16 more bytes of header: the mailbox and the message's tag. The
  /// kind is its priority.
  case post = 13
  /// Several small messages for mailboxes, one after the other (`PostHeader`). The sequence number
  /// is that of the first one, and the others have the next ones.
  case posts = 14

  /// Bytes between the header and the payload.
  var extensionBytes: Int {
    switch self {
    case .call, .fragment, .post: 16
    case .reply, .failure: 8
    default: 0
    }
  }

  /// Whether it belongs to a stream: it has a sequence number and uses credit.
  var isOfStream: Bool {
    rawValue <= RecordType.fragment.rawValue || rawValue >= RecordType.post.rawValue
  }

  /// Whether a large one is sent in fragments.
  var maySplit: Bool { isOfStream && self != .fragment && self != .posts }
}

/// The first 16 bytes of a record, little-endian like everything on a link:
///
///     0         4      5      6         8
///     [ length ][ type ][ kind ][ stream ][ word: a sequence number, or as the type says ]
///
/// `length` counts the bytes behind the header: the type's extension, and the payload.
package struct RecordHeader: Equatable {
  package static let bytes = 16

  package var length: UInt32
  package var type: RecordType
  var kind: UInt8 = 0
  package var stream: UInt16 = 0
  var word: UInt64 = 0

  @inline(__always)
  var first: UInt64 {
    UInt64(length) | UInt64(type.rawValue) << 32 | UInt64(kind) << 40 | UInt64(stream) << 48
  }

  @inline(__always)
  package func store(to memory: UnsafeMutableRawPointer) {
    unsafe memory.storeBytes(of: first.littleEndian, as: UInt64.self)
    unsafe memory.storeBytes(of: word.littleEndian, toByteOffset: 8, as: UInt64.self)
  }

  /// Nil for bytes that aren't a header.
  @inline(__always)
  package init?(_ memory: UnsafeRawPointer) {
    let first = unsafe UInt64(littleEndian: memory.loadUnaligned(as: UInt64.self))
    guard let type = RecordType(rawValue: UInt8(truncatingIfNeeded: first >> 32)) else {
      return nil
    }
    length = UInt32(truncatingIfNeeded: first)
    self.type = type
    kind = UInt8(truncatingIfNeeded: first >> 40)
    stream = UInt16(truncatingIfNeeded: first >> 48)
    word = unsafe UInt64(littleEndian: memory.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
  }

  package init(
    _ type: RecordType, length: Int = 0, kind: UInt8 = 0, stream: UInt16 = 0, word: UInt64 = 0
  ) {
    self.length = UInt32(truncatingIfNeeded: length)
    self.type = type
    self.kind = kind
    self.stream = stream
    self.word = word
  }
}

/// What is wrong with the bytes of a link. The link is closed then.
package enum WireFault: UInt8, Error, Hashable, Sendable {
  /// A record of an unknown type.
  case unknownType = 1
  /// A record that is longer than agreed, or has the wrong length for its type.
  case length
  /// A message of the stream is missing.
  case sequenceGap
  /// A fragment that doesn't follow the one before.
  case fragmentOrder
  /// Larger messages in fragments than agreed.
  case reassembly
  /// A record that isn't allowed on this connection.
  case misplaced
  /// More than the stream's credit, or credit for more than was sent.
  case credit
}
