package import AloftQueue
import AloftRegistry
import AloftSystem
import Synchronization

extension EventLoop {
  /// Any thread: has a message written on the connection's loop, behind what the same thread has
  /// posted before. The reference is taken over if it's accepted.
  ///
  /// - Parameter done: told once on the loop, or where the loop's end is noticed, if the message
  ///   was accepted. Without it a connection that can't take the message is reset, for what follows
  ///   would leave its peer with a gap.
  /// - Returns: `busy` if the loop's inbox and its backlog are full.
  package static func post(
    _ block: MessageBlock, to id: ConnectionID, asFrame: Bool = false,
    _ done: (@Sendable (WriteResult) -> Void)? = nil
  ) -> SendResult {
    let result = withExistingLoop(id.loop) { loop -> SendResult in
      guard loop.mayHave(connection: id.generation) else { return .closed }
      let posted = PostedWrite(block, on: loop, done)
      if loop.isCurrent, loop.isRunning {
        // At once, for a write or a broadcast that follows goes at once, too.
        posted.write(id, asFrame, loop, tellsLater: true)
        return .accepted
      }
      do throws(AloftError) {
        try loop.execute { [unowned loop] in posted.write(id, asFrame, loop) }
        return .accepted
      } catch {
        if error.code == .inboxFull, loop.keepInBacklog(posted, block.byteCount, id, asFrame) {
          return .accepted
        }
        posted.forget()
        guard error.code == .inboxFull else { return .closed }
        if done == nil { loop.missed([id]) }
        return .busy
      }
    }
    return result ?? .closed
  }

  /// Any thread: has a post wait behind the full inbox. False if the backlog is full, too.
  private func keepInBacklog(
    _ posted: PostedWrite, _ byteCount: Int, _ id: ConnectionID, _ asFrame: Bool
  ) -> Bool {
    var targets: [Target] = [.connection(id.rawValue)]
    guard let charge = backlog.charge(messageBytes: byteCount, to: &targets, atMs: nowMs) else {
      return false
    }
    executeUnrefused { [unowned self] in
      withExtendedLifetime(charge) { posted.write(id, asFrame, self) }
    }
    return true
  }

  /// Any thread: closes or resets a connection, behind what the same thread has sent to it. False
  /// if its loop has ended.
  package static func postEnd(of id: ConnectionID, resets: Bool) -> Bool {
    let isSent: Bool? = withExistingLoop(id.loop) { loop in
      guard !loop.hasEnded, loop.mayHave(connection: id.generation) else { return false }
      let end: @Sendable () -> Void = { [unowned loop] in
        // An orderly end must not hide a broadcast that was missed.
        loop.resetMissing()
        if resets { loop.reset(id) } else { loop.close(id) }
      }
      if loop.isCurrent { end() } else { loop.executeUnrefused(end) }
      return true
    }
    return isSent ?? false
  }

  /// The calling thread's, or one that stays until `body` returns; nil when there is none.
  static func withExistingLoop<Value>(
    _ number: Int, _ body: (EventLoop) -> Value
  ) -> Value? {
    if let loop = current, loop.number == number { return body(loop) }
    return ForeignThread.withLoop(number, body)
  }
}

/// Released unwritten by a loop that has ended, it says so.
@safe
private final class PostedWrite: @unchecked Sendable {
  // @unchecked: handed from one thread to another.
  private var block: MessageBlock?
  private var done: (@Sendable (WriteResult) -> Void)?
  /// With a block, it is released only by this loop or by a thread that serves it.
  private unowned(unsafe) let loop: EventLoop

  init(_ block: MessageBlock, on loop: EventLoop, _ done: (@Sendable (WriteResult) -> Void)?) {
    self.block = block
    unsafe self.loop = loop
    self.done = done
  }

  deinit {
    if let block {
      MessageBlock.release(block)
      if done == nil, unsafe !loop.shutdown.hasEndedInTime {
        unsafe loop.mailStatistics.deadLetters.add(1)
      }
    }
    done?(.closed)
  }

  /// It was not sent: the message is still its sender's, who is told at once.
  func forget() { (block, done) = (nil, nil) }

  func write(_ id: ConnectionID, _ asFrame: Bool, _ loop: EventLoop, tellsLater: Bool = false) {
    guard let block else { return }
    loop.resetMissing()
    let result = asFrame ? loop.writeFrame(id, adopting: block) : loop.write(id, adopting: block)
    self.block = nil
    let isKept: Bool =
      result == .wouldBlock && done == nil && !asFrame
      && loop.outputReserve.keep(block, for: id, isBroadcast: false)
    if result != .accepted { MessageBlock.release(block) }
    if result == .closed { loop.shutdown.drain.noteRefusedPost(to: id) }
    guard let done else {
      if result == .wouldBlock, !isKept { loop.giveUp(id, errno: ENOBUFS) }
      // An overdue shutdown closes connections without waiting for their posts.
      if result == .closed, loop.isOverdue, !loop.shutdown.hasEndedInTime {
        loop.shutdown.noteCutOff(\.messages)
      }
      return
    }
    self.done = nil
    if tellsLater { loop.executeSurely { done(result) } } else { done(result) }
  }
}

/// No peer gets later messages after it has missed one, unless the program has chosen that.
extension EventLoop {
  /// Writes a message whose sender doesn't learn the result, and takes the reference over in any
  /// case. Returns whether it was written.
  func writeOrReset(_ id: ConnectionID, adopting block: MessageBlock, isBroadcast: Bool) -> Bool {
    resetMissing()
    var result = write(id, adopting: block)
    if result == .closed { result = shutdown.drain.writeIfLeaving(id, adopting: block) }
    if result == .accepted { return true }
    defer { MessageBlock.release(block) }
    return result == .wouldBlock && keepOrReset(id, block, isBroadcast: isBroadcast)
  }

  /// For such a message that the queue has refused. Returns whether it will be written after all.
  @inline(never)
  func keepOrReset(_ id: ConnectionID, _ block: MessageBlock, isBroadcast: Bool) -> Bool {
    guard settings(of: id)?.skipsWhenFull == false else { return false }
    if outputReserve.keep(block, for: id, isBroadcast: isBroadcast) { return true }
    giveUp(id, errno: ENOBUFS)
    return false
  }

  /// - Parameter errno: `ENOBUFS` for its own full queue, `EOVERFLOW` for its loop's full backlog.
  func resetUnlessSkipping(_ id: ConnectionID, errno: Int32 = ENOBUFS) {
    if settings(of: id)?.skipsWhenFull == false { giveUp(id, errno: errno) }
  }

  /// Any thread: the backlog had no room for a message to these. They are reset before anything
  /// else from other threads reaches them. One job is under way at most, however many are missed.
  func missed(_ connections: [ConnectionID]) {
    guard !connections.isEmpty else { return }
    missing.withLock { missing in
      missing.formUnion(connections)
      hasMissing.store(true, ordering: .relaxed)
    }
    guard !isCalledForMissing.exchange(true, ordering: .acquiringAndReleasing) else { return }
    executeUnrefused { [unowned self] in
      _ = isCalledForMissing.exchange(false, ordering: .acquiringAndReleasing)
      resetMissing()
    }
  }

  fileprivate func resetMissing() {
    guard hasMissing.load(ordering: .relaxed) else { return }
    let all = missing.withLock { missing in
      hasMissing.store(false, ordering: .relaxed)
      defer { missing = [] }
      return missing
    }
    for id in all { resetUnlessSkipping(id, errno: EOVERFLOW) }
  }

  func giveUp(_ id: ConnectionID, errno: Int32) {
    guard let state = unsafe find(id) else { return }
    unsafe drop(id.slot, state, .system(errno: errno), .reset)
  }
}
