internal import AloftMembership

/// The properties of a snapshot. Its file has these on a page of its own, then the unchanged state,
/// so that it can be mapped, then a checksum for each piece of it.
package struct SnapshotHead: Hashable, Sendable {
  package var index: UInt64
  package var term: UInt64
  /// The entry of the members' last change.
  package var changedAt: UInt64
  package var members: LogMembers
  package var length: UInt64
  package var pieceBytes: UInt32
  /// The checksum of the pieces' checksums.
  package var sum: UInt32 = 0

  /// The offset of the state.
  package static let bytes = 4_096
  private static let mark: UInt64 = 0x3130_5041_4E53_4C41  // "ALSNAP01"

  package var pieces: UInt64 { (length + UInt64(pieceBytes) - 1) / UInt64(pieceBytes) }

  package func bytes(ofPiece number: UInt64) -> Int {
    Int(min(UInt64(pieceBytes), length - number * UInt64(pieceBytes)))
  }

  package func offset(ofPiece number: UInt64) -> UInt64 {
    UInt64(Self.bytes) + number * UInt64(pieceBytes)
  }

  package static func name(_ index: UInt64) -> String { "snapshot-\(index)" }

  package static func index(_ name: String) -> UInt64? {
    name.hasPrefix("snapshot-") ? UInt64(name.dropFirst(9)) : nil
  }

  /// The form in messages, too.
  var packed: [UInt8] {
    var bytes: [UInt8] = []
    for number in [Self.mark, index, term, changedAt, length] { bytes.put(number) }
    bytes.put(pieceBytes)
    bytes.put(sum)
    bytes.put(UInt16(members.bytes.count))
    bytes.append(contentsOf: members.bytes)
    bytes.put(Checksum.of(bytes))
    return bytes
  }

  package init(
    index: UInt64, term: UInt64, changedAt: UInt64, members: LogMembers, length: UInt64,
    pieceBytes: UInt32
  ) {
    (self.index, self.term, self.changedAt, self.members) = (index, term, changedAt, members)
    (self.length, self.pieceBytes) = (length, pieceBytes)
  }

  init?(_ reader: inout ByteReader) {
    var start: ByteReader = reader
    guard (try? reader.long()) == Self.mark, let index = try? reader.long(),
      let term = try? reader.long(), let changedAt = try? reader.long(),
      let length = try? reader.long(), let pieceBytes = try? reader.word(),
      pieceBytes > 0, length < 1 << 62, let sum = try? reader.word(),
      let count = try? reader.short(), let pairs = try? reader.array(Int(count)),
      let members = LogMembers(bytes: pairs), index < 1 << 62, term < 1 << 56
    else { return nil }
    guard let read = try? start.array(reader.position - start.position),
      (try? reader.word()) == Checksum.of(read)
    else { return nil }
    self.init(
      index: index, term: term, changedAt: changedAt, members: members, length: length,
      pieceBytes: pieceBytes)
    self.sum = sum
  }

  static func sum(of sums: [UInt32]) -> UInt32 {
    var bytes: [UInt8] = []
    for sum in sums { bytes.put(sum) }
    return Checksum.of(bytes)
  }
}

/// A snapshot on the disk that was found undamaged, with the checksums of its pieces.
package struct StoredSnapshot: Hashable, Sendable {
  package var head: SnapshotHead
  var sums: [UInt32]

  package var name: String { SnapshotHead.name(head.index) }

  /// Nil when any byte of it has changed.
  init?(_ disk: some DiskReader, _ name: String, faults: RaftFaults) throws(DiskFailure) {
    let page: [UInt8] = try disk.read(name, at: 0, count: SnapshotHead.bytes)
    let found: SnapshotHead? = try? ByteReader.read(page) { SnapshotHead(&$0) }
    guard let head = found, SnapshotHead.name(head.index) == name else { return nil }
    self.init(head: head, sums: [])
    let count = 4 * Int(head.pieces)
    let table = try disk.read(name, at: UInt64(SnapshotHead.bytes) + head.length, count: count)
    guard table.count == count, Checksum.of(table) == head.sum else { return nil }
    for place in stride(from: 0, to: count, by: 4) {
      sums.append(table.number(UInt32.self, at: place) ?? 0)
    }
    if faults.has(.trustsSnapshot) { return }
    for (number, sum) in sums.enumerated() {
      let at = head.offset(ofPiece: UInt64(number))
      let piece = try disk.read(name, at: at, count: head.bytes(ofPiece: UInt64(number)))
      if Checksum.of(piece) != sum { return nil }
    }
  }

  init(head: SnapshotHead, sums: [UInt32]) { (self.head, self.sums) = (head, sums) }
}

/// A part of a snapshot that is sent to another node.
package struct SnapshotPiece: Hashable, Sendable {
  package var head: SnapshotHead
  package var number: UInt64
  /// The checksum of the bytes, from when the snapshot was made.
  package var sum: UInt32
  package var bytes: [UInt8]

  package init(head: SnapshotHead, number: UInt64, sum: UInt32, bytes: [UInt8]) {
    (self.head, self.number, self.sum, self.bytes) = (head, number, sum, bytes)
  }
}

/// Writes a snapshot piece by piece under a temporary name, and renames it when everything is on
/// disk.
struct SnapshotWriter {
  let file: String
  private(set) var head: SnapshotHead
  private(set) var sums: [UInt32] = []
  private var unsynced = 0
  /// Limits how long a sync occupies the disk, because the log has to wait for it.
  private static let syncBytes = 8 << 20

  init(_ head: SnapshotHead, file: String) { (self.head, self.file) = (head, file) }

  var next: UInt64 { UInt64(sums.count) }
  var isWhole: Bool { next == head.pieces }

  mutating func lengthen(by count: Int) { head.length += UInt64(count) }

  mutating func add(_ piece: [UInt8], sum: UInt32) -> [DiskStep] {
    let at = head.offset(ofPiece: next)
    sums.append(sum)
    unsynced += piece.count
    guard unsynced >= Self.syncBytes else { return [.write(file, at: at, piece)] }
    unsynced = 0
    return [.write(file, at: at, piece), .sync(file)]
  }

  /// Writes the checksums and the head, and then renames the file.
  mutating func finish() -> [DiskStep] {
    var table: [UInt8] = []
    for sum in sums { table.put(sum) }
    head.sum = Checksum.of(table)
    let end = UInt64(SnapshotHead.bytes) + head.length
    var steps: [DiskStep] = table.isEmpty ? [] : [.write(file, at: end, table)]
    var page = head.packed
    page.append(contentsOf: [UInt8](repeating: 0, count: SnapshotHead.bytes - page.count))
    steps += [
      .write(file, at: 0, page), .sync(file), .rename(file, to: SnapshotHead.name(head.index)),
      .syncNames,
    ]
    return steps
  }
}
