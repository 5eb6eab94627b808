import AloftRaft
import AloftSystem

/// Carries out the steps of the log's storage, in one directory.
@safe
final class LogFiles: DiskReader, @unchecked Sendable {
  // @unchecked: one thread uses it, which may block.
  private let directory: LogDirectory
  private let room: LogRoom
  /// It is for snapshots, which leave room for the log.
  private let isPatient: Bool
  /// The file that was written last; the next write is probably to the same one.
  private var opened: (name: String, descriptor: Int32)?
  private var direct: DirectWriter?

  init(_ directory: LogDirectory, _ room: LogRoom, isPatient: Bool) {
    (self.directory, self.room, self.isPatient) = (directory, room, isPatient)
  }

  deinit { close() }

  private func close() {
    if let opened { _ = Glibc.close(opened.descriptor) }
    opened = nil
    direct?.close()
  }

  private func failure(_ what: String, _ name: String) -> DiskFailure {
    let status = errno
    let reason = unsafe String(cString: strerror(status))
    return DiskFailure(
      isFull: status == ENOSPC || status == EDQUOT, "\(what) \(directory.path)/\(name): \(reason)")
  }

  // MARK: At the start

  func names() throws(DiskFailure) -> [String] {
    guard let names = DirectoryNames.all(directory.descriptor) else {
      throw failure("reading", "")
    }
    return names
  }

  func size(of file: String) throws(DiskFailure) -> UInt64 {
    guard let size: UInt64 = directory.size(of: file) else { throw failure("looking at", file) }
    return size
  }

  func read(_ file: String, at offset: UInt64, count: Int) throws(DiskFailure) -> [UInt8] {
    let descriptor = unsafe openat(directory.descriptor, file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
    guard descriptor >= 0 else { throw failure("reading", file) }
    defer { _ = Glibc.close(descriptor) }
    var isRead = true
    let bytes = unsafe [UInt8](unsafeUninitializedCapacity: max(count, 1)) { buffer, length in
      while length < count {
        let some = unsafe pread(
          descriptor, buffer.baseAddress! + length, count - length, off_t(offset) + off_t(length))
        if some < 0, errno == EINTR { continue }
        if some < 0 { isRead = false }
        if some <= 0 { break }
        length += some
      }
    }
    guard isRead else { throw failure("reading", file) }
    return bytes
  }

  // MARK: Steps

  /// Carries out the steps in order, up to the first that fails. Returns what the last one has
  /// read.
  func carryOut(_ steps: [DiskStep]) throws(DiskFailure) -> [UInt8] {
    var bytes: [UInt8] = []
    for step in steps { bytes = try carryOut(step) }
    return bytes
  }

  private func carryOut(_ step: DiskStep) throws(DiskFailure) -> [UInt8] {
    switch step {
    case .write(let name, let offset, let bytes): try write(name, offset, bytes)
    case .writeThrough(let name, let blocks): try writeThrough(name, blocks)
    case .cut(let name, let length):
      guard ftruncate(try open(name), off_t(length)) == 0 else { throw failure("cutting", name) }
    case .sync(let name):
      // Syncs the length, but not the times.
      guard fdatasync(try open(name)) == 0 else { throw failure("syncing", name) }
    case .rename(let from, let to):
      close()
      let directory = directory.descriptor
      guard unsafe renameat(directory, from, directory, to) == 0 else {
        throw failure("renaming", from)
      }
      room.snapshotsChanged()
    case .remove(let name):
      if opened?.name == name { close() }
      guard unsafe unlinkat(directory.descriptor, name, 0) == 0 || errno == ENOENT else {
        throw failure("removing", name)
      }
      room.snapshotsChanged()
    case .syncNames:
      guard fsync(directory.descriptor) == 0 else { throw failure("syncing", "") }
    case .read(let name, let offset, let count): return try read(name, at: offset, count: count)
    }
    return []
  }

  private func open(_ name: String) throws(DiskFailure) -> Int32 {
    if let opened, opened.name == name { return opened.descriptor }
    close()
    let descriptor = unsafe openat(
      directory.descriptor, name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard descriptor >= 0 else { throw failure("opening", name) }
    opened = (name, descriptor)
    return descriptor
  }

  private func writeThrough(_ name: String, _ blocks: BlockWrite) throws(DiskFailure) {
    let writer: DirectWriter = direct ?? DirectWriter()
    direct = writer
    switch writer.write(blocks, to: name, in: directory.descriptor) {
    case .written: break
    case .failed: throw failure("writing", name)
    case .declined:
      try write(name, blocks.offset + UInt64(blocks.kept.count), blocks.records)
      _ = try carryOut(.sync(name))
    }
  }

  private func write(_ name: String, _ offset: UInt64, _ bytes: [UInt8]) throws(DiskFailure) {
    let descriptor = try open(name)
    if isPatient, !room.has(bytes.count) {
      errno = ENOSPC
      throw failure("writing", name)
    }
    var written = 0
    while written < bytes.count {
      let count = unsafe bytes.withUnsafeBytes {
        unsafe pwrite(
          descriptor, $0.baseAddress! + written, $0.count - written, off_t(offset) + off_t(written))
      }
      if count > 0 {
        written += count
      } else if count < 0, errno == EINTR || errno == ENOSPC && !isPatient && room.giveUp() {
        continue
      } else {
        if count == 0 { errno = ENOSPC }
        throw failure("writing", name)
      }
    }
  }

  // MARK: States

  /// Passes a snapshot's state on in parts, so that only this thread waits for the disk and sees
  /// its errors.
  func load(_ snapshot: StoredSnapshot, into load: SnapshotLoad) throws(DiskFailure) {
    let head: SnapshotHead = snapshot.head
    for number in 0..<head.pieces {
      let count: Int = head.bytes(ofPiece: number)
      let part: [UInt8] = try read(snapshot.name, at: head.offset(ofPiece: number), count: count)
      guard part.count == count else {
        errno = ENODATA
        throw failure("reading", snapshot.name)
      }
      guard load.take(part) else { return }
    }
  }
}
