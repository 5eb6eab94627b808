/// A snapshot that a `MemberLog` writes as it arrives, so that it is never whole in memory.
final class StreamedImage: LogImage {
  private static let backlogMax: Int = 16 << 20

  private let log: MemberLog
  private let index: UInt64
  private var length: UInt64 = 0

  init(_ log: MemberLog, index: UInt64) {
    self.log = log
    self.index = index
  }

  var isBackedUp: Bool { log.snapshotBacklog >= Self.backlogMax }

  func append(_ bytes: UnsafeRawBufferPointer) {
    log.giveSnapshot(index: index, unsafe Array(bytes), at: length, isLast: false)
    length += UInt64(bytes.count)
  }

  func finish() { log.giveSnapshot(index: index, [], at: length, isLast: true) }
}
