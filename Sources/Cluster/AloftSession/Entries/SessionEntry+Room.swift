internal import AloftMembership

extension SessionEntry {
  /// Whether an entry has an operation that may need more room, or can't be read.
  package static func adds(_ entry: UnsafeRawBufferPointer) -> Bool {
    var reader = unsafe ByteReader(entry)
    guard (try? SessionEntryHeader(&reader)) != nil else { return true }
    while reader.remaining > 0 {
      guard let view = try? OperationView(&reader), !view.head.kind.adds else { return true }
    }
    return false
  }
}
