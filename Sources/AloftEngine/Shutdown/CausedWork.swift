import Synchronization

/// One operation that a client's callback has begun, until the operation's own callback has
/// returned. What that callback begins is the client's work, too. A shutdown keeps the client open
/// for it if a request has begun it. Other work may go on for as long as the client is there.
///
/// Any thread may have it, one at a time. Releasing it ends it.
package final class CausedWork: @unchecked Sendable {
  // @unchecked: handed on with its operation.
  private var cause: Cause?

  fileprivate init(_ cause: Cause) {
    self.cause = cause
    cause.operationBegan()
  }

  deinit { cause?.operationEnded() }

  /// Any thread: nil unless it is a loop's, in a callback that works for a client.
  package static func begin() -> CausedWork? {
    unsafe EventLoop.unretainedCurrent?._withUnsafeGuaranteedRef {
      $0.activity.call.isTask ? nil : $0.causes.present().map(CausedWork.init)
    }
  }

  /// The same for a wait for room, which only continues a client's work: by itself it may pace an
  /// endless stream.
  package static func resuming<Outcome>(
    _ completion: @escaping @Sendable (Outcome) -> Void
  ) -> @Sendable (Outcome) -> Void {
    guard let cause: Cause = EventLoop.current?.causes.inheritedCause else { return completion }
    let work = CausedWork(cause)
    return { outcome in finish(work) { completion(outcome) } }
  }

  /// Calls the operation's callback, on any thread. Nil stands for an operation of nobody's, whose
  /// callback may run within that of a client.
  package static func finish(_ work: CausedWork?, _ callback: () -> Void) {
    let cause: Cause? = work?.cause.take()
    if let loop: EventLoop = EventLoop.current {
      loop.causes.during(cause, callback)
    } else {
      callback()
    }
    cause?.operationEnded()
  }
}

/// The client for which a callback works.
private struct Cause {
  let client: ClientWork
  /// The client's input began it, and not its opening or a timer.
  let isRequest: Bool

  func operationBegan() {
    if isRequest { client.unfinished.add(1, ordering: .sequentiallyConsistent) }
  }

  func operationEnded() {
    if isRequest { client.unfinished.subtract(1, ordering: .sequentiallyConsistent) }
  }
}

/// What is known of one client's work on all loops.
private final class ClientWork: Sendable {
  let id: ConnectionID
  let unfinished: Atomic<Int> = .init(0)
  /// When the client was last blocked, only a request's work was refused. So `writable` continues
  /// that, and nothing endless.
  let awaitsRoom: Atomic<Bool> = .init(false)
  let hasSent: Atomic<Bool> = .init(false)

  init(_ id: ConnectionID) { self.id = id }
}

/// Knows for which client a loop's present callback works. Used on the loop's thread only.
///
/// Only callbacks pass a cause on. A task, a timer or a message may serve anybody, and would make
/// endless work a client's.
final class Causes {
  unowned var loop: EventLoop!
  /// By slot, for the clients of this loop that have begun any.
  private var clients: [ClientWork?] = []
  /// It holds for that call of the program alone, and not for others within it.
  private var inherited: (cause: Cause, call: LoopCall)?

  /// The client whose input the present callback serves.
  var requester: ConnectionID? {
    if let cause: Cause = inheritedCause { return cause.isRequest ? cause.client.id : nil }
    let call: LoopCall = loop.activity.call
    return call.isInput ? call.connection(on: loop.number) : nil
  }

  /// Work whose write was refused goes on in `writable`.
  func hasUnfinished(_ id: ConnectionID) -> Bool {
    guard let work: ClientWork = work(of: id) else { return false }
    return unsafe work.unfinished.load(ordering: .sequentiallyConsistent) > 0
      || work.awaitsRoom.load(ordering: .relaxed)
        && loop.find(id)?.pointee.flags.contains(.blocked) == true
  }

  /// A write to the connection has found no room.
  func noteRefusal(of id: ConnectionID, wasBlocked: Bool) {
    guard let work: ClientWork = work(of: id) else { return }
    let call: LoopCall = loop.activity.call
    // What goes on in `writable` stays whose it was.
    if inheritedCause == nil, call.kind == .writable, call.connection(on: loop.number) == id {
      return
    }
    let mayAwait: Bool =
      wasBlocked
      ? work.awaitsRoom.load(ordering: .relaxed)
      : work.unfinished.load(ordering: .sequentiallyConsistent) > 0
    work.awaitsRoom.store(mayAwait && requester == id, ordering: .relaxed)
  }

  /// Whether a callback has sent to a mailbox for it, which may then answer it.
  func hasSent(_ id: ConnectionID) -> Bool {
    unsafe loop.find(id)?.pointee.hasSent == true
      || work(of: id)?.hasSent.load(ordering: .relaxed) == true
  }

  /// For a send while `LoopActivity.isPlain` is false.
  func noteSend() {
    if let cause: Cause = inheritedCause {
      cause.client.hasSent.store(true, ordering: .relaxed)
    } else if let id: ConnectionID = loop.activity.call.connection(on: loop.number) {
      unsafe loop.find(id)?.pointee.hasSent = true
    }
  }

  func connectionEnded(_ slot: UInt32) { if slot < clients.count { clients[Int(slot)] = nil } }

  fileprivate func present() -> Cause? {
    if let cause: Cause = inheritedCause { return cause }
    let call: LoopCall = loop.activity.call
    guard let id: ConnectionID = call.connection(on: loop.number) else { return nil }
    if let known: ClientWork = work(of: id) {
      let continues: Bool = call.kind == .writable && known.awaitsRoom.load(ordering: .relaxed)
      return Cause(client: known, isRequest: call.isInput || continues)
    }
    guard unsafe loop.find(id)?.pointee.isClient == true, loop.handler(of: id)?.isProgram == true
    else { return nil }
    let client = ClientWork(id)
    let missing: Int = Int(id.slot) + 1 - clients.count
    if missing > 0 { clients += repeatElement(nil, count: missing) }
    clients[Int(id.slot)] = client
    return Cause(client: client, isRequest: call.isInput)
  }

  fileprivate func during(_ cause: Cause?, _ callback: () -> Void) {
    let outer: (cause: Cause, call: LoopCall)? = inherited
    let call: LoopCall = loop.activity.call
    inherited = cause.map { ($0, call) }
    loop.activity.during(call, callback)
    inherited = outer
  }

  fileprivate var inheritedCause: Cause? {
    guard let inherited, inherited.call == loop.activity.call else { return nil }
    return inherited.cause
  }

  private func work(of id: ConnectionID) -> ClientWork? {
    guard id.slot < clients.count, let work: ClientWork = clients[Int(id.slot)] else { return nil }
    return work.id == id ? work : nil
  }
}
