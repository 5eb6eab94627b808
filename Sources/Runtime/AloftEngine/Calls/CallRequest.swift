import AloftAtomics
package import AloftQueue
package import AloftRegistry
import Synchronization

/// A call's message until a mailbox has accepted it. It goes the way of any send that waits for
/// room, and so keeps its sender's order. A call by name tries the name's next owner if one ends
/// before it has accepted the message.
package final class CallRequest: Sendable {
  let call: PendingCall
  /// Nil for a call to a mailbox.
  let name: (names: Names, key: KeptKey)?
  /// Kept here, so that a send that fails is reported as that, and not as a dropped message.
  private let ticket: CallTicket
  private let payload: MessageBlock
  private let priority: UInt8

  private init(
    _ call: PendingCall, _ ticket: CallTicket, _ payload: MessageBlock, _ priority: UInt8,
    name: (Names, KeptKey)?
  ) {
    self.call = call
    self.name = name
    self.payload = payload
    self.priority = priority
    self.ticket = ticket
  }

  deinit { MessageBlock.release(payload) }

  /// Any thread, never blocks: starts `call`, and takes over the reference unless it throws.
  /// `completion` is called once, by a job of the calling loop, or else of the mailbox's.
  /// - Throws: `closed`.
  package static func start(
    _ call: PendingCall, _ payload: MessageBlock, to id: MailboxID, priority: UInt8,
    _ completion: @escaping (PendingCall.Outcome) -> Void
  ) throws(AloftError) {
    try start(call, payload, to: id, priority: priority, for: .function(completion))
  }

  /// The same for any kind of caller.
  package static func start(
    _ call: PendingCall, _ payload: MessageBlock, to id: MailboxID, priority: UInt8,
    for caller: PendingCall.Caller
  ) throws(AloftError) {
    guard id.node == 0 || RemoteGateways.mailbox(for: id.node) != nil else {
      throw AloftError(.notCallable, "the mailbox is on node \(id.node), to which there is no link")
    }
    guard MailboxAdmission.isReachable(id), let home = callingLoop ?? loop(of: id) else {
      throw .mailboxEnded
    }
    call.start(on: home, key: nil, caller)
    let ticket = CallTicket(call)
    if sendIfRoom(call, ticket, payload, to: id, priority) { return }
    CallRequest(call, ticket, payload, priority, name: nil).send(to: id)
  }

  /// The same for the mailbox that has a name, now or within the call's time.
  /// - Throws: `closed` when the runtime has ended, `notCallable`.
  package static func start(
    _ call: PendingCall, _ payload: MessageBlock, to key: DirectoryKey, in names: Names,
    priority: UInt8, for caller: PendingCall.Caller
  ) throws(AloftError) {
    guard !names.loops[0].stopRequested.load(ordering: .acquiring) else { throw .runtimeClosed }
    let owner: MailboxID? = try openMailbox(named: key, in: names)
    let kept = KeptKey(key)
    // Its deadline may pass before this thread has joined the name's line.
    if owner == nil { call.awaitsName() }
    call.start(on: callingLoop ?? owner.flatMap(loop) ?? names.loops[0], key: kept, caller)
    let ticket = CallTicket(call)
    if let owner, CallsAwaitingNames.shared.isEmpty {
      if sendIfRoom(call, ticket, payload, to: owner, priority) { return }
    }
    let request = CallRequest(call, ticket, payload, priority, name: (names, kept))
    guard let owner else { return CallsAwaitingNames.shared.add(request) }
    if !CallsAwaitingNames.shared.addBehindOthers(request) { request.send(to: owner) }
  }

  /// Most calls find room, and need no request. Takes over the reference if it returns true.
  private static func sendIfRoom(
    _ call: PendingCall, _ ticket: CallTicket, _ payload: MessageBlock, to id: MailboxID,
    _ priority: UInt8
  ) -> Bool {
    guard !call.isOver else { return false }
    call.isSent(to: id)
    let envelope: MessageBlock = .envelope(of: payload, attaching: ticket)
    let isAccepted: Bool = MessageRouter.trySend(envelope, to: id, priority: priority) == .accepted
    MessageBlock.release(isAccepted ? payload : envelope)
    if isAccepted { call.isAccepted(by: id) }
    return isAccepted
  }

  /// Nil if the name has no owner, or one that takes no more messages.
  /// - Throws: `notCallable`.
  static func openMailbox(
    named key: DirectoryKey, in names: Names
  ) throws(AloftError) -> MailboxID? {
    guard let target = names.find(key) else { return nil }
    guard target.isMailbox else {
      throw AloftError(
        .notCallable, "the name \(KeptKey(key)) belongs to a connection, which can't reply")
    }
    let id = MailboxID(rawValue: target.rawValue)
    return MailboxAdmission.isReachable(id) ? id : nil
  }

  private static var callingLoop: EventLoop? {
    guard let loop = EventLoop.current, loop.isRunning else { return nil }
    return loop
  }

  private static func loop(of id: MailboxID) -> EventLoop? {
    EventLoop.withExistingLoop(id.firstHop.loop) { $0 }
  }

  func send(to id: MailboxID) {
    guard !call.isOver else { return }
    call.isSent(to: id)
    let message = Message(adopting: .envelope(of: payload, attaching: ticket))
    WaitingSenders.send(
      message, to: id, priority: priority, withinMilliseconds: call.milliseconds
    ) { [self] outcome in
      switch outcome {
      case .accepted: call.isAccepted(by: id)
      case .timedOut: call.fail(call.timeOutError)
      case .closed where name != nil: CallsAwaitingNames.shared.add(self)
      case .tooLarge: call.fail(RemoteGateways.tooLarge(payload.byteCount, for: id))
      case .closed: call.fail(PendingCall.endError(of: id))
      }
    }
  }
}
