import AloftRaft

/// The log of a stopped node, in Aloft's files or in libraft's.
protocol SurvivingLog {
  /// When any of its files was last written, in seconds since 1970.
  var writtenAt: Int { get }

  /// Reports the newest undamaged snapshot, if there is one, and each later entry.
  ///
  /// - Parameters:
  ///   - restore: gets the snapshot's index and state; returns false if it can't be read.
  ///   - apply: gets an entry's index and bytes.
  /// - Returns: the last entry, and the missing or damaged parts, if there are any.
  func replay(
    restore: (UInt64, UnsafeRawBufferPointer) -> Bool,
    apply: (UInt64, UnsafeRawBufferPointer) throws(NodeError) -> Void
  ) throws(NodeError) -> (end: StoredLog.End, faults: [String])
}

/// A log that Aloft's own engine has written.
package struct OwnLog: SurvivingLog {
  private let folder: String
  let writtenAt: Int

  /// Nil when libraft has written it.
  package init?(_ folder: String, writtenAt: Int) throws(NodeError) {
    // The member's file may be the one that is damaged.
    if !FileBytes.names(in: folder).contains(where: { $0.hasPrefix("log-") }) {
      let file = try SmallFile.read(MemberFile.name, in: folder, most: MemberFile.bytesMax) ?? []
      guard MemberFile(file).layout == .aloft else { return nil }
    }
    (self.folder, self.writtenAt) = (folder, writtenAt)
  }

  package func replay(
    restore: (UInt64, UnsafeRawBufferPointer) -> Bool,
    apply: (UInt64, UnsafeRawBufferPointer) throws(NodeError) -> Void
  ) throws(NodeError) -> (end: StoredLog.End, faults: [String]) {
    let found: LogSalvage
    do {
      found = try LogSalvage(FolderReader(folder: folder))
    } catch {
      let reason = (error as? DiskFailure)?.text ?? "\(error)"
      throw NodeError("the log in \(folder) can't be read: \(reason)")
    }
    if let head = found.snapshot {
      let file = try MappedFile("\(folder)/\(SnapshotHead.name(head.index))")
      let isRead = unsafe try file.withBytes { (bytes) throws(NodeError) in
        let state = unsafe bytes[SnapshotHead.bytes..<SnapshotHead.bytes + Int(head.length)]
        return unsafe restore(head.index, UnsafeRawBufferPointer(rebasing: state))
      }
      guard isRead else {
        throw NodeError("the snapshot in \(folder) is of a later version: recover it with that one")
      }
    }
    for (index, stored) in zip(found.first..., found.entries) where stored.kind == .command {
      let entry = stored.bytes
      // `withUnsafeBytes` doesn't pass on typed errors.
      var failure: NodeError?
      unsafe entry.withUnsafeBytes { bytes in
        do throws(NodeError) { try unsafe apply(index, bytes) } catch { failure = error }
      }
      if let failure { throw failure }
    }
    let end = StoredLog.End(
      term: found.entries.last?.term ?? found.snapshot?.term ?? 0,
      index: found.first - 1 + UInt64(found.entries.count))
    return (end, found.faults.map { "in \(folder), \($0)" })
  }
}

/// Reads a folder to which no node writes.
private struct FolderReader: DiskReader {
  let folder: String

  func names() throws(DiskFailure) -> [String] { FileBytes.names(in: folder) }

  func size(of file: String) throws(DiskFailure) -> UInt64 {
    unsafe try mapped(file) { UInt64($0.count) }
  }

  func read(_ file: String, at offset: UInt64, count: Int) throws(DiskFailure) -> [UInt8] {
    unsafe try mapped(file) { bytes in
      let start = Int(min(offset, UInt64(bytes.count)))
      return unsafe Array(bytes[start..<min(bytes.count, start + count)])
    }
  }

  private func mapped<Value>(
    _ file: String, _ body: (UnsafeRawBufferPointer) -> Value
  ) throws(DiskFailure) -> Value {
    do throws(NodeError) {
      return unsafe try MappedFile("\(folder)/\(file)").withBytes { bytes throws(NodeError) in
        unsafe body(bytes)
      }
    } catch {
      throw DiskFailure(error.description)
    }
  }
}
