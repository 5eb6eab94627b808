import AloftRaft
import AloftSystem

/// A log's directory and the two threads that write to it: one for entries, terms and votes, which
/// others wait for, and one for snapshots, which take longer.
///
/// Results are reported on those threads.
final class LogDisk: LogStorage {
  private let directory: LogDirectory
  private let room: LogRoom
  private let log: DiskThread
  private let snapshots: DiskThread
  private let logFiles: LogFiles
  private let snapshotFiles: LogFiles

  /// Locks the directory, and reads nothing yet.
  init(_ options: RaftLogOptions) throws(RaftLogError) {
    directory = try LogDirectory(options, isOurs: LogRecovery.isOurs)
    room = LogRoom(directory, options)
    logFiles = LogFiles(directory, room, isPatient: false)
    snapshotFiles = LogFiles(directory, room, isPatient: true)
    log = try DiskThread()
    do throws(RaftLogError) {
      snapshots = try DiskThread(named: "aloft-snapshot")
    } catch {
      log.end()
      throw error
    }
  }

  var freeBytes: UInt64? { room.freeBytes }

  func memberOptions(_ options: RaftLogOptions) -> MemberOptions {
    options.forMember(isFounding: directory.isFounding)
  }

  private func thread(_ lane: DiskLane) -> DiskThread { lane == .log ? log : snapshots }
  private func files(_ lane: DiskLane) -> LogFiles { lane == .log ? logFiles : snapshotFiles }

  func read(_ told: @escaping @Sendable (LogRecovery?, String) -> Void) {
    log.run { [self] in
      do {
        try directory.prepare()
        var found = try LogRecovery(logFiles)
        try found.check(against: directory.mark)
        told(found, "")
      } catch let refusal as RaftLogError {
        told(nil, refusal.message)
      } catch let damage as StorageDamage {
        told(nil, "\(directory.path): \(damage)")
      } catch {
        let text = (error as? DiskFailure)?.text ?? "\(error)"
        told(nil, "The log in \(directory.path) can't be read (\(text)): check its disk.")
      }
    }
  }

  func carryOut(
    _ lane: DiskLane, _ steps: [DiskStep],
    _ told: @escaping @Sendable (Result<[UInt8], DiskFailure>, DiskRoom) -> Void
  ) {
    thread(lane).run { [self] in
      let files = files(lane)
      let result = Result { () throws(DiskFailure) in try files.carryOut(steps) }
      told(result, room.look())
    }
  }

  func load(
    _ snapshot: StoredSnapshot, into load: SnapshotLoad,
    _ told: @escaping @Sendable (Result<Void, DiskFailure>) -> Void
  ) {
    snapshots.run { [self] in
      told(Result { () throws(DiskFailure) in try snapshotFiles.load(snapshot, into: load) })
    }
  }

  func look(_ told: @escaping @Sendable (DiskRoom, _ deleted: String?) -> Void) {
    log.run { [self] in told(room.look(), directory.isDeleted ? directory.path : nil) }
  }

  func renew() { log.run { [self] in directory.write("") } }

  func keep(_ mark: LogMark) { log.run { [self] in directory.write(mark) } }

  func close(_ told: @escaping @Sendable () -> Void) {
    log.run { [self] in
      snapshots.run { [self] in
        directory.close()
        told()
      }
      snapshots.end()
    }
    log.end()
  }
}
