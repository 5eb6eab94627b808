internal import Aloft
internal import AloftAtomics
internal import AloftEngine
internal import AloftLinks
internal import AloftMembership
import Synchronization

/// Why a call failed.
public enum NodeCallError: Error, Hashable, Sendable {
  /// There is no link to that node, or one of the two is stopping. The call was certainly not
  /// carried out.
  case noLink
  /// The link has no room, or too many calls are under way. An awaited call has waited for room
  /// until its time limit. The call was certainly not carried out.
  case busy
  /// More bytes than a call can carry, or a time limit of 50 days or more. The call was certainly
  /// not carried out.
  case tooLarge
  /// There was no answer in time. The call may have been carried out, or still be.
  case timedOut
  /// The link ended meanwhile. The call may have been carried out.
  case linkDown
  /// The other side refused with this code; 1 if it accepts no calls.
  case refused(code: UInt8)
}

/// The kinds of calls: each has a handler of its own. `EntityCalls` has two more.
package enum CallKind {
  package static let application: UInt8 = 0
  /// Calls of distributed actors.
  package static let actor: UInt8 = 1
  /// Calls between tool servers.
  package static let tools: UInt8 = 2
  /// Calls that begin with a tracing context.
  package static let traced: UInt8 = 5
  /// The refusal of a call that is traced at only one of its sides.
  package static let untracedCode: UInt8 = 3
}

extension Node {
  typealias CallHandler = @Sendable (IncomingCall, RawSpan) -> Void

  /// Calls `handler` for each call of another node, on the node's loop; it must not block. Without
  /// a handler calls are refused. A later handler takes the place of this one.
  /// - Precondition: the node doesn't use `onCall(as:_:)`, which would get the same calls.
  public func onCall(_ handler: @escaping @Sendable (IncomingCall, RawSpan) -> Void) {
    setCallHandler(by: "onCall(_:)", handler)
  }

  /// - Parameter method: as the program has spelt it. It must be the same each time.
  package func setCallHandler(
    by method: String, _ handler: @escaping @Sendable (IncomingCall, RawSpan) -> Void
  ) {
    calls.setHandler(handler, by: method)
  }

  /// The same for traced calls.
  package func setTracedCallHandler(_ handler: @escaping @Sendable (IncomingCall, RawSpan) -> Void)
  {
    calls.setTracedHandler(handler)
  }

  /// The same for calls of distributed actors. `cancelled` is called for those whose callers no
  /// longer wait, and also for calls of other kinds.
  package func onActorCall(
    _ handler: @escaping @Sendable (IncomingCall, RawSpan) -> Void,
    cancelled: @escaping @Sendable (IncomingCall.Key) -> Void
  ) {
    calls.setActorHandler(handler, cancelled: cancelled)
  }

  /// The same for calls between tool servers.
  package func onToolCall(_ handler: @escaping @Sendable (IncomingCall, RawSpan) -> Void) {
    calls.setToolHandler(handler)
  }

  /// Answers a call from any thread. Each call is answered once, so the number of calls under way
  /// limits the number of waiting answers.
  package func answer(_ call: IncomingCall, _ bytes: [UInt8]) {
    eventLoop.engineLoop.executeUnrefused { unsafe call.reply(bytes.span.bytes) }
  }

  /// A call from another node, to be answered once, from any thread.
  public struct IncomingCall: Sendable {
    private let call: AloftLinks.IncomingCall
    private let number: UInt8
    private let calls: NodeCalls

    @inline(__always)
    init(_ call: AloftLinks.IncomingCall, from: UInt8, _ calls: NodeCalls) {
      self.call = call
      self.number = from
      self.calls = calls
    }

    /// Identifies the call among those of all nodes.
    package struct Key: Hashable, Sendable {
      private let number: UInt64
      private let link: UInt64

      init(_ number: UInt64, _ link: UInt64) {
        self.number = number
        self.link = link
      }
    }

    package var key: Key { Key(call.words.0, call.words.1) }

    /// The number of the calling node.
    public var from: Int { Int(number) }

    /// Answers the call. Later answers and refusals have no effect.
    public func reply(_ bytes: RawSpan) { calls.reply(call, bytes) }

    /// Answers with an array of bytes.
    public func reply(_ bytes: [UInt8]) { unsafe reply(bytes.span.bytes) }

    /// Answers with a text, as UTF-8.
    public func reply(_ text: String) { unsafe reply(text.utf8.span.bytes) }

    /// Refuses the call, with a code of the application's, 2 to 255.
    public func refuse(code: UInt8) { calls.refuse(call, code: code) }

    /// Calls `handler` if the call ends unanswered: the caller has cancelled it, its time limit is
    /// over, its link has ended, or this node stops.
    ///
    /// ```swift
    /// node.onCall { call, _ in
    ///   let task = Task { call.reply(await price()) }
    ///   call.onCancelled { task.cancel() }
    /// }
    /// ```
    /// It runs on the node's loop, and must not block. It runs at once if the call is over already,
    /// answered or not. A call has one such handler. Any thread.
    public func onCancelled(_ handler: @escaping @Sendable () -> Void) {
      calls.setCancellation(of: call, handler)
    }
  }

  /// Calls a node, also this one, and returns its reply. Any thread; suspends. When the task is
  /// cancelled, the call is cancelled and the other side is notified.
  ///
  /// While the link has no room, calls wait for it in the order of their making. One that is
  /// cancelled or fails as `busy` meanwhile is never sent.
  /// - Parameter limit: how long to wait for room and for the answer, up to 49 days.
  /// - Throws: ``NodeCallError``; ``NodeFailure`` for a longer `limit`; `CancellationError`.
  public func call(
    _ node: Int, _ bytes: [UInt8], within limit: Duration = .seconds(5)
  ) async throws -> [UInt8] {
    try await call(node, kind: CallKind.application, bytes, within: limit)
  }

  @inline(__always)
  nonisolated(nonsending) package func call(
    _ node: Int, kind: UInt8, _ bytes: [UInt8], within limit: Duration
  ) async throws -> [UInt8] {
    guard let milliseconds: UInt32 = limit.shortLimitMilliseconds else {
      throw NodeFailure("a call's time limit must be at most 49 days, not \(limit)")
    }
    let call = AwaitedCall(to: node, kind: kind, bytes, milliseconds: milliseconds)
    return unsafe try await suspend { task in
      // It must follow the jobs that wait: one may make an earlier call, or cancel this one.
      if eventLoop.mayParkTask, !calls.loop.scheduler.hasQueuedClosures {
        return unsafe call.begin(by: calls, for: task)
      }
      let unrun = Promise<Void>(ended: ()) { unsafe task.resume(throwing: NodeCallError.noLink) }
      eventLoop.executeUnrefused { [calls] in
        unrun.withdraw()
        unsafe call.begin(by: calls, for: task)
      }
    } onCancel: { [self] in
      eventLoop.executeUnrefused { [calls] in call.cancel(by: calls) }
    }
  }

  /// The same with a callback, for hot paths. Must be called on the node's own loop. `answer` is
  /// called once, with the reply, which is valid until it returns, or with the error. This form
  /// doesn't wait for the link's room, and fails as `busy` instead.
  public func call(
    _ node: Int, _ bytes: RawSpan, within limit: Duration = .seconds(5),
    _ answer: @escaping (_ reply: RawSpan, _ error: NodeCallError?) -> Void
  ) {
    calls.call(node, bytes, within: limit, answer)
  }
}
