/// An append as a write of whole blocks, which can bypass the page cache.
package struct BlockWrite: Hashable, Sendable {
  /// The beginning of a block.
  package let offset: UInt64
  /// What the file has from there on. It is written again unchanged, so tearing can't harm it.
  package let kept: [UInt8]
  /// The new bytes. A disk may write these alone.
  package let records: [UInt8]
  /// Zeros follow the records up to this length, a multiple of the block's size.
  package let length: Int
}

/// The sizes by which the log's files are written in blocks.
package struct BlockLayout: Hashable, Sendable {
  /// A multiple of the sectors of common disks.
  package var blockBytes: Int = 4_096
  /// A shorter file gets plain appends, so that a quiet log takes no more room than it needs.
  package var fileBytesMin: Int = 64 << 10
  /// The zeros that are written ahead at a time. One batch waits for them.
  package var aheadBytes: Int = 256 << 10

  package init() {}
}

/// Turns batches into durable appends to one file.
///
/// A sync that changes a file's length also has to write the file system's metadata. So zeros are
/// written ahead, and most batches overwrite them. Recovery, also that of earlier releases, takes
/// the zeros for a torn end. Only the last file may have one, so they go before another is begun.
struct BlockAppender: Sendable {
  private let name: String
  private let layout: BlockLayout?
  /// The end of the records, and that of the zeros.
  private(set) var end: Int = 0
  private var length: Int = 0
  /// Until the records reach this, a large batch is too recent for more zeros.
  private var zerosFrom: Int = 0
  /// The records' bytes in their last block, unless that is full.
  private var tail: [UInt8] = []

  /// - Parameters:
  ///   - name: a file that doesn't exist yet.
  ///   - layout: nil for plain appends.
  init(_ name: String, layout: BlockLayout?) {
    self.name = name
    self.layout = layout
  }

  /// The steps after which these bytes are on disk.
  mutating func append(_ records: [UInt8]) -> [DiskStep] {
    let start: Int = end
    let kept: [UInt8] = tail
    end += records.count
    let tailBytes: Int = end % (layout?.blockBytes ?? 1)
    tail = tailBytes > records.count ? kept + records : Array(records.suffix(tailBytes))
    guard let layout, start >= layout.fileBytesMin else {
      return [.write(name, at: UInt64(start), records), .sync(name)]
    }
    var limit: Int = end + (layout.blockBytes - tailBytes) % layout.blockBytes
    // Zeros double the bytes that are written, which pays only if several batches fit into them.
    // A disk at its limit gets large batches and small ones in turn.
    if records.count > layout.aheadBytes / 8 { zerosFrom = end + layout.aheadBytes }
    if limit > length, end >= zerosFrom { limit += layout.aheadBytes }
    length = max(length, limit)
    let offset: Int = start - kept.count
    precondition(offset.isMultiple(of: layout.blockBytes), "a write begins within a block")
    let write = BlockWrite(
      offset: UInt64(offset), kept: kept, records: records, length: limit - offset)
    return [.writeThrough(name, write)]
  }

  /// The steps after which the file on disk ends with its records.
  mutating func trim() -> [DiskStep] {
    defer { length = end }
    return length > end ? [.cut(name, to: UInt64(end)), .sync(name)] : []
  }
}
