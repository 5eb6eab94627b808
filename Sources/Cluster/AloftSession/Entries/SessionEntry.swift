package import AloftMembership

/// The head of an entry: its origin, and the state of the cluster that the origin knew.
package struct SessionEntryHeader: Hashable, Sendable {
  package var origin: NodeID
  package var incarnation: Incarnation
  /// The owner's count of its entries: from 1 in each incarnation, without a gap.
  package var sequence: UInt64
  /// The last change of members or slots that the owner knew when it accepted the operations.
  package var epoch: Epoch
  package var operations: UInt32
  /// The meaning of its operations: see ``EntryForm``.
  package var form: UInt8
  /// When its owner began it, by the cluster's clock; 0 before the fifth form.
  package var timeMs: UInt64

  package init(
    origin: NodeID, incarnation: Incarnation, sequence: UInt64, epoch: Epoch, operations: UInt32,
    form: UInt8 = EntryForm.fifth, timeMs: UInt64 = 0
  ) {
    self.origin = origin
    self.incarnation = incarnation
    self.sequence = sequence
    self.epoch = epoch
    self.operations = operations
    self.form = form
    self.timeMs = timeMs
  }

  package static let operationsOffset = 4
  package static let sequenceOffset = 16
  package static let byteCount = 40
}

extension SessionEntryHeader {
  /// Reads an entry of the log, which may contain any bytes.
  package init(entry: UnsafeRawBufferPointer) throws(MalformedBytes) {
    var reader = unsafe ByteReader(entry)
    try self.init(&reader)
  }

  package init(_ reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.byte() == LogEntryKind.session else { throw MalformedBytes() }
    form = try reader.byte()
    guard EntryForm.read.contains(form) else { throw MalformedBytes() }
    origin = NodeID(rawValue: try reader.byte())
    guard try reader.byte() == 0 else { throw MalformedBytes() }
    operations = try reader.word()
    incarnation = Incarnation(rawValue: try reader.long())
    sequence = try reader.long()
    epoch = Epoch(rawValue: try reader.long())
    timeMs = try reader.long()
    guard timeMs == 0 || form >= EntryForm.fifth else { throw MalformedBytes() }
  }

  package func write(_ writer: inout ByteWriter) {
    writer.put(LogEntryKind.session)
    writer.put(form)
    writer.put(origin.rawValue)
    writer.put(UInt8(0))
    writer.put(operations)
    writer.put(incarnation.rawValue)
    writer.put(sequence)
    writer.put(epoch.rawValue)
    writer.put(timeMs)
  }
}

/// An entry to be proposed to the log.
package struct SessionEntry: Hashable, Sendable {
  package var sequence: UInt64
  package var bytes: [UInt8]
}

/// The result of an entry, the same on every node that applies it.
package struct SessionVerdict: Hashable, Sendable {
  package enum Kind: UInt8, Hashable, Sendable {
    /// Done, except for the refused operations.
    case applied
    /// It is in the log a second time: the first time counts.
    case duplicate
    /// An entry before it is missing: nothing is done, and it has to be sent again after that one.
    case gap
    /// Its sender's incarnation is over: nothing is done.
    case stale
    /// No version writes this: nothing is done.
    case malformed
    /// A later version wrote it, with an effect that this version doesn't know. A node that skipped
    /// it would have other sessions than the others from then on.
    case unreadable
  }

  package var index: UInt64
  package var kind: Kind
  /// The incarnation that sent the entry; the next one begins its sequence at 1.
  package var incarnation = Incarnation(rawValue: 0)
  /// The positions of operations on slots that their owner had lost, ascending.
  package var refused: [UInt32]

  package init(index: UInt64, kind: Kind, refused: [UInt32] = []) {
    (self.index, self.kind, self.refused) = (index, kind, refused)
  }

  package var bytes: [UInt8] {
    var writer = ByteWriter(capacity: 24 + 4 * refused.count)
    writer.put(kind.rawValue)
    writer.put(index)
    writer.put(incarnation.rawValue)
    for position in refused { writer.put(position) }
    return writer.take()
  }

  package init(bytes: [UInt8]) throws(MalformedBytes) {
    self = try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      guard let kind = Kind(rawValue: try reader.byte()) else { throw MalformedBytes() }
      var verdict = SessionVerdict(index: try reader.long(), kind: kind)
      verdict.incarnation = Incarnation(rawValue: try reader.long())
      verdict.refused.reserveCapacity(reader.remaining / 4)
      while reader.remaining > 0 {
        let position = try reader.word()
        guard verdict.refused.last.map({ $0 < position }) ?? true else { throw MalformedBytes() }
        verdict.refused.append(position)
      }
      return verdict
    }
  }
}
