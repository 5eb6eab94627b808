import AloftMembership
import AloftRaft
import AloftSystem
import CAloftSystem

/// Converts a log of libraft to one of Aloft's own engine, while its node is stopped. Entries keep
/// their places and terms, and votes are kept: a cluster continues when all its nodes are
/// converted.
package enum LogConversion {
  /// The place of the former log: `log.libraft` for `log`.
  package static func former(_ directory: String) -> String { directory + ".libraft" }

  /// Converts the log of the node with this data directory.
  package static func convert(node directory: String) throws(NodeError) {
    let store = try NodeStore(directory)
    defer { store.close() }
    guard let identity = try store.read() else {
      throw NodeError("\(directory) has no log yet: start the node with the engine aloft")
    }
    do throws(RaftLogError) {
      try convert(RaftLogOptions(node: identity.id, directory: store.logDirectory))
    } catch {
      throw NodeError(error.message)
    }
  }

  /// Blocks. The result is either the old log or the new one, even if the process is interrupted.
  package static func convert(_ options: RaftLogOptions) throws(RaftLogError) {
    let (path, former) = (options.directory, former(options.directory))
    if unsafe access(former, F_OK) == 0 {
      throw RaftLogError(
        errno: EEXIST, message: "\(former) is there from before: move it away.")
    }
    let lock = try lock(options)
    defer { close(lock) }
    var new = options
    new.directory = path + ".new"
    // The rest of an interrupted attempt.
    FileBytes.remove(new.directory)
    do throws(NodeError) {
      try copy(path, to: new, isArriving: MemberFile(lock).has("arriving"))
    } catch {
      FileBytes.remove(new.directory)
      throw RaftLogError(errno: EIO, message: error.description)
    }
    var owner = stat()
    if unsafe fstat(lock, &owner) == 0 { FileBytes.give(new.directory, to: owner) }
    let status = unsafe aloft__file_exchange(new.directory, path)
    guard status == 0, unsafe rename(new.directory, former) == 0 else {
      let reason = unsafe String(cString: strerror(status == 0 ? errno : -status))
      throw RaftLogError(
        errno: -status,
        message: "\(path) and \(new.directory) can't change places (\(reason)): check the disk.")
    }
  }

  /// Locks the former log's member file, so that no node uses it meanwhile.
  private static func lock(_ options: RaftLogOptions) throws(RaftLogError) -> Int32 {
    let path = options.directory
    func refusal(_ status: Int32, _ message: String) -> RaftLogError {
      RaftLogError(errno: status, message: message)
    }
    let file = unsafe open("\(path)/\(MemberFile.name)", O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
    guard file >= 0 else {
      let reason = unsafe String(cString: strerror(errno))
      throw refusal(errno, "\(path) has no log that can be read (\(reason)): name a node's data.")
    }
    let member = MemberFile(file)
    var error: RaftLogError?
    if flock(file, LOCK_EX | LOCK_NB) != 0 {
      error = refusal(EBUSY, "The log in \(path) is in use: stop its node first.")
    } else if member.engine == .aloft {
      error = refusal(EINVAL, "The engine aloft keeps the log in \(path) already.")
    } else if member.node != options.node {
      error = refusal(
        EINVAL,
        "\(path) doesn't hold the log of node \(options.node.rawValue): files were mixed up.")
    } else if member.isCopy(file) {
      error = MemberFile.copied(path, options.node)
    }
    if let error {
      close(file)
      throw error
    }
    return file
  }

  private static func copy(
    _ path: String, to options: RaftLogOptions, isArriving: Bool
  ) throws(NodeError) {
    let directory: LogDirectory
    do throws(RaftLogError) {
      directory = try LogDirectory(options, isOurs: LogRecovery.isOurs)
    } catch {
      throw NodeError(error.message)
    }
    defer { directory.close() }
    let files = LogFiles(directory, LogRoom(directory, options), isPatient: false)
    func carryOut(_ steps: [DiskStep]) throws(DiskFailure) { _ = try files.carryOut(steps) }
    func inSentences(_ body: () throws(DiskFailure) -> Void) throws(NodeError) {
      do throws(DiskFailure) { try body() } catch {
        throw NodeError("The log can't be written: \(error.text).")
      }
    }
    var copy = LogCopy()
    copy.pledge = try LibraftFiles.pledge(in: path)
    copy.pledge.isArriving = isArriving
    let found = unsafe try StoredLog(path).read(
      snapshot: { (snapshot, state) throws(NodeError) in
        guard
          let (changedAt, members) = try LibraftFiles.members(ofSnapshot: snapshot.name, in: path)
        else { return false }
        let head = SnapshotHead(
          index: snapshot.index, term: snapshot.term, changedAt: changedAt, members: members,
          length: UInt64(state.count), pieceBytes: MemberOptions(id: options.node).pieceBytes)
        try inSentences { () throws(DiskFailure) in
          unsafe try copy.write(head, state, carryOut: carryOut)
        }
        return true
      },
      entry: { (index, entry) throws(NodeError) in
        var bytes = unsafe Array(entry.bytes)
        if entry.kind == .members {
          guard let members = unsafe LibraftFiles.members(entry.bytes) else {
            throw NodeError("Entry \(index) of the log in \(path) is damaged: replace this node.")
          }
          bytes = members.bytes
        }
        copy.entries.append(LogEntry(term: entry.term, kind: entry.kind, bytes: bytes))
      })
    guard found.isWhole, found.end.index > 0 else {
      let fault = found.faults.last.map { " (\($0))" } ?? ""
      throw NodeError("The log in \(path) is empty or damaged\(fault): let the node join again.")
    }
    try inSentences { () throws(DiskFailure) in try carryOut(copy.steps) }
    guard directory.write("") else {
      throw SmallFile.error("\(options.directory) can't be written", "check its disk")
    }
  }
}
