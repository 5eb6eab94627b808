/// The storage's operations on a disk: files with names in one directory. The steps of one piece of
/// work are carried out in order, up to the first that fails.
package enum DiskStep: Hashable, Sendable {
  /// Creates the file if it doesn't exist. Until `sync`, any part of the write may be missing on
  /// the disk.
  case write(String, at: UInt64, [UInt8])
  /// A write and its `sync` in one, to a file of which all earlier writes are on disk.
  case writeThrough(String, BlockWrite)
  case cut(String, to: UInt64)
  /// The file's bytes and length are on disk; its name may not be.
  case sync(String)
  case rename(String, to: String)
  case remove(String)
  /// The names of all files are on disk.
  case syncNames
  /// The only step with a result, and the last one of its work.
  case read(String, at: UInt64, count: Int)
}

/// The work of one lane is done in order; lanes don't wait for each other.
package enum DiskLane: Hashable, Sendable, CaseIterable {
  /// Entries, terms and votes, which others wait for.
  case log
  case snapshots
}

/// The free space on the log's disk.
package enum DiskRoom: Hashable, Sendable {
  case plenty
  /// There is room for the work in progress, and for the snapshot that shortens the log: no new
  /// entries are accepted, and a leader hands over.
  case low
  /// The log doesn't grow, whichever node leads.
  case full
}

/// The reason why the disk didn't carry out a step.
package struct DiskFailure: Error, Hashable, Sendable {
  /// The disk is full, but not faulty.
  package var isFull: Bool
  /// What has failed, and the system's reason.
  package var text: String

  package init(isFull: Bool = false, _ text: String) {
    self.isFull = isFull
    self.text = text
  }
}

/// Reads a directory at the start, when nothing else uses it.
package protocol DiskReader {
  func names() throws(DiskFailure) -> [String]
  func size(of file: String) throws(DiskFailure) -> UInt64
  /// Returns fewer bytes at the file's end.
  func read(_ file: String, at: UInt64, count: Int) throws(DiskFailure) -> [UInt8]
}

/// The reason why a directory can't be used: a sentence that says what to do.
package struct StorageDamage: Error, Hashable, Sendable, CustomStringConvertible {
  package let description: String

  init(_ description: String) { self.description = description }

  /// Entries or votes that were confirmed are missing, so the node may not continue with its
  /// identity.
  static func lost(_ what: String) -> StorageDamage {
    StorageDamage(
      "\(what) This node has lost what it had confirmed. Keep its directory, which may be the "
        + "last copy. If a majority of the others is up, move it aside, and let the node join "
        + "again; if they are lost, `aloft-node recover` saves what is readable.")
  }
}
