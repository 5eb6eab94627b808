import AloftAtomics
import AloftEngine
package import AloftLog
import AloftMembership
import AloftSession
import AloftSystem

/// The result of a backup.
package struct BackupSummary: Hashable, Sendable {
  package var head: BackupHead
  package var sessions: UInt64
  package var bytes: UInt64
}

/// The result of a request for a backup's next bytes.
package enum BackupStep: Hashable, Sendable {
  case bytes([UInt8])
  case last([UInt8], BackupSummary)
  /// A sentence that says what to do.
  case failed(String)
}

/// The state of a running node as of one moment, as the bytes of a backup. On the node's home loop.
///
/// The reader requests the bytes at its own pace. Each request takes at most a third of a
/// millisecond of the loop's time, so there should be a millisecond in between.
package final class BackupSource: @unchecked Sendable {
  // @unchecked: other threads only pass it on; it is used on the home loop.
  private let node: ClusterNode
  private let store: SessionStore
  private let copy: UInt64
  /// Where the sessions come from if the node has only its own.
  private let stored: StoreCopy?
  private var head: BackupHead
  private var writer = BackupForm.Writer()
  private var bytes: UInt64 = 0
  private var hasBegun = false
  private var askedAt: UInt64

  /// The backup is cancelled when no bytes are requested for this time, because changes need memory
  /// meanwhile.
  private static let patienceNs: UInt64 = 60_000_000_000
  private static let turnNs: UInt64 = 300_000
  private static let stepBytes = 128 << 10

  init(_ node: ClusterNode) throws(NodeError) {
    stored = try node.storeLanes?.location.map { location throws(NodeError) in
      try StoreCopy(location, bytesMax: node.sessions.limits.memoryBytesMax / 4)
    }
    node.storeCopy = stored
    self.node = node
    askedAt = node.loop.machine.now()
    store = node.sessions.store
    head = BackupHead(
      forms: node.core.state.forms, cluster: node.core.identity.cluster,
      index: store.appliedIndex, time: TimeOfDay.milliseconds, clusterName: node.options.cluster,
      nodeName: node.options.name)
    copy = stored == nil ? store.beginCopy() : 0
    watch()
  }

  /// No reader is left.
  deinit {
    stored?.cancel()
    let (node, copy) = (node, copy)
    node.loop.executeUnrefused { node.sessions.store.cancelCopy(copy) }
  }

  private func watch() {
    var timer: TimerID?
    timer = node.loop.timers.start(afterMilliseconds: 1_000, period: 1_000) {
      [weak self, store, copy, stored, loop = node.loop] in
      let now: UInt64 = loop.machine.now()
      if let self, now.saturatingMinus(self.askedAt) < Self.patienceNs, self.isUnderWay { return }
      store.cancelCopy(copy)
      stored?.cancel()
      if let timer { loop.timers.cancel(timer) }
    }
  }

  private var isUnderWay: Bool { stored?.isUnderWay ?? store.isUnderWay(copy: copy) }

  /// The part before the sessions, once.
  private func beginning() -> [UInt8] {
    if hasBegun { return [] }
    hasBegun = true
    return BackupForm.mark + writer.block(.head, head.bytes)
      + writer.block(.secret, node.sessions.secret.bytes ?? [])
  }

  /// The next bytes. Must not be called again after the last ones, or after a failure.
  package func next() -> BackupStep {
    askedAt = node.loop.machine.now()
    var step: [UInt8] = []
    filling: repeat {
      guard !node.isStopped else { return .failed("the node has stopped: ask another one") }
      guard isUnderWay else {
        return .failed(
          "the backup was cancelled, because its bytes were not read for a minute, or the node got "
            + "a new state meanwhile: start it again")
      }
      let piece: SessionCopyPiece
      switch stored == nil ? store.nextCopyPiece().map(StoreCopy.Step.piece) : stored?.next() {
      case .piece(let next): piece = next
      case .index(let index):
        head.index = index
        continue
      case .failed(let reason): return .failed(reason)
      case nil: break filling
      }
      step += beginning()
      if !piece.bytes.isEmpty { step += writer.block(.piece, piece.bytes) }
      guard let sessions = piece.sessions else { continue }
      stored?.cancel()
      var count: [UInt8] = []
      count.put(sessions)
      step += writer.block(.end, count)
      bytes += UInt64(step.count)
      return .last(step, BackupSummary(head: head, sessions: sessions, bytes: bytes))
    } while step.count < Self.stepBytes
      && node.loop.machine.now().saturatingMinus(askedAt) < Self.turnNs
    bytes += UInt64(step.count)
    return .bytes(step)
  }

  /// Drops the rest.
  package func cancel() {
    store.cancelCopy(copy)
    stored?.cancel()
  }
}

extension ClusterNode {
  /// Begins a backup with everything that any node has acknowledged before. `answer` is called
  /// once.
  package func beginBackup(
    _ answer: @escaping @Sendable (Result<BackupSource, NodeError>) -> Void
  ) {
    if isStopped { return answer(.failure(Self.stopped)) }
    // Everything that was agreed on before this request has been applied here when the barrier is
    // answered.
    request(.barrier) { [self] outcome in
      if case .unknown = outcome { return answer(.failure(unanswered)) }
      if let reason = outcome.text { return answer(.failure(NodeError(reason))) }
      // The sessions are notified of it after this call.
      loop.executeUnrefused { [self] in
        if isStopped { return answer(.failure(Self.stopped)) }
        if sessions.store.isCopyUnderWay || storeCopy?.isUnderWay == true {
          return answer(
            .failure(
              NodeError(
                "another backup of this node is under way: wait until it has finished")))
        }
        answer(Result { () throws(NodeError) in try BackupSource(self) })
      }
    }
  }

  private static let stopped = NodeError("the node has stopped: ask another one")

  private var unanswered: NodeError {
    if options.store != nil {
      return NodeError("the store or the leader didn't answer in time: try again when it is back")
    }
    let advice: String =
      space.isLow
      ? "the disk of \(options.data) is nearly full: a backup needs \(options.diskReserve >> 21) "
        + "MiB on most voters' disks. Make room and try again, or stop the node: `aloft-node "
        + "recover` uses what it has"
      : "this node alone may lack acknowledged writes: try again when there is one. If it is lost "
        + "for good, stop the node: `aloft-node recover` uses what this node has"
    return NodeError("no majority answered in time, and \(advice)")
  }
}
