/// The meaning of operations has changed once. An entry says which meaning it has, and keeps it for
/// ever, so that nodes of all versions get the same sessions.
///
/// The second form differs in what is remembered. The answers to a publish and an acknowledgement
/// are stored with a version of their own, which shows which keys are newer than a request. A
/// session that is created again under its name keeps its keys and its events' numbers. A closed
/// session keeps its last events until it is removed, for readers that don't have them yet. And the
/// size of an outbox counts the events' own bytes only.
///
/// The fourth form only adds operations and fields. Forms are numbered as the cluster's are, whose
/// third changed nothing here. The fifth adds operations and fields, too, and gives each entry the
/// time at which its owner began it. The sixth adds a field to `upkeep`, and its entries have the
/// header of the fifth. In the eighth, a caller's key is stored with a fingerprint of its write.
/// Owners write only that one.
package enum EntryForm {
  package static let first: UInt8 = 1
  package static let second: UInt8 = 2
  package static let fourth: UInt8 = 4
  package static let fifth: UInt8 = 5
  package static let eighth: UInt8 = 8
  /// The forms that this version reads.
  package static let read: [UInt8] = [first, second, fourth, fifth, eighth]
}

extension SessionEntryHeader {
  /// Whether an entry that can't be read completely comes from a later version, and isn't just
  /// damaged: it has another form; or its operations follow each other up to its end, and one of
  /// them has an unknown kind or unknown parts.
  static func isLater(_ entry: UnsafeRawBufferPointer) -> Bool {
    guard entry.count >= 2 else { return false }
    if unsafe !EntryForm.read.contains(entry[1]) { return true }
    guard let header = try? unsafe SessionEntryHeader(entry: entry) else { return false }
    var offset = byteCount
    var isNew = false
    for _ in 0..<header.operations {
      guard offset + OperationLayout.head <= entry.count else { return false }
      let lengthAt = offset + OperationLayout.lengthOffset
      let length = unsafe UInt32(
        littleEndian: entry.loadUnaligned(fromByteOffset: lengthAt, as: UInt32.self))
      guard length >= OperationLayout.head, Int(length) <= entry.count - offset else {
        return false
      }
      let (kind, flags) = unsafe (entry[offset], entry[offset + 1])
      if SessionOperationKind(rawValue: kind) == nil || flags & ~OperationFlags.all != 0 {
        isNew = true
      }
      offset += Int(length)
    }
    return isNew && offset == entry.count
  }
}
