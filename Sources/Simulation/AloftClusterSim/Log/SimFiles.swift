package import AloftRaft
package import AloftSimRandom

/// A directory on a simulated disk: what the process reads, and what remains after a loss of power.
/// Until a file is synced, its writes reach the disk in any order, in part or not at all; the same
/// holds for names.
package struct SimFiles: DiskReader, Sendable {
  private enum Change: Sendable {
    case write(Int, [UInt8])
    case cut(Int)
  }

  private struct File: Sendable {
    var bytes: [UInt8] = []
    var onDisk: [UInt8] = []
    var unsynced: [Change] = []
  }

  private enum NameChange: Sendable {
    case make(String, Int)
    case rename(String, String)
    case remove(String)
  }

  private var files: [File] = []
  /// The names of the files that have one.
  private var table: [(name: String, file: Int)] = []
  private var tableOnDisk: [(name: String, file: Int)] = []
  private var unsyncedNames: [NameChange] = []
  /// This number of the next syncs fail, and their writes are lost without another error.
  package var failingSyncs = 0
  package var failingWrites = 0
  /// Writes of snapshots fail.
  package var isFull = false
  /// Of a write of blocks only the records are written, as without direct writes.
  package var declinesBlocks: Bool = false
  private static let sector = 512

  package init() {}

  // MARK: For a start

  package func names() -> [String] { table.map(\.name).sorted() }

  package func size(of file: String) -> UInt64 {
    UInt64(place(file).map { files[$0].bytes.count } ?? 0)
  }

  package func read(_ file: String, at offset: UInt64, count: Int) -> [UInt8] {
    guard let place = place(file) else { return [] }
    let bytes = files[place].bytes
    let start = min(Int(offset), bytes.count)
    return Array(bytes[start..<min(start + count, bytes.count)])
  }

  private func place(_ name: String) -> Int? { table.first { $0.name == name }?.file }

  // MARK: Steps

  /// Returns what was read. `part`: at most this number of a write's bytes is written.
  package mutating func carryOut(
    _ step: DiskStep, part: Int = .max
  ) throws(DiskFailure) -> [UInt8] {
    switch step {
    case .write(let name, let offset, let bytes):
      if isFull, name.hasPrefix("snapshot") { throw DiskFailure(isFull: true, "no space left") }
      if failingWrites > 0 {
        failingWrites -= 1
        throw DiskFailure("writing \(name): input/output error")
      }
      let sent = part < bytes.count ? Array(bytes[..<part]) : bytes
      change(file(name), .write(Int(offset), sent))
    case .writeThrough(let name, let blocks): try writeThrough(name, blocks, part: part)
    case .cut(let name, let length): change(file(name), .cut(Int(length)))
    case .sync(let name): try sync(file(name), name)
    case .rename(let from, let to):
      Self.apply(.rename(from, to), to: &table)
      unsyncedNames.append(.rename(from, to))
    case .remove(let name):
      guard place(name) != nil else { break }
      Self.apply(.remove(name), to: &table)
      unsyncedNames.append(.remove(name))
    case .syncNames:
      tableOnDisk = table
      unsyncedNames = []
      for place in files.indices where !table.contains(where: { $0.file == place }) {
        files[place] = File()
      }
    case .read(let name, let offset, let count): return read(name, at: offset, count: count)
    }
    return []
  }

  /// With a `part` it is interrupted, and nothing is synced.
  private mutating func writeThrough(
    _ name: String, _ blocks: BlockWrite, part: Int
  ) throws(DiskFailure) {
    var bytes: [UInt8] = blocks.kept + blocks.records
    bytes += [UInt8](repeating: 0, count: blocks.length - bytes.count)
    let step: DiskStep =
      declinesBlocks
      ? .write(name, at: blocks.offset + UInt64(blocks.kept.count), blocks.records)
      : .write(name, at: blocks.offset, bytes)
    // O_DSYNC says nothing of earlier writes.
    let earlier: [Change] = files[file(name)].unsynced
    _ = try carryOut(step, part: part)
    guard part == .max else { return }
    files[file(name)].unsynced.removeFirst(earlier.count)
    try sync(file(name), name)
  }

  private mutating func file(_ name: String) -> Int {
    if let place = place(name) { return place }
    files.append(File())
    Self.apply(.make(name, files.count - 1), to: &table)
    unsyncedNames.append(.make(name, files.count - 1))
    return files.count - 1
  }

  private mutating func change(_ place: Int, _ change: Change) {
    Self.apply(change, to: &files[place].bytes)
    files[place].unsynced.append(change)
  }

  private mutating func sync(_ place: Int, _ name: String) throws(DiskFailure) {
    let changes = files[place].unsynced
    files[place].unsynced = []
    if failingSyncs > 0 {
      failingSyncs -= 1
      throw DiskFailure("syncing \(name): input/output error")
    }
    for change in changes { Self.apply(change, to: &files[place].onDisk) }
  }

  private static func apply(_ change: Change, to bytes: inout [UInt8]) {
    switch change {
    case .cut(let length):
      if length < bytes.count { bytes.removeLast(bytes.count - length) }
    case .write(let offset, let new):
      if offset == bytes.count { return bytes.append(contentsOf: new) }
      let end = offset + new.count
      if end > bytes.count { bytes += [UInt8](repeating: 0, count: end - bytes.count) }
      bytes.replaceSubrange(offset..<end, with: new)
    }
  }

  private static func apply(_ change: NameChange, to names: inout [(name: String, file: Int)]) {
    switch change {
    case .make(let name, let file):
      names.removeAll { $0.name == name }
      names.append((name, file))
    case .remove(let name): names.removeAll { $0.name == name }
    case .rename(let from, let to):
      guard let file = names.first(where: { $0.name == from })?.file else { return }
      names.removeAll { $0.name == from || $0.name == to }
      names.append((to, file))
    }
  }

  // MARK: Faults

  /// A loss of power: any sectors of unsynced writes may be on the disk.
  package mutating func losePower(_ random: inout SimRandom) {
    for change in unsyncedNames where random.chance(50) { Self.apply(change, to: &tableOnDisk) }
    var kept: [File] = []
    for place in tableOnDisk.indices {
      var file = files[tableOnDisk[place].file]
      let mood = random.below(3)
      for change in file.unsynced where mood > 0 {
        if case .write(let offset, let bytes) = change, mood == 1 {
          Self.tear(offset, bytes, into: &file.onDisk, &random)
        } else if random.chance(70) {
          Self.apply(change, to: &file.onDisk)
        }
      }
      kept.append(File(bytes: file.onDisk, onDisk: file.onDisk))
      tableOnDisk[place].file = kept.count - 1
    }
    (files, table, unsyncedNames) = (kept, tableOnDisk, [])
  }

  private static func tear(
    _ offset: Int, _ bytes: [UInt8], into file: inout [UInt8], _ random: inout SimRandom
  ) {
    var at = 0
    while at < bytes.count {
      let end = min(bytes.count, at + sector - (offset + at) % sector)
      if random.chance(50) { apply(.write(offset + at, Array(bytes[at..<end])), to: &file) }
      at = end
    }
  }

  /// Changes one byte of a file.
  package mutating func damage(_ name: String, at offset: Int) {
    guard let place = place(name), offset < files[place].bytes.count else { return }
    files[place].bytes[offset] ^= 0x10
    if offset < files[place].onDisk.count { files[place].onDisk[offset] ^= 0x10 }
  }
}

extension DiskStep {
  /// The new bytes of a write.
  var written: [UInt8]? {
    switch self {
    case .write(_, _, let bytes): bytes
    case .writeThrough(_, let blocks): blocks.records
    default: nil
    }
  }
}

extension BlockLayout {
  /// For the small files of simulators. A block has two sectors, so that it can tear.
  package static var simulated: BlockLayout {
    var layout = BlockLayout()
    layout.blockBytes = 1_024
    layout.fileBytesMin = 1_800
    layout.aheadBytes = 1_024
    return layout
  }
}
