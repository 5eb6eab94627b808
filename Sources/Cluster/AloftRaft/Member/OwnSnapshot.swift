/// A snapshot of the member's own state, which goes to the disk while the rest of it is encoded.
struct OwnSnapshot: Sendable {
  private static let jobBytes: Int = 1 << 20

  private(set) var writer: SnapshotWriter
  /// The bytes that no job has taken yet. Only the last piece can be short.
  private var pieces: [[UInt8]] = []
  /// No further bytes will be appended.
  var isComplete: Bool = false

  init(_ head: SnapshotHead) { writer = SnapshotWriter(head, file: LogRecovery.ownDraft) }

  private var pieceBytes: Int { Int(writer.head.pieceBytes) }
  var backlogBytes: Int { pieces.count * pieceBytes }

  mutating func append(_ bytes: [UInt8]) {
    precondition(!isComplete, "a snapshot grows after its end")
    writer.lengthen(by: bytes.count)
    var rest: ArraySlice<UInt8> = bytes[...]
    while !rest.isEmpty {
      if pieces.last?.count ?? pieceBytes == pieceBytes { pieces.append([]) }
      let count: Int = pieceBytes - pieces[pieces.count - 1].count
      pieces[pieces.count - 1].reserveCapacity(pieceBytes)
      pieces[pieces.count - 1].append(contentsOf: rest.prefix(count))
      rest = rest.dropFirst(count)
    }
  }

  /// Nil while it waits for more bytes.
  mutating func nextJob() -> SnapshotJob? {
    let ready: Int = isComplete ? pieces.count : pieces.count - 1
    guard ready > 0 || isComplete else { return nil }
    let count: Int = min(ready, max(Self.jobBytes / pieceBytes, 1))
    var steps: [DiskStep] = writer.next == 0 ? [.remove(writer.file)] : []
    for piece in pieces.prefix(count) { steps += writer.add(piece, sum: Checksum.of(piece)) }
    pieces.removeFirst(count)
    guard isComplete, pieces.isEmpty else { return SnapshotJob(kind: .own, steps: steps) }
    precondition(writer.isWhole, "a snapshot lacks pieces")
    return SnapshotJob(kind: .ownEnd, steps: steps + writer.finish())
  }
}
