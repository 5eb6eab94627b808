import AloftAtomics
package import AloftQueue
import AloftRegistry
import AloftSystem
import Synchronization

/// A call on a connection that is on its way to the connection's loop.
///
/// The loop performs the call once. If the loop ends first, releasing the call reports that.
@safe
package final class PostedCall: @unchecked Sendable {
  // @unchecked: one thread hands the call to another. `isClaimed` is guarded by `PostedCalls`.

  /// The work of a posted call.
  package enum Action {
    /// `Connection.post`, which owns a reference to its message.
    case post(MessageBlock)
    /// A write from another thread, which owns a reference to its message.
    case write(MessageBlock)
    /// A write of a protocol above the connection, such as a WebSocket message.
    case protocolWrite(byteCount: Int, @Sendable () -> WriteResult)
    /// Other output of such a protocol, which keeps what the queue doesn't take. The closure
    /// returns false if the connection has ended.
    case response(byteCount: Int, @Sendable () -> Bool)
    /// A call without output of the program's, such as a close. A full inbox doesn't reject it.
    case control(@Sendable () -> Void)

    /// The size of the output; nil for a `control`.
    var byteCount: Int? {
      switch self {
      case .post(let block), .write(let block): block.byteCount
      case .protocolWrite(let byteCount, _), .response(let byteCount, _): byteCount
      case .control: nil
      }
    }
  }

  /// Gets the result of a posted call.
  package typealias Completion = @Sendable (WriteResult) -> Void

  let connection: ConnectionID
  /// The address of the task that has made the call, or 0.
  let task: UInt = CurrentTask.address
  /// Whether the loop has begun to perform the call of a task.
  var isClaimed: Bool = false
  private var action: Action?
  private var done: Completion?
  /// A call that has its action is released only by this loop, or by a thread that serves it.
  private unowned(unsafe) let loop: EventLoop

  private init(_ action: Action, _ id: ConnectionID, on loop: EventLoop, _ done: Completion?) {
    connection = id
    self.action = action
    unsafe self.loop = loop
    self.done = done
  }

  deinit {
    switch action {
    case .post(let block), .write(let block): MessageBlock.release(block)
    default: break
    }
    if action?.byteCount != nil, done == nil, unsafe !loop.shutdown.hasEndedInTime {
      unsafe loop.mailStatistics.deadLetters.add(1)
    }
    done?(.closed)
  }

  /// Has the connection's loop perform an action, after everything that the calling thread or task
  /// has sent to that loop. Any thread may call this.
  ///
  /// - Parameters:
  ///   - action: The work. A reference to a message is taken over if the call is accepted.
  ///   - id: The connection.
  ///   - done: Called once for an accepted call: on the loop, or where the loop's end is noticed.
  ///     Without it, a connection that can't take the output is reset, because its peer would
  ///     otherwise get later output after a gap.
  /// - Returns: `busy` if the loop's inbox and its backlog are full, and `closed` if the loop has
  ///   ended.
  package static func send(
    _ action: Action, to id: ConnectionID, done: Completion? = nil
  ) -> SendResult {
    let result: SendResult? = EventLoop.withExistingLoop(id.loop) { loop in
      guard loop.mayHave(connection: id.generation) else { return .closed }
      let call = PostedCall(action, id, on: loop, done)
      if loop.isCurrent, loop.isRunning {
        // A write or a broadcast that follows is performed at once, so this call must be, too.
        loop.posts.performCallsOfCurrentTask(on: id)
        call.perform(completesLater: true)
        return .accepted
      }
      let result: SendResult = call.enqueue(byteCount: action.byteCount)
      if result == .accepted {
        if call.task != 0 { loop.posts.track(call) }
      } else {
        // The message still belongs to the sender, who gets the result at once.
        (call.action, call.done) = (nil, nil)
        if result == .busy, done == nil { loop.rejectedWrites.noteMissed([id]) }
      }
      return result
    }
    return result ?? .closed
  }

  private func enqueue(byteCount: Int?) -> SendResult {
    let loop: EventLoop = unsafe self.loop
    guard let byteCount else {
      guard !loop.hasEnded else { return .closed }
      loop.executeUnrefused { self.arrive() }
      return .accepted
    }
    do throws(AloftError) {
      try loop.execute { self.arrive() }
      return .accepted
    } catch {
      guard error.code == .inboxFull else { return .closed }
    }
    var targets: [Target] = [.connection(connection.rawValue)]
    let charge: ParcelBacklog.Charge? = loop.backlog.charge(
      messageBytes: byteCount, to: &targets, atMs: loop.nowMs)
    guard let charge else { return .busy }
    loop.executeUnrefused { withExtendedLifetime(charge) { self.arrive() } }
    return .accepted
  }

  private func arrive() {
    if unsafe task == 0 || loop.posts.claim(self) { perform(completesLater: false) }
  }

  /// - Parameter completesLater: The program is within a call of its own, so `done` gets a job.
  func perform(completesLater: Bool) {
    guard let action: Action = action.take() else { preconditionFailure("a post ran twice") }
    let loop: EventLoop = unsafe self.loop
    // An orderly close must not hide missed output, and no later output may follow it.
    loop.rejectedWrites.resetMissed()
    let outer: PostedCalls.Activity = exchange(&loop.posts.activity, with: .init(action))
    let result: WriteResult = perform(action, on: loop)
    loop.posts.activity = outer
    if result == .closed { loop.shutdown.drain(of: connection).noteRefusedPost(to: connection) }
    guard let done: Completion = done.take() else {
      // An overdue shutdown closes connections without waiting for their posts.
      if result == .closed, loop.isOverdue, !loop.shutdown.hasEndedInTime {
        loop.shutdown.noteCutOff(\.messages)
      }
      return
    }
    if completesLater { loop.executeSurely { done(result) } } else { done(result) }
  }

  private func perform(_ action: Action, on loop: EventLoop) -> WriteResult {
    switch action {
    case .post(let block):
      return write(block, on: loop) {
        loop.rejectedWrites.reset(connection, errno: ENOBUFS)
        return .wouldBlock
      }
    case .write(let block):
      return write(block, on: loop) {
        loop.rejectedWrites.preventGap(
          after: .wouldBlock, connection, adopting: block, asFrame: false)
      }
    case .protocolWrite(_, let body): return body()
    case .response(_, let body): return body() ? .accepted : .closed
    case .control(let body):
      body()
      return .accepted
    }
  }

  /// - Parameter whenFull: Handles a message that has found no room, and whose sender isn't told.
  private func write(
    _ block: MessageBlock, on loop: EventLoop, whenFull: () -> WriteResult
  ) -> WriteResult {
    var result: WriteResult = loop.writer.write(connection, adopting: block)
    if result == .wouldBlock, done == nil,
      !loop.outputReserve.keep(block, for: connection, isBroadcast: false)
    {
      result = whenFull()
    }
    if result != .accepted { MessageBlock.release(block) }
    return result
  }
}

extension PostedCall {
  /// Posts a write whose caller is off the connection's loop, and returns the result for that
  /// caller. A reference to a message is taken over if the write is accepted.
  @inline(never)
  package static func write(_ action: Action, to id: ConnectionID) -> WriteResult {
    switch send(action, to: id) {
    case .accepted: .accepted
    case .busy: .wouldBlock
    default: .closed
    }
  }

  /// Posts a copy of `bytes`, behind four bytes of length if they are a frame.
  @inline(never)
  package static func write(
    copying bytes: UnsafeRawBufferPointer, to id: ConnectionID, asFrame: Bool
  ) -> WriteResult {
    guard bytes.count <= RejectedWrites.excessBytesMax else {
      // No message can be that large, and later output must not follow the gap.
      let reset: Action = .control { EventLoop.current?.rejectedWrites.reset(id, errno: EMSGSIZE) }
      _ = send(reset, to: id)
      return .closed
    }
    let block: MessageBlock
    if asFrame {
      var frame: [UInt8] = unsafe withUnsafeBytes(of: UInt32(bytes.count).bigEndian, Array.init)
      unsafe frame.append(contentsOf: bytes)
      block = unsafe frame.withUnsafeBytes { unsafe MessageMemory.newMessage(copying: $0) }
    } else {
      block = unsafe MessageMemory.newMessage(copying: bytes)
    }
    let result: WriteResult = write(.write(block), to: id)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// Posts a message as a frame, and takes the reference over if the write is accepted.
  @inline(never)
  static func writeFrame(adopting block: MessageBlock, to id: ConnectionID) -> WriteResult {
    let bytes = unsafe block.payload
    let result: WriteResult = unsafe write(copying: bytes, to: id, asFrame: true)
    if result == .accepted { MessageBlock.release(block) }
    return result
  }
}
