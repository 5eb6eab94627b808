import AloftAtomics
import AloftMembership
import AloftSession
import AloftSystem

/// Makes a new cluster from a backup, or from the data that a minority of nodes has left. These
/// functions block, so they must not be called on an event loop.
package enum Restoring {
  /// Makes a data directory from a backup. The node that is started with it founds a new cluster;
  /// all others join that one, with empty directories.
  ///
  /// - Parameters:
  ///   - file: `-` for standard input.
  ///   - directory: missing, or empty.
  package static func restore(
    _ file: String, into directory: String
  ) throws(NodeError) -> RestoredState {
    var reader = try BackupReader(file)
    let head = reader.head
    let target = try FoundingDirectory(
      directory, index: next(after: head.index, since: head.time), secret: reader.secret)
    // The state with which the node begins has its own first piece.
    var pieces = 0
    while true {
      switch try reader.next() {
      case .piece(let bytes):
        if pieces > 0 { try target.add(bytes) }
        pieces += 1
      case .end(let sessions):
        let cluster = try target.finish(
          "from the backup of cluster \(head.clusterName), node \(head.nodeName), "
            + TimeOfDay.text(head.time))
        return RestoredState(
          cluster: cluster, former: head.cluster, index: head.index, sessions: sessions,
          time: head.time)
      }
    }
  }

  /// Makes a data directory from the data of surviving nodes: the most recent one is used. None of
  /// them is changed.
  package static func recover(
    _ survivors: [String], into directory: String
  ) throws(NodeError) -> RecoveredState {
    guard !survivors.isEmpty else { throw NodeError("name the data directory of a surviving node") }
    let found = try survivors.map { path throws(NodeError) in try Survivor(path) }
    if let other = found.first(where: { $0.cluster != found[0].cluster }) {
      throw NodeError(
        "\(found[0].path) and \(other.path) belong to different clusters: name nodes of one "
          + "cluster")
    }
    let best = found.max { $0.end < $1.end } ?? found[0]
    let (time, index) = (UInt64(best.writtenAt) * 1_000, best.end.index)
    let target = try FoundingDirectory(
      directory, index: next(after: index, since: time), secret: best.state.secret)
    let store = best.state.store
    var sessions: UInt64 = 0
    store.beginCopy()
    var isFirst = true
    while let piece = store.nextCopyPiece() {
      if !isFirst, !piece.bytes.isEmpty { try target.add(piece.bytes) }
      isFirst = false
      sessions = piece.sessions ?? sessions
    }
    let cluster = try target.finish(
      "from \(best.path), entry \(index), written \(TimeOfDay.text(time))")
    let restored = RestoredState(
      cluster: cluster, former: best.cluster, index: index, sessions: sessions, time: time)
    return RecoveredState(
      restored: restored, taken: best.path, faults: best.faults,
      survivors: found.map { .init(path: $0.path, term: $0.end.term, index: $0.end.index) })
  }

  /// The index at which the new cluster's log begins. The old log may have continued, and clients
  /// have seen versions that this state doesn't contain: no write may get such a version again. So
  /// the new log begins after everything that may have been written meanwhile, at 4,096 entries a
  /// second.
  package static func next(after index: UInt64, since time: UInt64) -> UInt64 {
    let now = TimeOfDay.milliseconds
    let seconds = now.saturatingMinus(time) / 1_000
    let clock: UInt64 = IndexClock.index(after: index, secondsSince1970: now / 1_000)
    return max(index + 1 << 30 + seconds << 12, clock)
  }
}

/// The contents of a new data directory.
package struct RestoredState: Hashable, Sendable {
  /// The numbers of the new cluster, and of the one from which the state is.
  package var cluster: UInt64
  package var former: UInt64
  /// The last entry of the former cluster's log that it contains.
  package var index: UInt64
  package var sessions: UInt64
  /// The time of the state, in milliseconds since 1970.
  package var time: UInt64

  package init(cluster: UInt64, former: UInt64, index: UInt64, sessions: UInt64, time: UInt64) {
    (self.cluster, self.former, self.index) = (cluster, former, index)
    (self.sessions, self.time) = (sessions, time)
  }
}

package struct RecoveredState: Hashable, Sendable {
  package struct Survivor: Hashable, Sendable {
    package var path: String
    package var term: UInt64
    package var index: UInt64
  }

  package var restored: RestoredState
  /// The directory that was used.
  package var taken: String
  /// Sentences about damaged or missing parts of it.
  package var faults: [String]
  /// All directories that were checked.
  package var survivors: [Survivor]
}

/// A stopped node's data directory, with the state that results from its log.
private struct Survivor {
  let path: String
  let cluster: UInt64
  let end: StoredLog.End
  let faults: [String]
  let writtenAt: Int
  let state: ReplayedState

  init(_ path: String) throws(NodeError) {
    let lock = unsafe open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard lock >= 0 else {
      throw SmallFile.error("\(path) can't be read", "name a surviving node's data directory")
    }
    defer { close(lock) }
    guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
      throw NodeError(
        "\(path) is in use by a running node: while a majority is up, `aloft-node backup` writes "
          + "everything that was acknowledged; if it is lost for good, stop this node first")
    }
    let stored = try StoredLog(path + "/log")
    let log: any SurvivingLog =
      try OwnLog(path + "/log", writtenAt: stored.writtenAt) ?? stored
    let state = ReplayedState()
    let (end, faults) = unsafe try log.replay(
      restore: { unsafe state.restore($0, $1) },
      apply: { (index, entry) throws(NodeError) in unsafe try state.apply(index, entry) })
    guard state.cluster.cluster != 0 else {
      guard faults.isEmpty else {
        throw NodeError(
          "nothing of \(path) can be saved (\(faults.joined(separator: "; "))): keep it, and "
            + "recover another node's directory, or restore a backup")
      }
      throw NodeError("\(path) belongs to no cluster yet: there is nothing to recover")
    }
    (self.path, cluster, self.end, self.faults) = (path, state.cluster.cluster, end, faults)
    (writtenAt, self.state) = (log.writtenAt, state)
  }
}

/// The state that results from a log's entries, without a node.
private final class ReplayedState {
  var cluster = ClusterState()
  var secret: [UInt8] = []
  private let owner = SessionOwner(store: SessionStore(), wallOffsetMs: 0, lease: 0)
  var store: SessionStore { owner.store }

  func restore(_ index: UInt64, _ bytes: UnsafeRawBufferPointer) -> Bool {
    guard let parts = unsafe SnapshotForm.parts(ofSnapshot: bytes),
      let cluster = unsafe try? ClusterState(snapshot: parts.cluster)
    else { return false }
    var restorer = SessionRestorer()
    do {
      unsafe try restorer.take(parts.sessions)
      owner.restore(try restorer.finish(), now: 0)
    } catch {
      return false
    }
    (self.cluster, secret) = (cluster, unsafe parts.secret ?? [])
    owner.clusterChanged(cluster, index: index, identity: .none, now: 0)
    return true
  }

  func apply(_ index: UInt64, _ entry: UnsafeRawBufferPointer) throws(NodeError) {
    func unreadable() -> NodeError {
      NodeError(
        "entry \(index) of the log was written by a later version: recover it with that version")
    }
    switch unsafe entry.first {
    case nil: return
    case LogEntryKind.cluster:
      let epoch = cluster.epoch
      let applied = unsafe cluster.apply(index: index, entry: Array(entry))
      guard applied.proposal != nil, cluster.forms <= Forms.newest else { throw unreadable() }
      if cluster.epoch != epoch {
        owner.clusterChanged(cluster, index: index, identity: .none, now: 0)
      }
    case LogEntryKind.session:
      let verdict = unsafe owner.apply(index: index, entry: entry, now: 0)
      if verdict.kind == .unreadable { throw unreadable() }
    case LogEntryKind.sessionSecret where entry.count == 1 + SessionKeys.secretBytes:
      if secret.isEmpty { secret = unsafe Array(entry.dropFirst()) }
    default: throw unreadable()
    }
  }
}
