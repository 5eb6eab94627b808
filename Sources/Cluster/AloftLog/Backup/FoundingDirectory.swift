import AloftMembership
import AloftRaft
import AloftSession
import AloftSystem

/// A new data directory with a state, with which its node founds a new cluster.
///
/// It contains what a founder has that has made a snapshot of its log and hasn't reached its first
/// entry yet: the sessions, and a cluster without members. So its first start is that of a founder,
/// whichever options the node is started with. The log continues behind the one from which the
/// state is: versions of sessions are places in the log, and must never be used again.
///
/// Until everything is on the disk, the directory has a folder `restoring`, with which no node
/// starts.
final class FoundingDirectory {
  let path: String
  private let store: NodeStore
  /// Nil until the directory has been checked.
  private var writer: NewLog?
  /// From now on the directory's contents are this object's.
  private var hasBegun = false
  private var isFinished = false
  private let wasMade: Bool
  /// The owner of the directory, or of its parent.
  private let owner: stat

  private static let founder = NodeID(rawValue: 1)
  private static let unfinished = NodeStore.unfinishedFolder
  /// The names of everything that is ever put into a directory.
  private static let names = ["log", "identity", "identity.new", "restored", "restored.new"]
  private var folder: String { "\(path)/\(Self.unfinished)" }
  private var log: String { "\(folder)/log" }

  /// - Parameter index: the index of the log's last entry, as clusters count.
  init(_ path: String, index: UInt64, secret: [UInt8]) throws(NodeError) {
    var status = stat()
    wasMade = unsafe stat(path, &status) != 0
    if wasMade { unsafe stat(FileBytes.folder(of: path), &status) }
    owner = status
    self.path = path
    store = try NodeStore(path)
    try Self.clear(path)
    guard unsafe mkdir(folder, 0o700) == 0 else { throw failure() }
    hasBegun = true
    writer = try NewLog(log, of: Self.founder)
    writer?.beginSnapshot(
      index: index, term: 1, changedAt: index,
      members: LogMembers([LogMember(id: Self.founder, role: .voter)]))
    // A cluster that was just founded may have none yet.
    let secret = secret.isEmpty ? nil : secret
    try add(SnapshotForm.snapshotHead(secret: secret, cluster: ClusterState().snapshot))
    try add(SessionStore.fencePiece(appliedIndex: index))
  }

  /// Nothing is ever overwritten, but the rest of an interrupted attempt is removed.
  private static func clear(_ path: String) throws(NodeError) {
    if FileBytes.names(in: path).contains(unfinished) { remove(from: path) }
    guard let other = FileBytes.names(in: path).first(where: { $0 != "lost+found" }) else { return }
    throw NodeError(
      "\(path) isn't empty (it contains \(other)), and nothing is overwritten: name an empty "
        + "directory, or one that doesn't exist yet")
  }

  /// The folder `restoring` is removed last.
  private static func remove(from path: String) {
    for name in names + [unfinished] { FileBytes.remove("\(path)/\(name)") }
  }

  private func failure() -> NodeError {
    SmallFile.error("\(path) can't be written to", NewLog.remedy)
  }

  /// Adds a piece with sessions, or the last one, as `SessionStore` writes them.
  func add(_ bytes: [UInt8]) throws(NodeError) { try writer?.append(state: bytes) }

  /// Everything is written: the next start of a node with this directory founds the cluster.
  /// - Returns: the new cluster's number.
  func finish(_ note: String) throws(NodeError) -> UInt64 {
    var pledge = Pledge()
    // A member that arrives waits for a leader, and the founder has none.
    (pledge.term, pledge.isArriving) = (1, false)
    try writer?.finish(pledge)
    try SmallFile.write(Array((note + "\n").utf8), to: NodeStore.restoredFile, in: path)
    guard SmallFile.sync(log), unsafe rename(log, "\(path)/log") == 0, SmallFile.sync(folder),
      SmallFile.sync(path)
    else { throw failure() }
    let cluster = UInt64.random(in: 1...UInt64.max) | 1
    try store.write(
      NodeIdentity(cluster: cluster, id: Self.founder, incarnation: Incarnation(rawValue: 0)))
    for name in Self.names { FileBytes.give("\(path)/\(name)", to: owner) }
    if wasMade { FileBytes.give(path, to: owner) }
    guard unsafe rmdir(folder) == 0, SmallFile.sync(path), SmallFile.syncName(of: path) else {
      throw failure()
    }
    isFinished = true
    return cluster
  }

  deinit {
    guard hasBegun, !isFinished else { return }
    Self.remove(from: path)
    if wasMade { unsafe rmdir(path) }
  }
}
