import AloftSession

/// A node's attachments: the shared ones by their sessions, and the others by their numbers. It
/// grows and shrinks by one bucket at a time, and takes a word for each attachment.
///
/// Source: Witold Litwin, "Linear hashing", 1980.
struct AttachmentTable {
  private(set) var count: Int = 0
  /// The first of a chain through ``Attachment/nextInTable``.
  private var buckets: RecordTable<Attachment?> = .init(blank: nil)
  private var bucketCount: UInt32 = 1

  /// Covers the number of the last bucket.
  private var mask: UInt32 { .max >> (bucketCount - 1).leadingZeroBitCount }

  private func bucket(_ hash: UInt32) -> UInt32 {
    hash & mask < bucketCount ? hash & mask : hash & (mask >> 1)
  }

  private static func hash(_ word: UInt64) -> UInt32 {
    UInt32(truncatingIfNeeded: ((word ^ word >> 32) &* 0x9E37_79B9_7F4A_7C15) >> 32)
  }

  private static func hash(_ id: SessionID) -> UInt32 { hash(id.high &+ 31 &* id.low) }

  private static func hash(_ attachment: Attachment) -> UInt32 {
    attachment.isShared ? hash(attachment.id) : hash(attachment.number)
  }

  private func first(at hash: UInt32, where matches: (Attachment) -> Bool) -> Attachment? {
    var next: Attachment? = buckets[bucket(hash)]
    while let attachment: Attachment = next, !matches(attachment) { next = attachment.nextInTable }
    return next
  }

  /// One that isn't shared.
  subscript(number: UInt64) -> Attachment? {
    first(at: Self.hash(number)) { $0.number == number && !$0.isShared }
  }

  /// The one that a further subscription can share.
  subscript(key: Attachment.Key) -> Attachment? {
    first(at: Self.hash(key.id)) { $0.isShared && !$0.isOver && $0.key == key }
  }

  func attachments(to id: SessionID) -> [Attachment] {
    var all: [Attachment] = []
    var next: Attachment? = buckets[bucket(Self.hash(id))]
    while let attachment: Attachment = next {
      if attachment.id == id { all.append(attachment) }
      next = attachment.nextInTable
    }
    return all
  }

  mutating func insert(_ attachment: Attachment) {
    link(attachment)
    count += 1
    guard count > bucketCount else { return }
    bucketCount += 1
    relink((bucketCount - 1) & (mask >> 1))
  }

  mutating func remove(_ attachment: Attachment) {
    let hash: UInt32 = Self.hash(attachment)
    if buckets[bucket(hash)] === attachment {
      buckets[bucket(hash)] = attachment.nextInTable.take()
    } else if let previous: Attachment = first(at: hash, where: { $0.nextInTable === attachment }) {
      previous.nextInTable = attachment.nextInTable.take()
    } else {
      preconditionFailure("an attachment is removed twice")
    }
    count -= 1
    while bucketCount > 2 * count + 1 {
      bucketCount -= 1
      relink(bucketCount)
    }
    buckets.trim(above: bucketCount)
  }

  private mutating func link(_ attachment: Attachment) {
    let bucket: UInt32 = bucket(Self.hash(attachment))
    attachment.nextInTable = buckets[bucket]
    buckets[bucket] = attachment
  }

  private mutating func relink(_ bucket: UInt32) {
    var next: Attachment? = buckets[bucket]
    buckets[bucket] = nil
    while let attachment: Attachment = next {
      next = attachment.nextInTable
      link(attachment)
    }
  }

  /// The next attachments of a walk, whose cursor is 0 at first and nil at the end. It returns all
  /// that are in the table meanwhile, some perhaps twice: the cursor counts with its bits reversed,
  /// and in that order the halves of a bucket are neighbours.
  func scan(_ cursor: inout UInt32?, buckets limit: Int) -> [Attachment] {
    var found: [Attachment] = []
    for _ in 0..<limit {
      // If a walk removes what it finds, the table shrinks, and the rest gathers in few buckets.
      guard found.count < limit, var position: UInt32 = cursor.map(bucket) else { break }
      var next: Attachment? = buckets[position]
      while let attachment: Attachment = next {
        found.append(attachment)
        next = attachment.nextInTable
      }
      var bit: UInt32 = mask ^ (mask >> 1)
      // This bucket hasn't been split by the highest bit.
      if position | bit >= bucketCount { bit >>= 1 }
      while position & bit != 0 {
        position ^= bit
        bit >>= 1
      }
      cursor = bit == 0 ? nil : position | bit
    }
    return found
  }
}
