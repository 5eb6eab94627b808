import AloftAtomics
import AloftEngine
import AloftLog
import AloftMembership
import AloftSession

/// The state of a whole node, as the log stores it: that of the cluster, and the sessions.
///
/// There may be many sessions: the store writes them piece by piece, as they were when the snapshot
/// was requested, while writes continue.
extension ClusterSessions {
  /// Limits for the work between two turns of the loop: this number of pieces, and no further one
  /// after this time. Memory that is used for the first time costs 0.1 to 1 us a KiB.
  private static let piecesMax = 8
  private static let pieceBytes = 16 << 10
  private static let turnNanoseconds: UInt64 = 300_000

  /// Begins; the log gets the bytes later.
  func beginSnapshot(index: UInt64) {
    guard !isOutdated, let log = node.log else { return }
    if snapshot != nil { store.cancelSnapshot() }
    let bytes = SnapshotForm.snapshotHead(secret: secret, cluster: node.core.state.snapshot)
    if partitioned != nil { return log.giveSnapshot(index: index, bytes + store.snapshotOfFence) }
    let image = log.beginSnapshot(
      index: index, expected: bytes.count + store.bytes + store.bytes / 8)
    unsafe bytes.withUnsafeBytes { unsafe image.append($0) }
    store.beginSnapshot()
    snapshot = image
    goOnWithSnapshot(image)
  }

  /// Writes some pieces, and the rest when the loop has done its other work.
  private func goOnWithSnapshot(_ image: any LogImage) {
    // Writes go on adding to the next piece, which must stay small however slow the disk is.
    if image.isBackedUp, store.pendingPieceBytes < Self.pieceBytes { return goOnLater(image) }
    let began = machine.now()
    var pieces = 0
    while unsafe store.nextPiece(bytesMax: Self.pieceBytes, { unsafe image.append($0) }) {
      pieces += 1
      let isLate: Bool = machine.now().saturatingMinus(began) > Self.turnNanoseconds
      if pieces == Self.piecesMax || isLate || image.isBackedUp { return goOnLater(image) }
    }
    guard let done = snapshot.take() else { return }
    statistics.snapshots += 1
    done.finish()
  }

  /// By a timer: a job would run in the same turn, and so would all that follow it.
  private func goOnLater(_ image: any LogImage) {
    let goOn = { [self, id = ObjectIdentifier(image)] in
      guard !hasStopped, let snapshot, ObjectIdentifier(snapshot) == id else { return }
      goOnWithSnapshot(snapshot)
    }
    let timer = node.loop.startTimer(afterMilliseconds: 1, goOn)
    if timer == nil { node.loop.executeUnrefused(goOn) }
  }

  /// Returns the cluster's part of a snapshot, after the sessions have been replaced by the other
  /// part; nil when it is malformed.
  func restore(index: UInt64, _ bytes: UnsafeRawBufferPointer) -> [UInt8]? {
    guard let parts = unsafe SnapshotForm.parts(ofSnapshot: bytes) else { return nil }
    var restorer = SessionRestorer(limits: limits)
    do {
      unsafe try restorer.take(parts.sessions)
      snapshot = nil
      owner.restore(try restorer.finish(), now: machine.now())
    } catch {
      return nil
    }
    if let secret = unsafe parts.secret { set(secret: secret) }
    return unsafe parts.cluster
  }

  /// The core has restored its part, too.
  func restored(index: UInt64) {
    clusterChanged(index: index)
  }
}
