import AloftAtomics
package import AloftQueue
import Synchronization

/// The caller's side of a call to a mailbox: it waits for one outcome, and reports it once.
///
/// Any thread may end it, and the first one wins. The outcome is reported by a job on the call's
/// *home* loop, which also has its timer, so ending a call runs no code of the application. That
/// matters, because the release of a message may end one anywhere in the engine.
package final class PendingCall: @unchecked Sendable {
  // @unchecked: `start` writes the variables before it sets `isStarted` or hands the call on. Then
  // `waiter` belongs to the thread that sets `isEnded`, and `timer` to the home loop.
  /// The reply's reference is the receiver's.
  package typealias Outcome = Result<MessageBlock, any Error>

  /// The same as that of calls between nodes.
  package static let defaultMilliseconds: UInt64 = 5_000

  /// How far the message has come.
  enum Stage: UInt8, AtomicRepresentable {
    case awaitingName, awaitingRoom, accepted
  }

  private struct Waiter: @unchecked Sendable {
    // @unchecked: handed on whole, and called once.
    let home: EventLoop
    /// The tick from which on a reply is too late.
    let deadline: UInt64
    let completion: (Outcome) -> Void
  }

  let milliseconds: UInt64
  private let isStarted = Atomic<Bool>(false)
  private let isCancelled = Atomic<Bool>(false)
  private let isEnded = Atomic<Bool>(false)
  private let stage = Atomic<Stage>(.awaitingRoom)
  /// The mailbox that it was last sent to.
  private let receiver = Atomic<UInt64>(0)
  private var waiter: Waiter?
  private var timer: TimerID?
  /// For error messages; nil if it isn't a call by name.
  private var key: KeptKey?

  package init(withinMilliseconds milliseconds: UInt64) { self.milliseconds = milliseconds }

  package var isOver: Bool { isEnded.load(ordering: .sequentiallyConsistent) }

  /// Once, before the message is sent.
  func start(on home: EventLoop, key: KeptKey?, _ completion: @escaping (Outcome) -> Void) {
    let deadline: UInt64 = home.tick(after: milliseconds)
    waiter = Waiter(home: home, deadline: deadline, completion: completion)
    self.key = key
    isStarted.store(true, ordering: .sequentiallyConsistent)
    if isCancelled.load(ordering: .sequentiallyConsistent) { fail(CancellationError()) }
    // A loop that ends releases its jobs and timers, and this with them.
    let expiry = Promise<Bool>(ended: false) { [self] isLate in
      fail(isLate ? timeOutError : AloftError.runtimeClosed)
    }
    if home.isCurrent { return startTimer(on: home, until: deadline, expiry) }
    home.executeUnrefused { [self] in startTimer(on: home, until: deadline, expiry) }
  }

  private func startTimer(on home: EventLoop, until deadline: UInt64, _ expiry: Promise<Bool>) {
    guard !isOver, home.isRunning else { return }
    let left: UInt64 = deadline.saturatingMinus(home.tick(after: 0))
    timer = home.startTimer(afterMilliseconds: left) { expiry.complete(true) }
    guard timer == nil else { return }
    fail(AloftError(.timerLimit, "the event loop has no timer left for another call's deadline"))
  }

  // MARK: The message's way

  func awaitsName() { stage.store(.awaitingName, ordering: .relaxed) }

  func isSent(to id: MailboxID) {
    stage.store(.awaitingRoom, ordering: .relaxed)
    receiver.store(id.rawValue, ordering: .sequentiallyConsistent)
  }

  /// From here on it ends with the mailbox, whoever holds the message by then.
  func isAccepted(by id: MailboxID) {
    stage.store(.accepted, ordering: .sequentiallyConsistent)
    guard !isOver else { return }
    let isMoot: () -> Bool = { [self] in isOver }
    let watch = EndWatch(isMoot: isMoot) { [self] _ in
      if !isOver { fail(Self.endError(of: id)) }
    }
    EventLoop.withMailboxLoop(id) { [self] loop in
      if !isOver { loop.workers.ends.add(watch, mailbox: id, on: loop) }
    }
  }

  /// Nobody holds the message any more.
  func isDropped() {
    guard !isOver else { return }
    let id = MailboxID(rawValue: receiver.load(ordering: .sequentiallyConsistent))
    guard EventLoop.isOpen(id) else {
      fail(Self.endError(of: id))
      return
    }
    fail(
      AloftError(
        .noReply,
        "the message was dropped without a reply: its handler failed or didn't reply, or the "
          + "mailbox dropped it to make room"))
  }

  // MARK: The end

  /// Any thread, also before `start`. False if it had ended.
  @discardableResult
  package func cancel() -> Bool {
    isCancelled.store(true, ordering: .sequentiallyConsistent)
    return !isStarted.load(ordering: .sequentiallyConsistent) || fail(CancellationError())
  }

  /// Ends it for a reason of Aloft's own. False if it had ended.
  @discardableResult
  func fail(_ error: any Error) -> Bool {
    guard let waiter = takeWaiter() else { return false }
    report(.failure(error), to: waiter)
    return true
  }

  /// Ends it with the receiver's answer. False if that is too late: a reply's reference then stays
  /// the receiver's.
  func answer(_ outcome: @autoclosure () -> Outcome) -> Bool {
    guard let waiter = takeWaiter() else { return false }
    // A busy loop's timer is late.
    let isInTime: Bool = waiter.home.nowMs < waiter.deadline
    report(isInTime ? outcome() : .failure(timeOutError), to: waiter)
    return isInTime
  }

  private func takeWaiter() -> Waiter? {
    isEnded.exchange(true, ordering: .sequentiallyConsistent) ? nil : waiter.take()
  }

  private func report(_ outcome: Outcome, to waiter: Waiter) {
    waiter.home.executeSurely { [self] in
      let home: EventLoop = waiter.home
      if home.isCurrent, home.isRunning, let timer { home.cancelTimer(timer) }
      CallsAwaitingNames.shared.remove(self)
      if stage.load(ordering: .sequentiallyConsistent) == .accepted {
        let id = MailboxID(rawValue: receiver.load(ordering: .sequentiallyConsistent))
        EventLoop.withMailboxLoop(id) { $0.workers.ends.noteOver(mailbox: id) }
      }
      waiter.completion(outcome)
    }
  }

  // MARK: Errors

  var timeOutError: AloftError {
    switch stage.load(ordering: .relaxed) {
    case .awaitingName:
      AloftError(
        .nameUnknown,
        "no open mailbox had the name \(key?.description ?? "") for \(milliseconds) ms"
      )
    case .awaitingRoom:
      AloftError(.timedOut, "there was no reply within \(milliseconds) ms: the mailbox was full")
    case .accepted: AloftError(.timedOut, "there was no reply within \(milliseconds) ms")
    }
  }

  /// For a mailbox that has ended, alone or with its runtime.
  static func endError(of id: MailboxID) -> AloftError {
    let isShutDown: Bool? = EventLoop.withExistingLoop(id.loop) {
      $0.stopRequested.load(ordering: .acquiring)
    }
    return isShutDown ?? true ? .runtimeClosed : .mailboxEnded
  }
}

extension AloftError {
  package static let mailboxEnded = AloftError(.closed, "the mailbox has ended without a reply")
}
