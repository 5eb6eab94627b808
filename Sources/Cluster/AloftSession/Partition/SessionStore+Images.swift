package import AloftMembership

/// Single slots go into a store and out of it.
extension SessionStore {
  /// A part of an image is complete with this number of bytes.
  private static var partBytes: Int { 256 << 10 }

  /// At least one part, which is empty if the slot is.
  package func image(of slot: Slot, firstPart: Int = 0) -> [SlotImage] {
    var parts: [[UInt8]] = []
    var writer: ByteWriter = ByteWriter(capacity: 4 << 10)
    slots.forEach(Int(slot.rawValue)) { number in
      if writer.count >= Self.partBytes { parts.append(writer.take()) }
      _ = write(number, &writer)
    }
    parts.append(writer.take())
    return parts.enumerated().map { SlotImage(slot: slot, part: firstPart + $0, bytes: $1) }
  }

  /// Adds the sessions of an image.
  func add(sessions bytes: [UInt8], skipping head: Int = 0) throws(MalformedBytes) {
    try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      try reader.skip(head)
      while reader.remaining > 0 { try restore(&reader) }
    }
  }

  /// Adds the sessions in a piece of a snapshot, if it has any.
  package func add(piece: [UInt8]) throws(MalformedBytes) {
    guard piece.count >= SessionSnapshotPiece.headBytes, piece[5] == SessionSnapshotPiece.version
    else { throw MalformedBytes() }
    guard piece[4] == SessionSnapshotPiece.sessions else { return }
    try add(sessions: piece, skipping: SessionSnapshotPiece.headBytes)
  }

  /// Removes a slot's sessions from memory, and returns their number.
  func evict(_ slot: Slot) -> Int {
    var numbers: [UInt32] = []
    slots.forEach(Int(slot.rawValue)) { numbers.append($0) }
    for number in numbers { unlink(number) }
    return numbers.count
  }

  /// The pieces of a snapshot that has the slots' owners, and no session.
  package var snapshotOfFence: [UInt8] { fencePiece() + Self.lastPiece(sessions: 0) }
}
