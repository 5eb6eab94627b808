package import AloftQueue
import AloftSystem
import Synchronization

extension EventLoop {
  /// Any thread: has a message written on the connection's loop. See `PostedCall.send`.
  package static func post(
    _ block: MessageBlock, to id: ConnectionID, _ done: PostedCall.Completion? = nil
  ) -> SendResult {
    PostedCall.send(.post(block), to: id, done: done)
  }

  /// The calling thread's, or one that stays until `body` returns; nil when there is none.
  static func withExistingLoop<Value>(
    _ number: Int, _ body: (EventLoop) -> Value
  ) -> Value? {
    if let loop = current, loop.number == number { return body(loop) }
    return ForeignThread.withLoop(number, body)
  }
}

/// No peer gets later messages after it has missed one, unless the program has chosen that.
extension EventLoop {
  /// Writes a message whose sender doesn't learn the result, and takes the reference over in any
  /// case. Returns whether it was written.
  func writeOrReset(_ id: ConnectionID, adopting block: MessageBlock, isBroadcast: Bool) -> Bool {
    resetMissing()
    var result = write(id, adopting: block)
    if result == .closed { result = shutdown.drain(of: id).writeIfLeaving(id, adopting: block) }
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

  func resetMissing() {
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
