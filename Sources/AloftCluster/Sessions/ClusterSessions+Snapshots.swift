import AloftEngine
import AloftMembership
import AloftSession

/// The state of a whole node, as the log stores it: that of the cluster, and the sessions.
///
/// There may be many sessions: the store writes them piece by piece, as they were when the snapshot
/// was requested, while writes continue.
extension ClusterSessions {
  private static let version: UInt8 = 1
  private static let headBytes = 24
  /// Limits for the work between two turns of the loop: this number of pieces, and no further one
  /// after this time. Memory that is used for the first time costs 0.1 to 1 us a KiB.
  private static let piecesMax = 8
  private static let pieceBytes = 16 << 10
  private static let turnNanoseconds: UInt64 = 300_000

  /// A snapshot that is being written.
  struct SnapshotWriter {
    var index: UInt64
    var image: any LogImage
  }

  /// Begins; the log gets the bytes later.
  func beginSnapshot(index: UInt64) {
    guard !isOutdated, let log = node.log else { return }
    if snapshot != nil { store.cancelSnapshot() }
    let bytes = Self.snapshotHead(secret: secret, cluster: node.core.state.snapshot)
    if partitioned != nil { return log.giveSnapshot(index: index, bytes + store.snapshotOfFence) }
    let image = log.beginSnapshot(
      index: index, expected: bytes.count + store.bytes + store.bytes / 8)
    unsafe bytes.withUnsafeBytes { unsafe image.append($0) }
    store.beginSnapshot()
    snapshot = SnapshotWriter(index: index, image: image)
    goOnWithSnapshot(index)
  }

  /// The part before the sessions.
  static func snapshotHead(secret: [UInt8]?, cluster: [UInt8]) -> [UInt8] {
    let secretBytes = secret ?? Array(repeating: 0, count: SessionKeys.secretBytes)
    return ByteWriter.array(capacity: 8 + secretBytes.count + cluster.count) { writer in
      writer.put(version)
      writer.put(secret == nil ? 0 : 1 as UInt8)
      writer.put(UInt16(0))
      writer.put(UInt32(cluster.count))
      writer.put(raw: secretBytes)
      writer.put(raw: cluster)
    }
  }

  /// Writes some pieces, and the rest when the loop has done its other work.
  func goOnWithSnapshot(_ index: UInt64) {
    guard let image = snapshot?.image, snapshot?.index == index else { return }
    let began = ClusterNode.now()
    var pieces = 0
    while unsafe store.nextPiece(bytesMax: Self.pieceBytes, { unsafe image.append($0) }) {
      pieces += 1
      if pieces == Self.piecesMax || ClusterNode.now() - began > Self.turnNanoseconds {
        return goOnLater(index)
      }
    }
    guard let done = snapshot.take() else { return }
    statistics.snapshots += 1
    done.image.finish()
  }

  /// By a timer: a job would run in the same turn, and so would all that follow it.
  private func goOnLater(_ index: UInt64) {
    let goOn = { [self] in
      if !hasStopped { goOnWithSnapshot(index) }
    }
    let timer = node.loop.startTimer(afterMilliseconds: 1, goOn)
    if timer == nil { node.loop.executeUnrefused(goOn) }
  }

  /// Returns the cluster's part of a snapshot, after the sessions have been replaced by the other
  /// part; nil when it is malformed.
  func restore(index: UInt64, _ bytes: UnsafeRawBufferPointer) -> [UInt8]? {
    guard let parts = unsafe Self.parts(ofSnapshot: bytes) else { return nil }
    var restorer = SessionRestorer(limits: limits)
    do {
      unsafe try restorer.take(parts.sessions)
      snapshot = nil
      owner.restore(try restorer.finish(), now: ClusterNode.now())
    } catch {
      return nil
    }
    if let secret = unsafe parts.secret { set(secret: secret) }
    return unsafe parts.cluster
  }

  /// Nil for bytes that aren't a snapshot.
  static func parts(
    ofSnapshot bytes: UnsafeRawBufferPointer
  ) -> (secret: [UInt8]?, cluster: [UInt8], sessions: UnsafeRawBufferPointer)? {
    guard bytes.count >= headBytes, unsafe bytes[0] == version else { return nil }
    let length = unsafe Int(
      UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
    guard length <= bytes.count - headBytes else { return nil }
    let secret = unsafe bytes[1] == 1 ? Array(bytes[8..<headBytes]) : nil
    let cluster = unsafe Array(bytes[headBytes..<headBytes + length])
    return unsafe (
      secret, cluster, UnsafeRawBufferPointer(rebasing: bytes[(headBytes + length)...])
    )
  }

  /// The core has restored its part, too.
  func restored(index: UInt64) {
    clusterChanged(index: index)
  }
}
