/// A snapshot that is gathered in an array, for a log that takes it as a whole.
private final class GatheredImage: LogImage {
  private let log: any NodeLog
  private let index: UInt64
  private var bytes: [UInt8] = []

  init(_ log: any NodeLog, _ index: UInt64, _ expected: Int) {
    (self.log, self.index) = (log, index)
    bytes.reserveCapacity(expected)
  }

  func append(_ bytes: UnsafeRawBufferPointer) { unsafe self.bytes.append(contentsOf: bytes) }
  func finish() { log.giveSnapshot(index: index, bytes) }
}

extension NodeLog {
  package func beginSnapshot(index: UInt64, expected: Int) -> any LogImage {
    GatheredImage(self, index, expected)
  }
}
