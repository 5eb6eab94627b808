import AloftRaft
import AloftSystem
import Synchronization

/// The free space on the log's disk: for the present files, and for the next snapshot, without
/// which the log would grow for ever.
///
/// A reserve file is deleted when the disk is nearly full, so that writes under way, and the
/// snapshot that shortens the log, still fit. No new entries are accepted until the file could be
/// created again.
final class LogRoom: Sendable {
  private struct State {
    var hasReserve = false
    /// The sizes of the last two snapshots.
    var newest: UInt64 = 0
    var older: UInt64 = 0
    var isStale = true
  }

  private let directory: LogDirectory
  /// The size of the reserve, and the size that the log needs for its next files.
  private let reserve: UInt64
  private let margin: UInt64
  private let state = Mutex<State>(State())
  private let lastFree = Atomic<UInt64>(.max)

  init(_ directory: LogDirectory, _ options: RaftLogOptions) {
    self.directory = directory
    reserve = options.reserveBytes
    margin = 2 * UInt64(options.segmentBytes)
    if reserve > 0, size(of: LogDirectory.reserveFile) >= reserve {
      state.withLock { $0.hasReserve = true }
    }
  }

  private var free: UInt64? {
    var disk = statvfs()
    guard unsafe fstatvfs(directory.descriptor, &disk) == 0 else { return nil }
    let bytes: UInt64 = UInt64(disk.f_bavail) * UInt64(disk.f_frsize)
    lastFree.store(bytes, ordering: .relaxed)
    return bytes
  }

  /// The free space at the last look. Never waits.
  var freeBytes: UInt64? {
    let bytes: UInt64 = lastFree.load(ordering: .relaxed)
    return bytes == .max ? nil : bytes
  }

  /// Checks the free space, and deletes or creates the reserve file if necessary.
  func look() -> DiskRoom {
    guard let free, reserve > 0 else { return .plenty }
    return state.withLock { state in
      if state.isStale { measure(&state) }
      // The next snapshot may use the reserve, and the space of the older of the two snapshots.
      let usable = free + state.older + (state.hasReserve ? reserve : 0)
      let needed: UInt64 = state.newest == 0 ? 0 : state.newest + reserve / 2
      // A part of it may have been written already.
      let fits: Bool = usable >= needed || usable + size(of: LogRecovery.ownDraft) >= needed
      if state.hasReserve {
        if free >= reserve / 2 { return fits ? .plenty : .low }
        removeReserve(&state)
        return .low
      }
      if fits, free >= 2 * reserve, makeReserve(&state) { return .plenty }
      return free < reserve / 2 ? .full : .low
    }
  }

  /// Whether there is room for a piece of a snapshot: the log has priority. If no older snapshot
  /// can be deleted for it, the reserve is.
  func has(_ bytes: Int) -> Bool {
    let wanted = UInt64(bytes) + margin
    guard let free, free < wanted else { return true }
    return state.withLock { state in
      if state.isStale { measure(&state) }
      guard state.older == 0, state.hasReserve else { return false }
      removeReserve(&state)
      return free + reserve >= wanted
    }
  }

  /// Frees space for the log itself. Returns false when there is nothing left to delete.
  func giveUp() -> Bool {
    state.withLock { state in
      defer { removeReserve(&state) }
      return state.hasReserve
    }
  }

  /// The sizes of the snapshots have to be read again.
  func snapshotsChanged() { state.withLock { $0.isStale = true } }

  private func measure(_ state: inout State) {
    let names = (DirectoryNames.all(directory.descriptor) ?? []).compactMap(SnapshotHead.index)
    let sizes = names.sorted(by: >).prefix(2).map { size(of: SnapshotHead.name($0)) }
    (state.newest, state.older) = (sizes.first ?? 0, sizes.count > 1 ? sizes[1] : 0)
    state.isStale = false
  }

  private func size(of name: String) -> UInt64 { directory.size(of: name) ?? 0 }

  private func makeReserve(_ state: inout State) -> Bool {
    let name = LogDirectory.reserveFile
    let file = unsafe openat(
      directory.descriptor, name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard file >= 0 else { return false }
    state.hasReserve = posix_fallocate(file, 0, off_t(reserve)) == 0
    close(file)
    if !state.hasReserve { unsafe unlinkat(directory.descriptor, name, 0) }
    return state.hasReserve
  }

  private func removeReserve(_ state: inout State) {
    guard state.hasReserve else { return }
    unsafe unlinkat(directory.descriptor, LogDirectory.reserveFile, 0)
    state.hasReserve = false
  }
}
