import AloftMembership
import AloftSession
import AloftSystem
import CAloftSystem

/// A new data directory with a state, with which its node founds a new cluster.
///
/// It contains what a founder has that has made a snapshot of its log and hasn't reached its first
/// entry yet: the sessions, and a cluster without members. So its first start is that of a founder,
/// whichever options the node is started with. The log continues behind the one from which the
/// state is: versions of sessions are places in the log, and must never be used again.
///
/// Until everything is on the disk, the directory has a folder `restoring`, with which no node
/// starts.
package final class FoundingDirectory {
  let path: String
  private let store: NodeStore
  private let snapshot: String
  private let index: UInt64
  private let engine: LogEngine
  private var file: Int32
  private var length: UInt64 = 0
  /// Bytes that aren't written yet.
  private var gathered: [UInt8] = []
  /// From now on the directory's contents are this object's.
  private var hasBegun = false
  private var isFinished = false
  private let wasMade: Bool
  /// The owner of the directory, or of its parent.
  private let owner: stat

  private static let gatheredBytes = 1 << 20
  private static let unfinished = NodeStore.unfinishedFolder
  /// The names of everything that is ever put into a directory.
  private static let names = [
    "log", spare, "identity", "identity.new", "restored", "restored.new",
  ]
  /// The same log in libraft's format, until the first start shows which engine is wanted.
  private static let spare: String = "log.spare"
  private var folder: String { "\(path)/\(Self.unfinished)" }
  private var log: String { "\(folder)/log" }

  /// - Parameters:
  ///   - index: the index of the log's last entry, as clusters count.
  ///   - engine: the engine that will keep the new cluster's log.
  init(
    _ path: String, index: UInt64, secret: [UInt8], engine: LogEngine
  ) throws(NodeError) {
    var status = stat()
    wasMade = unsafe stat(path, &status) != 0
    if wasMade { unsafe stat(FileBytes.folder(of: path), &status) }
    owner = status
    self.path = path
    self.index = index
    self.engine = engine
    snapshot = "snapshot-1-\(index)-1"
    store = try NodeStore(path)
    file = -1
    try Self.clear(path)
    guard unsafe mkdir(folder, 0o700) == 0 else { throw failure() }
    hasBegun = true
    guard unsafe mkdir(log, 0o700) == 0 else { throw failure() }
    file = unsafe open("\(log)/\(snapshot)", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else { throw failure() }
    // The length is written when it is known.
    gathered = Array(repeating: 0, count: 8)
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
    SmallFile.error("\(path) can't be written to", "make room on its disk, and try again")
  }

  /// Adds a piece with sessions, or the last one, as `SessionStore` writes them.
  func add(_ bytes: [UInt8]) throws(NodeError) {
    length += UInt64(bytes.count)
    gathered += bytes
    if gathered.count >= Self.gatheredBytes { try flush() }
  }

  private func flush() throws(NodeError) {
    guard FileBytes.write(gathered, to: file) else { throw failure() }
    gathered.removeAll(keepingCapacity: true)
  }

  /// Everything is written: the next start of a node with this directory founds the cluster.
  /// - Returns: the new cluster's number.
  func finish(_ note: String) throws(NodeError) -> UInt64 {
    gathered += [UInt8](repeating: 0, count: Int((8 - length % 8) % 8))
    try flush()
    var frame: [UInt8] = []
    frame.put(length)
    guard unsafe pwrite(file, frame, frame.count, 0) == frame.count, fsync(file) == 0 else {
      throw failure()
    }
    try LibraftFiles.seal(snapshot: snapshot, file, index: index, in: log)
    if engine == .aloft { try convert() }
    try SmallFile.write(Array((note + "\n").utf8), to: NodeStore.restoredFile, in: path)
    guard SmallFile.sync(log), unsafe rename(log, "\(path)/log") == 0, SmallFile.sync(folder),
      SmallFile.sync(path)
    else { throw failure() }
    let cluster = UInt64.random(in: 1...UInt64.max) | 1
    try store.write(
      NodeIdentity(
        cluster: cluster, id: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0)))
    for name in Self.names { FileBytes.give("\(path)/\(name)", to: owner) }
    if wasMade { FileBytes.give(path, to: owner) }
    guard unsafe rmdir(folder) == 0, SmallFile.sync(path) else { throw failure() }
    isFinished = true
    return cluster
  }

  private func convert() throws(NodeError) {
    do throws(RaftLogError) {
      try LogConversion.convert(RaftLogOptions(node: NodeID(rawValue: 1), directory: log))
    } catch {
      throw NodeError(error.message)
    }
    if LogEngine.available.contains(.libraft) {
      unsafe rename(LogConversion.former(log), "\(path)/\(Self.spare)")
    }
    FileBytes.remove(LogConversion.former(log))
  }

  /// Called before a founder opens its log. A node whose options name libraft gets the log in that
  /// format, so whoever restores needn't know those options.
  package static func settleEngine(_ engine: LogEngine, in path: String) {
    let (log, spare): (String, String) = ("\(path)/log", "\(path)/\(Self.spare)")
    // If this fails, the engine refuses the other one's log with the reason.
    if LogEngine(ofLogIn: spare) == engine, unsafe aloft__file_exchange(spare, log) != 0 { return }
    // Freeing gigabytes takes the kernel seconds, which it spends when the files are closed.
    let files: [Int32] = FileBytes.names(in: spare).map {
      unsafe open("\(spare)/\($0)", O_RDONLY | O_CLOEXEC)
    }
    FileBytes.remove(spare)
    let closeAll: @Sendable () -> Void = { for file in files where file >= 0 { close(file) } }
    let status: Int32 = files.isEmpty ? 0 : startThread(closeAll)
    if status != 0 { closeAll() }
  }

  deinit {
    if file >= 0 { close(file) }
    guard hasBegun, !isFinished else { return }
    Self.remove(from: path)
    if wasMade { unsafe rmdir(path) }
  }
}
