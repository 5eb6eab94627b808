package import AloftMembership

/// The part of an operation before its body.
package struct OperationHead {
  package var kind: SessionOperationKind
  /// The key is a caller's own, which ``CallerKeys`` keeps.
  package var hasCallersKey: Bool = false
  package var id: SessionID
  package var key: UInt64
  package var expected: UInt64?
  /// The principal to which the session must belong: always in a request; in an entry if the owner
  /// couldn't check it.
  package var principal: Principal?
  package var sequence = WriteSequence()

  /// What `ByteWriter.begin` writes for it.
  var byteCount: Int {
    var count: Int = OperationLayout.head
    if key != 0 { count += 8 }
    if expected != nil { count += 8 }
    if principal != nil { count += 16 }
    if sequence.isSet { count += sequence.byteCount }
    return count
  }
}

extension ByteWriter {
  /// Begins an operation. The body follows, and then ``finish(_:)`` with the returned offset.
  @inline(__always)
  mutating func begin(_ head: OperationHead) -> Int {
    let start = count
    // Enough for the longest head, so that the checks below are few.
    reserve(96)
    var flags: UInt8 = 0
    if head.key != 0 { flags |= OperationFlags.key }
    if head.hasCallersKey { flags |= OperationFlags.callersKey }
    if head.expected != nil { flags |= OperationFlags.expected }
    if head.principal != nil { flags |= OperationFlags.principal }
    if head.sequence.isSet { flags |= OperationFlags.sequence }
    put(head.kind.rawValue)
    put(flags)
    put(head.id.place)
    put(UInt32(0))
    put(head.id.high)
    put(head.id.low)
    if head.key != 0 { put(head.key) }
    if let expected = head.expected { put(expected) }
    if let principal = head.principal {
      put(principal.high)
      put(principal.low)
    }
    if head.sequence.isSet { head.sequence.write(to: &self) }
    return start
  }

  @inline(__always)
  mutating func finish(_ start: Int) {
    set(UInt32(truncatingIfNeeded: count &- start), at: start &+ OperationLayout.lengthOffset)
  }
}

/// An operation, without a copy: valid as long as its bytes.
@safe
package struct OperationView {
  package let head: OperationHead
  package let body: UnsafeRawBufferPointer
  /// The form of its entry.
  let form: UInt8
  /// The time of its entry, by the cluster's clock; 0 before the fifth form.
  let timeMs: UInt64

  /// An operation that is in no entry.
  init(_ head: OperationHead, body: UnsafeRawBufferPointer) {
    self.head = head
    form = EntryForm.second
    timeMs = 0
    unsafe self.body = body
  }

  @inline(__always)
  package init(
    _ reader: inout ByteReader, form: UInt8 = EntryForm.second, timeMs: UInt64 = 0
  ) throws(MalformedBytes) {
    let start = reader.position
    self.form = form
    self.timeMs = timeMs
    guard let kind = SessionOperationKind(rawValue: try reader.byte()) else {
      throw MalformedBytes()
    }
    let flags = try reader.byte()
    let place = try reader.short()
    let length = Int(try reader.word())
    let (high, low) = (try reader.long(), try reader.long())
    guard flags & ~OperationFlags.all == 0,
      let id = SessionID(high: high, low: low, place: place)
    else { throw MalformedBytes() }
    var head = OperationHead(kind: kind, id: id, key: 0, expected: nil, principal: nil)
    if flags & OperationFlags.key != 0 {
      head.key = try reader.long()
      head.hasCallersKey = flags & OperationFlags.callersKey != 0
    }
    if flags & OperationFlags.expected != 0 { head.expected = try reader.long() }
    if flags & OperationFlags.principal != 0 {
      head.principal = Principal(high: try reader.long(), low: try reader.long())
    }
    if flags & OperationFlags.sequence != 0 { head.sequence = try WriteSequence(&reader) }
    self.head = head
    unsafe body = try reader.raw(length &- (reader.position &- start))
  }
}
