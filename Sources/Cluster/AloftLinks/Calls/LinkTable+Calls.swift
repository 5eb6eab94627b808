import AloftAtomics
import AloftEngine
package import AloftMembership
import AloftQueue

/// Calls: messages that are answered, or time out.
extension LinkTable {
  /// Calls a peer. `answer` is called once, on the loop, with the answer or the reason why there is
  /// none, unless the call is cancelled; never before this returns. The time-out is in
  /// milliseconds.
  package func call(
    to id: NodeID, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer, timeout: UInt32,
    _ answer: @escaping (CallOutcome) -> Void
  ) -> CallStart {
    guard let state = unsafe byID[Int(id.rawValue)] else {
      return unsafe OwnCalls(table: self).start(
        to: id, stream: stream, kind: kind, bytes, timeout: timeout, .closure(answer))
    }
    return unsafe call(
      state, stream: stream, kind: kind, bytes, timeout: timeout, .closure(answer))
  }

  /// The same; the end is reported to the table's taker, with `word`.
  package func call(
    to id: NodeID, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer, timeout: UInt32,
    word: UInt32
  ) -> CallStart {
    guard let state = unsafe byID[Int(id.rawValue)] else {
      return unsafe OwnCalls(table: self).start(
        to: id, stream: stream, kind: kind, bytes, timeout: timeout, .word(word))
    }
    return unsafe call(state, stream: stream, kind: kind, bytes, timeout: timeout, .word(word))
  }

  /// The same, for a peer that may not have a number yet.
  package func call(
    to peer: LinkPeer, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer,
    timeout: UInt32, _ answer: @escaping (CallOutcome) -> Void
  ) -> CallStart {
    unsafe call(peer.state, stream: stream, kind: kind, bytes, timeout: timeout, .closure(answer))
  }

  @inline(__always)
  private func call(
    _ state: UnsafeMutablePointer<PeerState>, stream: UInt16, kind: UInt8,
    _ bytes: UnsafeRawBufferPointer, timeout: UInt32, _ owner: consuming CallOwner
  ) -> CallStart {
    unsafe keepBusy(state, stream)
    guard unsafe state.pointee.isUp && admits(state, stream) else { return .noLink }
    // The turn's clock may be a tick old, so one more is added.
    let due = loop.turnTime / 1_000_000 + UInt64(timeout) + 1
    let id = unsafe calls.pointee.insert(
      peer: state.pointee.number, link: state.pointee.link, stream: stream, due: due, owner)
    guard let id else { return .tooMany }
    switch unsafe put(state, .call, stream, kind, (id.rawValue, UInt64(timeout)), bytes) {
    case .accepted:
      unsafe counts.pointee.callsStarted += 1
      if unsafe due < calls.pointee.armed { armCallTimer(at: due) }
      return .started(id)
    case .wouldBlock:
      forget(id)
      return .wouldBlock
    case .noLink:
      forget(id)
      return .noLink
    case .tooLarge:
      forget(id)
      return .tooLarge
    }
  }

  /// Before one of the program's calls or answers: neither side is to sleep while the other works.
  /// The peer gets what has been gathered as soon as that is worth a system call, and this loop
  /// polls for what comes back.
  @inline(__always)
  private func keepBusy(_ state: UnsafeMutablePointer<PeerState>, _ stream: UInt16) {
    guard stream == options.answersStream else { return }
    loop.expectAnswer()
    if unsafe state.pointee.staged >= Self.callBatchBytes { _ = unsafe hasRoom(state, 0) }
  }

  /// Some 350 small calls. Half as many cost a fifth of the rate where both nodes share a core.
  private static var callBatchBytes: Int { 32 << 10 }

  private func forget(_ call: CallID) {
    if let slot = unsafe calls.pointee.find(call) { unsafe calls.pointee.remove(slot) }
  }

  /// Reports a call's end.
  @inline(__always)
  func complete(_ owner: CallOwner, _ outcome: CallOutcome) {
    switch owner {
    case .closure(let answer): answer(outcome)
    case .word(let word):
      unsafe taker.pointee?._withUnsafeGuaranteedRef { $0.ended(word, outcome) }
    }
  }

  /// Stops waiting for the answer, and notifies the peer. Returns false when the call is over
  /// already.
  @discardableResult
  package func cancel(_ call: CallID) -> Bool {
    guard let slot = unsafe calls.pointee.find(call) else { return false }
    let number = unsafe Int(slot.pointee.peer)
    let stream = unsafe slot.pointee.stream
    let link = unsafe slot.pointee.link
    unsafe calls.pointee.remove(slot)
    if number == OwnCalls.number {
      OwnCalls(table: self).cancel(call)
    } else if let peer = peers[number], peer.isUp, unsafe peer.state.pointee.link == link {
      // If there is no room for this message, the peer's work is wasted; its answer is dropped.
      unsafe writeControl(
        peer.state, RecordHeader(.cancel, stream: stream, word: call.rawValue), orElse: { _ in })
    }
    return true
  }

  /// Answers a call, once. An answer that can't be sent at once waits, up to the stream's limit.
  package func reply(
    to call: IncomingCall, kind: UInt8 = 0, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    unsafe answer(call, .reply, kind, bytes)
  }

  /// Refuses a call.
  package func fail(
    _ call: IncomingCall, code: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    unsafe answer(call, .failure, code, bytes)
  }

  private func answer(
    _ call: IncomingCall, _ type: RecordType, _ kind: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    guard let state = unsafe byNumber.pointee.find(call.peer), unsafe state.pointee.isUp,
      unsafe state.pointee.link == call.link
    else {
      return unsafe OwnCalls(table: self).answer(call, code: type == .reply ? nil : kind, bytes)
    }
    unsafe keepBusy(state, call.stream)
    if unsafe state.pointee.hasBlockedCalls, call.stream == options.answersStream {
      unsafe BlockedCalls(of: state, in: self)?.sendOneBeforeAnswer()
    }
    let result = unsafe put(state, type, call.stream, kind, (call.number, 0), bytes)
    if call.stream == options.answersStream, result == .accepted {
      unsafe calls.pointee.open.remove(call)
    } else if call.stream == options.answersStream {
      reportDroppedReply(result, byteCount: bytes.count)
    }
    return result
  }

  /// Logs a reply that a limit has kept from its caller, who only sees a timeout.
  @inline(never)
  func reportDroppedReply(_ result: LinkSendResult, byteCount: Int) {
    guard result == .tooLarge || result == .wouldBlock else { return }
    loop.limits.report(
      result == .tooLarge ? "node message size" : "waiting replies",
      "a node's reply of \(byteCount) bytes was dropped, and its call will time out")
  }

  /// The peers' calls of the program that are under way.
  package var openCalls: OpenCalls { unsafe calls.pointee.open }

  /// The number of the program's own calls that wait for their answers.
  package var awaitedCalls: Int {
    options.answersStream.map { unsafe calls.pointee.count(on: $0) } ?? 0
  }

  /// Cancels all of the peers' calls; returns the number of those that weren't overdue.
  package func cancelOpenCalls() -> Int {
    let count: Int = openCalls.count(nowMs: loop.turnTime / 1_000_000)
    reportCancelled(unsafe calls.pointee.open.removeAll())
    return count
  }

  func reportCancelled(_ over: [IncomingCall]) {
    for call in over {
      if call.peer == OwnCalls.number {
        unsafe client.cancelledItself(call)
      } else if let peer: LinkPeer = peers[Int(call.peer)] {
        unsafe client.cancelled(peer, call)
      }
    }
  }

  // MARK: Receiving

  func called(
    _ peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>, _ client: any LinkClient,
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer
  ) {
    if unsafe state.pointee.isForeign { return }
    let number = unsafe UInt64(littleEndian: body.loadUnaligned(as: UInt64.self))
    let timeout = unsafe UInt32(
      littleEndian: body.loadUnaligned(fromByteOffset: 8, as: UInt32.self))
    let call = unsafe IncomingCall(
      peer: state.pointee.number, link: state.pointee.link, number: number, stream: header.stream,
      kind: header.kind, timeout: timeout)
    let bytes = unsafe UnsafeRawBufferPointer(rebasing: body[16...])
    guard header.stream == options.answersStream else {
      if isReceipt(header, number) { return unsafe giveReceipt(state, call) }
      return unsafe report(call, of: peer, state, client, bytes)
    }
    if unsafe state.pointee.refusesInput {
      _ = unsafe fail(call, code: 1, UnsafeRawBufferPointer(start: nil, count: 0))
      return
    }
    unsafe calls.pointee.open.beginHandling(call)
    unsafe report(call, of: peer, state, client, bytes)
    if unsafe calls.pointee.open.endHandling() { keepOpen(call, of: peer) }
  }

  @inline(never)
  private func keepOpen(_ call: IncomingCall, of peer: LinkPeer) {
    // The handler may have closed the link.
    guard peer.isUp else { return unsafe client.cancelled(peer, call) }
    unsafe calls.pointee.open.enter(call, nowMs: loop.turnTime / 1_000_000)
  }

  @inline(__always)
  private func isReceipt(_ header: RecordHeader, _ number: UInt64) -> Bool {
    number == LinkAccount.receiptNumber && header.stream == options.receiptsStream
  }

  private func giveReceipt(_ state: UnsafeMutablePointer<PeerState>, _ call: IncomingCall) {
    unsafe sendDue(state)
    _ = unsafe reply(to: call, UnsafeRawBufferPointer(start: nil, count: 0))
  }

  @inline(__always)
  private func report(
    _ call: IncomingCall, of peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>,
    _ client: any LinkClient, _ bytes: UnsafeRawBufferPointer
  ) {
    guard let taker = unsafe taker.pointee,
      unsafe taker._withUnsafeGuaranteedRef({ $0.stream }) == call.stream
    else { return unsafe client.called(peer, call, message: bytes) }
    let from = unsafe state.pointee.id.rawValue
    unsafe taker._withUnsafeGuaranteedRef { unsafe $0.called(call, from: from, bytes) }
  }

  /// Reports all calls on its stream to `taker`, which is not retained.
  package func setCallTaker(_ taker: CallTaker?) {
    unsafe self.taker.pointee = taker.map { unsafe .passUnretained($0) }
  }

  func answered(
    _ peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>, _ header: RecordHeader,
    _ body: UnsafeRawBufferPointer
  ) {
    let number = unsafe UInt64(littleEndian: body.loadUnaligned(as: UInt64.self))
    guard let slot = unsafe calls.pointee.find(CallID(rawValue: number)),
      // A peer can only answer calls to itself.
      unsafe slot.pointee.peer == state.pointee.number
    else {
      if isReceipt(header, number) { return LinkAccount(of: peer, in: self).receiptArrived() }
      unsafe counts.pointee.answersLate += 1
      return
    }
    let owner = unsafe calls.pointee.remove(slot)
    unsafe counts.pointee.callsAnswered += 1
    let bytes = unsafe UnsafeRawBufferPointer(rebasing: body[8...])
    unsafe complete(
      owner, header.type == .reply ? .reply(bytes) : .failed(code: header.kind, bytes))
  }

  /// This incarnation of a peer is over. If the peer can't be reached, it may go on answering for a
  /// long time, but its answers are ignored. Calls on the `spared` stream go on.
  package func failCalls(to id: NodeID, _ incarnation: Incarnation, spared: UInt16? = nil) {
    guard let state = unsafe byID[Int(id.rawValue)],
      unsafe state.pointee.incarnation == incarnation
    else { return }
    unsafe failCalls(of: state.pointee.number, spared: spared)
  }

  /// Ends the node's calls to itself, which no link's end does.
  package func failOwnCalls() { failCalls(of: OwnCalls.number) }

  /// The link has ended: there won't be any answers.
  func failCalls(of peer: UInt32, spared: UInt16? = nil) {
    guard unsafe calls.pointee.count > 0 else { return }
    for call in unsafe calls.pointee.calls(of: peer) {
      guard let slot = unsafe calls.pointee.find(call), unsafe slot.pointee.stream != spared
      else { continue }
      complete(unsafe calls.pointee.remove(slot), .linkDown)
    }
  }

  // MARK: Time

  /// One timer of the loop serves all calls.
  func armCallTimer(at tick: UInt64) {
    unsafe calls.pointee.armed = tick
    let now = loop.turnTime / 1_000_000
    let delay = max(tick.saturatingMinus(now), 1)
    if let timer = callTimer, loop.timers.rearm(timer, afterMilliseconds: delay) { return }
    callTimer = startTimer(after: delay) { self.endOverdueCalls() }
  }

  func stopCallTimer() {
    if let callTimer { loop.timers.cancel(callTimer) }
    callTimer = nil
  }

  private func endOverdueCalls() {
    callTimer = nil
    unsafe calls.pointee.armed = .max
    unsafe calls.pointee.wheel.advance(to: loop.turnTime / 1_000_000)
    while let slot = unsafe calls.pointee.popDue() {
      unsafe counts.pointee.callsTimedOut += 1
      let number = unsafe Int(slot.pointee.peer)
      let link = unsafe slot.pointee.link
      let stream = unsafe slot.pointee.stream
      let index = UInt64(unsafe slot - calls.pointee.slots)
      let call = unsafe UInt64(slot.pointee.generation) << 32 | index
      let owner = unsafe calls.pointee.remove(slot)
      if number == OwnCalls.number {
        OwnCalls(table: self).cancel(CallID(rawValue: call))
      } else if let peer = peers[number], peer.isUp, unsafe peer.state.pointee.link == link {
        unsafe writeControl(
          peer.state, RecordHeader(.cancel, stream: stream, word: call), orElse: { _ in })
      }
      complete(owner, .timedOut)
    }
    if let next = unsafe calls.pointee.wheel.nextDeadline(), unsafe next < calls.pointee.armed {
      armCallTimer(at: next)
    }
  }
}
