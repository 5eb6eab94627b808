internal import AloftMembership

/// A copy of all sessions as of one moment, which its reader, a backup, takes at its own pace. The
/// log's snapshots continue independently.
///
/// Sessions are written in the order of their records. One that is about to be changed before its
/// turn is written first, and a bit marks it: a record has no room for a second mark.
final class SessionCopy {
  /// The next record to look at, and the last.
  var next: UInt32 = 1
  let end: UInt32
  /// A bit for each record that has to be skipped when its turn comes.
  private var early: [UInt64]
  /// Sessions that were about to be changed, in their former state.
  var piece = ByteWriter()
  /// Complete pieces that the reader hasn't taken yet.
  var whole: [[UInt8]] = []
  /// The number of sessions that are written.
  var sessions: UInt64 = 0

  /// A piece is complete once it has this number of bytes; one session may make it longer.
  static let pieceBytes = 64 << 10

  init(upTo end: UInt32) {
    self.end = end
    early = Array(repeating: 0, count: Int(end >> 6) + 1)
  }

  /// Whether this record has yet to be written.
  func lacks(_ number: UInt32) -> Bool {
    number >= next && number <= end && early[Int(number >> 6)] >> UInt64(number & 63) & 1 == 0
  }

  /// The record was written, or belongs to another session from now on.
  func passOver(_ number: UInt32) {
    if number <= end { early[Int(number >> 6)] |= 1 << UInt64(number & 63) }
  }
}

/// A part of a copy.
package struct SessionCopyPiece: Hashable, Sendable {
  /// A piece in the form of snapshots; empty when there is none yet.
  package var bytes: [UInt8]
  /// Set with the last piece: the total number of sessions.
  package var sessions: UInt64?

  package init(bytes: [UInt8], sessions: UInt64? = nil) {
    (self.bytes, self.sessions) = (bytes, sessions)
  }
}

extension SessionStore {
  /// The maximum number of records that are checked for one piece: many may have no session.
  private static let lookedAt = 4_096

  package var isCopyUnderWay: Bool { copy != nil }

  /// Whether this copy is under way.
  package func isUnderWay(copy number: UInt64) -> Bool { copy != nil && copies == number }

  /// Begins a copy as of now, and returns its number. One at a time: a previous one is dropped.
  @discardableResult
  package func beginCopy() -> UInt64 {
    let copy = SessionCopy(upTo: records.last)
    copy.whole.append(fencePiece())
    Self.beginPiece(&copy.piece, SessionSnapshotPiece.sessions)
    self.copy = copy
    copies += 1
    return copies
  }

  package func cancelCopy(_ number: UInt64) {
    if copies == number { copy = nil }
  }

  /// The next piece; nil after the last one, or when the copy has ended because another state has
  /// replaced this one.
  package func nextCopyPiece() -> SessionCopyPiece? {
    guard let copy else { return nil }
    // Each is freed as it goes: behind a slow reader they may have gigabytes.
    if !copy.whole.isEmpty { return SessionCopyPiece(bytes: copy.whole.removeFirst()) }
    let last = min(copy.end, copy.next + UInt32(Self.lookedAt))
    while copy.next <= last, copy.piece.count < SessionCopy.pieceBytes {
      let number = copy.next
      if records[number].isLinked, copy.lacks(number) { copy.add(number, of: self) }
      copy.next += 1
    }
    if copy.piece.count >= SessionCopy.pieceBytes || copy.next > copy.end,
      copy.piece.count > SessionSnapshotPiece.headBytes
    {
      return SessionCopyPiece(bytes: wholePiece(of: copy))
    }
    guard copy.next > copy.end else { return SessionCopyPiece(bytes: []) }
    self.copy = nil
    return SessionCopyPiece(bytes: Self.lastPiece(sessions: copy.sessions), sessions: copy.sessions)
  }

  /// Called before the session is changed while a copy is under way.
  @inline(never)
  func copyFirst(_ number: UInt32) {
    guard let copy, copy.lacks(number) else { return }
    copy.passOver(number)
    copy.add(number, of: self)
    // The copy's reader may be slow.
    if copy.piece.count >= SessionCopy.pieceBytes { copy.whole.append(wholePiece(of: copy)) }
  }

  private func wholePiece(of copy: SessionCopy) -> [UInt8] {
    Self.endPiece(&copy.piece)
    let bytes = copy.piece.take()
    Self.beginPiece(&copy.piece, SessionSnapshotPiece.sessions)
    return bytes
  }
}

extension SessionCopy {
  fileprivate func add(_ number: UInt32, of store: SessionStore) {
    if store.write(number, &piece) { sessions += 1 }
  }
}
