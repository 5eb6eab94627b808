import AloftAtomics
import AloftQueue

/// The end of a mailbox whose handler is still to be given all that was accepted.
extension EventLoop {
  /// When a drained mailbox has nothing left and nothing more can come, it ends.
  func finishDrain(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    let flags = unsafe state.pointee.flags
    guard flags.isSuperset(of: [.draining, .fenced]), !flags.contains(.dead),
      unsafe state.pointee.queue.load == 0, let handler = unsafe state.pointee.handler
    else { return }
    let id = unsafe mailboxID(slot, state)
    activity.during(LoopCall(.mailboxEvent, id.rawValue)) {
      unsafe handler._withUnsafeGuaranteedRef { $0.drained(id) }
    }
    unsafe endMailbox(slot, state, reason: [])
  }

  /// What others sent before they saw the gate closed is on its way: each sibling is asked to
  /// answer, and its answer comes behind its messages.
  func fence(_ id: MailboxID) {
    unsafe hot.pointee.mail.unfenced.append(id)
    if unsafe hot.pointee.mail.fencesLeft == 0 { startFences() }
  }

  private func startFences() {
    guard unsafe !hot.pointee.mail.unfenced.isEmpty else { return }
    unsafe hot.pointee.mail.fencing = unsafe exchange(&hot.pointee.mail.unfenced, with: [])
    unsafe hot.pointee.mail.fencesLeft = 1
    for sibling in siblings where sibling !== self {
      unsafe hot.pointee.mail.fencesLeft += 1
      // Released unrun by a loop that has ended, whose messages have arrived or never will.
      let answer = FenceAnswer(self)
      sibling.executeUnrefused { answer.send() }
    }
    fenceThreads()
  }

  /// The same with all threads that are no sibling's. One that has found the gate open may be about
  /// to push still; when none is with this loop any more, what they sent lies before this word.
  private func fenceThreads() {
    if closeThreadLanes(), !ForeignThread.isAnybody(with: number) {
      let job = unsafe Unmanaged.passRetained(Job { [unowned self] in fenceAnswered() })
      let word = unsafe UInt(bitPattern: job.toOpaque())
      // Accepted messages may wait there.
      if !overflow.isEmpty { return spill(word) }
      if inbox.pushForeign(word) != .full { return workCame() }
      unsafe job.release()
    }
    startReservedTimer { [unowned self] in
      fenceThreads()
    }
  }

  fileprivate func fenceAnswered() {
    unsafe hot.pointee.mail.fencesLeft -= 1
    guard unsafe hot.pointee.mail.fencesLeft == 0 else { return }
    let fenced = unsafe hot.pointee.mail.fencing
    unsafe hot.pointee.mail.fencing = []
    callEach(fenced) { loop, id in
      guard let state = unsafe loop.hot.pointee.mail.table.find(id) else { return }
      unsafe state.pointee.flags.insert(.fenced)
      unsafe loop.finishDrain(id.slot, state)
    }
    startFences()
  }

  /// Answers once, if only because it was released.
  private final class FenceAnswer: @unchecked Sendable {
    // @unchecked: used by one thread, then released.
    private var loop: EventLoop?
    init(_ loop: EventLoop) { self.loop = loop }
    deinit { send() }

    func send() {
      guard let loop else { return }
      self.loop = nil
      loop.executeUnrefused { loop.fenceAnswered() }
    }
  }
}
