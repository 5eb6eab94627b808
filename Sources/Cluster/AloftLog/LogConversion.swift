import AloftMembership
import AloftRaft
import AloftSystem
import CAloftSystem

/// Converts a log of libraft to one of Aloft's own engine, while its node is stopped. Entries keep
/// their places and terms, and votes are kept: a cluster continues when all its nodes are
/// converted.
package enum LogConversion {
  /// A state is copied in parts of this size, so that it is never whole in memory.
  private static let partBytes: Int = 1 << 20

  /// The place of the former log: `log.libraft` for `log`.
  package static func former(_ directory: String) -> String { directory + ".libraft" }

  /// Converts the log of the node with this data directory.
  package static func convert(node directory: String) throws(NodeError) {
    let store = try NodeStore(directory)
    defer { store.close() }
    guard let identity = try store.read() else {
      throw NodeError("\(directory) has no log yet, so there is nothing to convert: start the node")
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
    let new: String = path + ".new"
    // The rest of an interrupted attempt.
    FileBytes.remove(new)
    do throws(NodeError) {
      try copy(
        path, to: NewLog(new, of: options.node), isArriving: MemberFile(lock).has("arriving"))
    } catch {
      FileBytes.remove(new)
      throw RaftLogError(errno: EIO, message: error.description)
    }
    var owner = stat()
    if unsafe fstat(lock, &owner) == 0 { FileBytes.give(new, to: owner) }
    let status = unsafe aloft__file_exchange(new, path)
    guard status == 0, unsafe rename(new, former) == 0, SmallFile.sync(path + "/..") else {
      let reason = unsafe String(cString: strerror(status == 0 ? errno : -status))
      throw RaftLogError(
        errno: -status,
        message: "\(path) and \(new) can't change places (\(reason)): check the disk.")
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
    } else if member.layout == .aloft {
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

  private static func copy(_ path: String, to log: NewLog, isArriving: Bool) throws(NodeError) {
    var pledge: Pledge = try LibraftFiles.pledge(in: path)
    pledge.isArriving = isArriving
    let found = unsafe try StoredLog(path).read(
      snapshot: { (snapshot, state) throws(NodeError) in
        guard
          let (changedAt, members) = try LibraftFiles.members(ofSnapshot: snapshot.name, in: path)
        else { return false }
        log.beginSnapshot(
          index: snapshot.index, term: snapshot.term, changedAt: changedAt, members: members)
        for start in stride(from: 0, to: state.count, by: partBytes) {
          try log.append(state: unsafe Array(state[start...].prefix(partBytes)))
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
        log.append(LogEntry(term: entry.term, kind: entry.kind, bytes: bytes))
      })
    guard found.isWhole, found.end.index > 0 else {
      let fault = found.faults.last.map { " (\($0))" } ?? ""
      throw NodeError("The log in \(path) is empty or damaged\(fault): let the node join again.")
    }
    try log.finish(pledge)
  }
}
