import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Carries out the `Lender`'s recalls, and keeps the writes that wait for them in their order.
final class Recalls {
  /// A write that the owner hasn't accepted yet.
  struct Write {
    /// When it goes back to its caller, which then knows that it wasn't done.
    let deadline: UInt64
    let bytes: Int
    /// Submits it again with nil, and refuses it otherwise.
    let resume: (SessionOutcome?) -> Void
  }

  /// 18 KiB of IDs.
  private static let recallsAtATime: Int = 1_024
  /// A holder that is silent for longer is about to be declared dead.
  private static let patienceMs: UInt32 = 500
  /// What a waiting write costs beside its bytes.
  private static let overheadBytes: Int = 256

  private let scheduler: SessionScheduler
  private let links: LinkTable
  private let owner: SessionOwner
  private let lender: Lender
  private var waiting: [SessionID: [Write]] = [:]
  private var waitingBytes: Int = 0
  /// No write has a deadline before this time.
  private var deadline: UInt64 = .max

  var hasWaitingWrites: Bool { !waiting.isEmpty }

  init(_ owner: SessionOwner, _ links: LinkTable, _ scheduler: SessionScheduler) {
    self.owner = owner
    self.links = links
    self.scheduler = scheduler
    lender = owner.lender
  }

  /// The owner has answered that node's write with `lent`.
  func hold(_ write: Write, of id: SessionID, from writer: NodeID) {
    lender.recall(id, for: writer)
    scheduler.due()
    let bytes: Int = write.bytes + Self.overheadBytes
    guard waitingBytes + bytes <= owner.limits.queuedBytesMax else {
      return write.resume(owner.shed.refuse(at: .owner, waiting: waiting.count))
    }
    waitingBytes += bytes
    deadline = min(deadline, write.deadline)
    waiting[id, default: []].append(write)
  }

  /// Submits the writes whose loans have ended.
  func resumeWrites() {
    while let id: SessionID = lender.nextEnded() { resume(id, with: nil) }
  }

  private func resume(_ id: SessionID, with refusal: SessionOutcome?) {
    for write in waiting.removeValue(forKey: id) ?? [] {
      waitingBytes -= write.bytes + Self.overheadBytes
      write.resume(refusal)
    }
  }

  /// Time has passed, or the cluster has changed.
  func review(now: UInt64) {
    lender.review(at: owner)
    resumeWrites()
    guard now >= deadline else { return }
    deadline = .max
    // All writes of a session go back together, so that none overtakes another.
    for (id, writes) in waiting {
      let first: UInt64 = writes.reduce(.max) { min($0, $1.deadline) }
      if first <= now {
        resume(id, with: SessionOutcome(.notReady))
      } else {
        deadline = min(deadline, first)
      }
    }
  }

  func stop() { for id in waiting.keys { resume(id, with: SessionOutcome(.notAccepting)) } }

  /// Called when a turn ends.
  func send() { if lender.hasRecalls { lender.sendRecalls(atATime: Self.recallsAtATime, send) } }

  private func send(to holder: NodeInstance, _ slice: ArraySlice<Lender.Recall>) -> Bool {
    // Another incarnation's answer would say nothing about this one's copies.
    guard let peer = links.peer(holder.node), peer.isUp, peer.incarnation == holder.incarnation
    else { return false }
    let recalls: [Lender.Recall] = Array(slice)
    // The loans went on the same stream, so no recall overtakes its loan.
    let start: CallStart = unsafe SessionWire.ids(recalls.map(\.id)).withUnsafeBytes { bytes in
      unsafe links.call(
        to: peer, stream: NodeStream.sessions, kind: NodeKind.recall, bytes,
        timeout: Self.patienceMs
      ) { [self] reply in
        guard !scheduler.hasStopped else { return }
        guard case .reply = reply else { return lender.failed(recalls, of: holder) }
        owner.note(now: scheduler.now())
        lender.answered(recalls, by: holder, at: owner)
        resumeWrites()
      }
    }
    return if case .started = start { true } else { false }
  }
}
