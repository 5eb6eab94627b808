import AloftRaft
import AloftSystem

/// A log that libraft has written, read without libraft. Nothing in its folder is changed.
package struct StoredLog: SurvivingLog {
  /// Snapshots, the newest first.
  private let snapshots: [Snapshot]
  private let files: [File]
  private let folder: String
  let writtenAt: Int

  struct Snapshot {
    var term: UInt64
    var index: UInt64
    var name: String
  }

  /// What was found in a log.
  struct Findings {
    var end = End()
    /// Sentences about damaged or missing parts.
    var faults: [String] = []
    /// False when entries are missing, or may differ from those that were agreed on.
    var isWhole = true
  }

  /// Entries from `first` on; files in use have no numbers yet.
  private struct File {
    var first: UInt64?
    var last: UInt64 = 0
    var order: UInt64 = 0
    var name: String
  }

  /// The end of a log: of two logs, the one with the higher last term is more recent, then the
  /// longer one.
  package struct End: Comparable {
    var term: UInt64 = 0
    var index: UInt64 = 0

    package static func < (a: Self, b: Self) -> Bool { (a.term, a.index) < (b.term, b.index) }
  }

  package init(_ folder: String) throws(NodeError) {
    self.folder = folder
    let names = FileBytes.names(in: folder)
    guard names.contains(where: { $0 == MemberFile.name || $0.hasPrefix("log-") }) else {
      throw NodeError(
        "\(folder) has no log that this version can read: name a node's data directory")
    }
    snapshots = names.compactMap { name in
      let parts = name.split(separator: "-", omittingEmptySubsequences: false)
      guard parts.count == 4, parts[0] == "snapshot", let term = UInt64(parts[1]),
        let index = UInt64(parts[2]), UInt64(parts[3]) != nil, names.contains(name + ".meta")
      else { return nil }
      return Snapshot(term: term, index: index, name: name)
    }.sorted { ($0.term, $0.index, $0.name) > ($1.term, $1.index, $1.name) }
    files = Self.files(names)
    writtenAt =
      names.map { name in
        var status = stat()
        return unsafe stat("\(folder)/\(name)", &status) == 0 ? status.st_mtim.tv_sec : 0
      }.max() ?? 0
  }

  private static func files(_ names: [String]) -> [File] {
    var (closed, open): ([File], [File]) = ([], [])
    for name in names {
      let parts = name.split(separator: "-", omittingEmptySubsequences: false)
      guard parts.count == 2, let second = UInt64(parts[1]) else { continue }
      if parts[0] == "open" {
        open.append(File(order: second, name: name))
      } else if let first = UInt64(parts[0]) {
        closed.append(File(first: first, last: second, name: name))
      }
    }
    closed.sort { ($0.first ?? 0, $0.last) < ($1.first ?? 0, $1.last) }
    // An interrupted truncation has left both the original file and the shortened one.
    closed = closed.enumerated().filter { at, file in
      at + 1 == closed.count || closed[at + 1].first != file.first
    }.map(\.element)
    return closed + open.sorted { $0.order < $1.order }
  }

  // MARK: Reading

  package func replay(
    restore: (UInt64, UnsafeRawBufferPointer) -> Bool,
    apply: (UInt64, UnsafeRawBufferPointer) throws(NodeError) -> Void
  ) throws(NodeError) -> (end: End, faults: [String]) {
    let found = unsafe try read(
      snapshot: { (snapshot, state) in unsafe restore(snapshot.index, state) },
      entry: { (index, entry) throws(NodeError) in
        if entry.kind == .command { unsafe try apply(index, entry.bytes) }
      })
    return (found.end, found.faults)
  }

  /// Calls `snapshot` with the newest undamaged snapshot, and with older ones until it returns
  /// true, then `entry` with each later entry.
  func read(
    snapshot restore: (Snapshot, UnsafeRawBufferPointer) throws(NodeError) -> Bool,
    entry apply: (UInt64, StoredEntry) throws(NodeError) -> Void
  ) throws(NodeError) -> Findings {
    var found = Findings()
    for snapshot in snapshots {
      if unsafe try load(snapshot, restore) {
        found.end = End(term: snapshot.term, index: snapshot.index)
        break
      }
      found.faults.append("the snapshot \(folder)/\(snapshot.name) is damaged, and was skipped")
    }
    let covered = found.end.index
    var next = files.first?.first ?? covered + 1
    for file in files {
      if let first = file.first {
        if file.last <= covered {
          next = file.last + 1
          continue
        }
        if first < next, next > covered + 1 {
          found.isWhole = false
          found.faults.append(
            "entry \(first) is there twice, and the first one was taken: a truncation of the log "
              + "never reached the disk")
        }
        next = first
      }
      // A file that a truncation has made useless, or one behind a gap, can't be interpreted.
      guard next <= found.end.index + 1 else {
        found.isWhole = false
        found.faults.append(
          "entries \(found.end.index + 1) to \(next - 1) are missing, and later ones are left out")
        break
      }
      let mapped = try MappedFile("\(folder)/\(file.name)")
      let isWhole = unsafe try mapped.withBytes { bytes throws(NodeError) in
        try unsafe read(bytes, &next, &found.end, apply)
      }
      if file.first != nil, !isWhole || next != file.last + 1 {
        found.isWhole = false
        found.faults.append(
          "the log's file \(folder)/\(file.name) is damaged; later entries are left out")
        break
      }
    }
    return found
  }

  private func load(
    _ snapshot: Snapshot,
    _ restore: (Snapshot, UnsafeRawBufferPointer) throws(NodeError) -> Bool
  ) throws(NodeError) -> Bool {
    let beside = "\(folder)/snapshot-\(snapshot.term)-\(snapshot.index)"
    let sum = try SmallFile.read(
      "snapshot-\(snapshot.term)-\(snapshot.index).sum", in: folder, most: 33)
    var file = try MappedFile("\(folder)/\(snapshot.name)")
    // A large state has a file of its own; the bytes in its place aren't a state.
    let isApart = unsafe try file.withBytes { bytes throws(NodeError) in
      unsafe bytes.count == 16 && bytes.prefix(8).allSatisfy { $0 == 0xFF }
    }
    if isApart {
      guard unsafe access(beside + ".state", R_OK) == 0 else { return false }
      file = try MappedFile(beside + ".state")
    }
    return unsafe try file.withBytes { bytes throws(NodeError) in
      guard unsafe LibraftFiles.isSound(bytes, sum: sum), let own = unsafe Self.unframed(bytes)
      else {
        return false
      }
      return unsafe try restore(snapshot, own)
    }
  }

  /// The bytes that follow their own length; nil when the length doesn't match.
  fileprivate static func unframed(_ bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard bytes.count >= 8 else { return nil }
    let length = unsafe UInt64(littleEndian: bytes.loadUnaligned(as: UInt64.self))
    guard length <= UInt64(bytes.count - 8) else { return nil }
    return unsafe UnsafeRawBufferPointer(rebasing: bytes[8..<8 + Int(length)])
  }

  /// Reads the entries of a file. Returns false when it doesn't end with a valid entry, as is
  /// possible for files in use.
  private func read(
    _ file: UnsafeRawBufferPointer, _ next: inout UInt64, _ end: inout End,
    _ apply: (UInt64, StoredEntry) throws(NodeError) -> Void
  ) throws(NodeError) -> Bool {
    var at = 8
    while at < file.count {
      guard let batch = unsafe Batch(file, at) else { return false }
      for number in 0..<batch.count {
        if next > end.index {
          guard let entry = unsafe batch.entry(number, in: file) else { return false }
          end = End(term: entry.term, index: next)
          try apply(next, entry)
        }
        next += 1
      }
      at = batch.end
    }
    return true
  }

  /// Entries that were written together: a checksum of their heads, one of their bytes, their
  /// number, the heads, the bytes.
  @safe
  private struct Batch {
    let count: Int
    let end: Int
    private let heads: Int
    private let offsets: [Int]

    private static let headBytes = 16

    init?(_ file: UnsafeRawBufferPointer, _ at: Int) {
      guard file.count - at >= 16 else { return nil }
      let count = unsafe file.number(UInt64.self, at + 8)
      // libraft's own limit.
      guard count > 0, count <= (8 << 20) / 32 else { return nil }
      heads = at + 16
      let bytes = heads + Int(count) * Self.headBytes
      guard bytes <= file.count,
        unsafe LibraftFiles.crc(UnsafeRawBufferPointer(rebasing: file[at + 8..<bytes]))
          == file.number(UInt32.self, at)
      else { return nil }
      var offsets = [bytes]
      for number in 0..<Int(count) {
        let length = unsafe file.number(UInt32.self, heads + number * Self.headBytes + 12)
        offsets.append(offsets[number] + Int(length))
      }
      self.count = Int(count)
      self.offsets = offsets
      end = offsets[self.count]
      guard end <= file.count,
        unsafe LibraftFiles.crc(UnsafeRawBufferPointer(rebasing: file[bytes..<end]))
          == file.number(UInt32.self, at + 4)
      else { return nil }
    }

    /// Nil for an entry of an unknown kind.
    func entry(_ number: Int, in file: UnsafeRawBufferPointer) -> StoredEntry? {
      let head = heads + number * Self.headBytes
      let range = offsets[number]..<offsets[number + 1]
      var bytes = unsafe UnsafeRawBufferPointer(rebasing: file[range])
      let kind: LogEntry.Kind
      switch unsafe file[head + 8] {
      case 1:
        guard let own = unsafe StoredLog.unframed(bytes) else { return nil }
        kind = .command
        unsafe bytes = own
      case 2: kind = .barrier
      case 3: kind = .members
      default: return nil
      }
      return unsafe StoredEntry(
        term: file.number(UInt64.self, head), kind: kind, bytes: bytes)
    }
  }
}

/// An entry of a log that libraft has written; valid while its file is read.
@safe
struct StoredEntry {
  let term: UInt64
  let kind: LogEntry.Kind
  /// The bytes of a command; those of a configuration are read by ``LibraftFiles/members(_:)``.
  let bytes: UnsafeRawBufferPointer
}

extension UnsafeRawBufferPointer {
  fileprivate func number<Number: FixedWidthInteger>(_ type: Number.Type, _ at: Int) -> Number {
    unsafe Number(littleEndian: loadUnaligned(fromByteOffset: at, as: type))
  }
}
