import AloftAtomics

/// A loop's *shared queue* is the ring of its inbox that all threads share, with the overflow
/// behind it. It has one order for all senders.
///
/// A task may go on with another thread at any suspension. So whatever it sends from a sibling, and
/// its own move to the loop, takes that queue at once, as if it came from a thread without a loop.
extension EventLoop {
  /// Any thread: adds a word that may be refused.
  @inline(__always)
  func pushShared(_ word: UInt) -> PushResult {
    let result: PushResult = overflow.isEmpty ? inbox.pushForeign(word) : pushBehindInbox(word)
    return result == .full ? pushIfLent(word) : result
  }

  /// A loop never refuses its own thread, because it can make no room while that is lent.
  @inline(never)
  private func pushIfLent(_ word: UInt) -> PushResult {
    guard !isCurrent, Self.ofThread === self else { return .full }
    overflow.push(word)
    return inbox.mustWake() ? .acceptedMustWake : .accepted
  }

  /// Siblings' messages are in the overflow for their order, and take none of the room.
  @inline(never)
  private func pushBehindInbox(_ word: UInt) -> PushResult {
    guard overflow.threadCount + inbox.foreignDepth < inbox.foreignCapacity else { return .full }
    overflow.push(word)
    return inbox.mustWake() ? .acceptedMustWake : .accepted
  }

  // MARK: From a sibling

  /// Whether a task is sending, or other words would overtake those that one has spilled.
  @inline(__always)
  func sendsAsThread(_ box: UnsafeMutablePointer<Outbox>, to target: EventLoop) -> Bool {
    if isRunningTask { return true }
    guard unsafe box.pointee.hasSpilled else { return false }
    unsafe box.pointee.hasSpilled = !target.overflow.isEmpty
    return unsafe box.pointee.hasSpilled
  }

  /// Whether a word would take the sibling's shared queue, behind as many as an outbox holds.
  func findsSharedQueueFull(_ box: UnsafeMutablePointer<Outbox>) -> Bool {
    unsafe box.pointee.target._withUnsafeGuaranteedRef {
      unsafe sendsAsThread(box, to: $0) && $0.overflow.siblingCount >= Outbox.messagesMax
    }
  }

  /// Adds a word that may be refused to the sibling's shared queue.
  @inline(never)
  func pushAsThread(_ word: UInt, _ box: UnsafeMutablePointer<Outbox>, to target: EventLoop)
    -> PushResult
  {
    let result: PushResult =
      unsafe hasLeftLane(box, to: target) ? target.pushShared(word) : target.pushBehindInbox(word)
    if result != .full { unsafe markSharedQueue(box, of: target) }
    return result
  }

  /// Adds all of the words to the sibling's shared queue. Half of its ring stays free for others.
  @inline(never)
  func pushAsThread(
    _ words: UnsafeBufferPointer<UInt>, _ box: UnsafeMutablePointer<Outbox>, to target: EventLoop
  ) -> BulkPushResult {
    var ring = BulkPushResult(accepted: 0, mustWake: false)
    if target.overflow.isEmpty, unsafe hasLeftLane(box, to: target) {
      let room: Int = target.inbox.foreignRoom(for: words.count)
      let first = unsafe UnsafeBufferPointer(rebasing: words.prefix(room))
      ring = unsafe target.inbox.pushForeign(contentsOf: first)
    }
    for index in ring.accepted..<words.count {
      target.overflow.push(unsafe words[index], isOfSibling: true)
    }
    unsafe markSharedQueue(box, of: target)
    let mustWake: Bool = ring.mustWake || ring.accepted < words.count && target.inbox.mustWake()
    return BulkPushResult(accepted: words.count, mustWake: mustWake)
  }

  /// If not, only the overflow comes behind what this loop has sent before.
  private func hasLeftLane(_ box: UnsafeMutablePointer<Outbox>, to target: EventLoop) -> Bool {
    unsafe box.pointee.ringMark != nil || target.inbox.isDrained(fromLoop: position)
  }

  private func markSharedQueue(_ box: UnsafeMutablePointer<Outbox>, of target: EventLoop) {
    unsafe box.pointee.ringMark = target.inbox.foreignMark
    unsafe box.pointee.hasSpilled = !target.overflow.isEmpty
  }
}
