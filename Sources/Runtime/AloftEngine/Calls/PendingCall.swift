public import AloftAtomics
package import AloftQueue
import Synchronization

/// The caller's side of a call to a mailbox: it waits for one outcome, and reports it once.
///
/// Any thread may end it, and the first one wins. The outcome is reported by a job on the call's
/// *home* loop, which also has its timer, so ending a call runs no code of the application. That
/// matters, because the release of a message may end one anywhere in the engine. A task that
/// called from its home loop needs no such job: it is resumed, and calls `cleanUp` itself.
@safe
package final class PendingCall: @unchecked Sendable {
  // @unchecked: `start` writes the variables before it sets `isStarted` or hands the call on. Then
  // `waiter` belongs to the thread that sets `isEnded`, and `timer` to the home loop until the
  // caller is resumed.
  /// The reply's reference is the receiver's.
  package typealias Outcome = Result<MessageBlock, any Error>

  /// The same as that of calls between nodes.
  package static let defaultMilliseconds: UInt64 = 5_000

  /// How far the message has come.
  enum Stage: UInt8, AtomicRepresentable {
    case awaitingName, awaitingRoom, accepted
  }

  /// Who gets the outcome.
  @safe
  package enum Caller {
    case function((Outcome) -> Void)
    /// It must call `cleanUp` when it goes on.
    case task(UnsafeContinuation<MessageBlock, any Error>)
  }

  private struct Waiter: @unchecked Sendable {
    // @unchecked: handed on whole, and called once.
    let home: EventLoop
    /// The tick from which on a reply is too late.
    let deadline: UInt64
    let caller: Caller
    let isCallerAtHome: Bool
  }

  let milliseconds: UInt64
  private let isStarted = Atomic<Bool>(false)
  private let isCancelled = Atomic<Bool>(false)
  private let isEnded = Atomic<Bool>(false)
  private let stage = Atomic<Stage>(.awaitingRoom)
  /// The mailbox that it was last sent to.
  private let receiver = Atomic<UInt64>(0)
  /// It has an `EndWatch` on its mailbox's loop.
  private let isWatching = Atomic<Bool>(false)
  @safe @exclusivity(unchecked) private var waiter: Waiter?
  @safe @exclusivity(unchecked) private var timer: TimerID?
  /// For error messages; nil if it isn't a call by name.
  @safe @exclusivity(unchecked) private var key: KeptKey?

  package init(withinMilliseconds milliseconds: UInt64) { self.milliseconds = milliseconds }

  package var isOver: Bool { isEnded.load(ordering: .sequentiallyConsistent) }

  /// Once, before the message is sent.
  func start(on home: EventLoop, key: KeptKey?, _ caller: Caller) {
    let deadline: UInt64 = home.timers.tick(after: milliseconds)
    let isAtHome: Bool = home.isCurrent
    waiter = Waiter(home: home, deadline: deadline, caller: caller, isCallerAtHome: isAtHome)
    self.key = key
    isStarted.store(true, ordering: .sequentiallyConsistent)
    if isCancelled.load(ordering: .sequentiallyConsistent) { fail(CancellationError()) }
    if isAtHome { return startTimer(on: home, at: deadline) }
    home.executeSurely { [self] in startTimer(on: home, at: deadline) }
  }

  private func startTimer(on home: EventLoop, at deadline: UInt64) {
    guard !isOver else { return }
    guard home.isCurrent, home.isRunning else { return homeEnded() }
    timer = home.timers.start(atTick: deadline, .deadline(self))
    guard timer == nil else { return }
    fail(AloftError(.timerLimit, "the event loop has no timer left for another call's deadline"))
  }

  @inline(never)
  func expire() { fail(timeOutError) }

  /// Its timer will never fire.
  func homeEnded() { fail(AloftError.runtimeClosed) }

  // MARK: The message's way

  func awaitsName() { stage.store(.awaitingName, ordering: .relaxed) }

  func isSent(to id: MailboxID) {
    stage.store(.awaitingRoom, ordering: .relaxed)
    receiver.store(id.rawValue, ordering: .releasing)
  }

  /// From here on it ends with the mailbox, whoever holds the message by then.
  func isAccepted(by id: MailboxID) {
    stage.store(.accepted, ordering: .relaxed)
    // Another node watches its own mailbox.
    guard !isOver, id.node == 0 else { return }
    if let loop = unsafe EventLoop.unretainedCurrent,
      unsafe loop._withUnsafeGuaranteedRef({ $0.number == id.loop })
    {
      return unsafe loop._withUnsafeGuaranteedRef { arrived(on: $0) }
    }
    // Released unrun by a loop that has ended.
    let watch = EndWatch { [self] _ in failWithMailbox() }
    EventLoop.withMailboxLoop(id) { [self] loop in
      watch.cancel()
      arrived(on: loop)
    }
  }

  private var mailbox: MailboxID {
    MailboxID(rawValue: receiver.load(ordering: .acquiring))
  }

  private func arrived(on loop: EventLoop) {
    guard !isOver else { return }
    guard loop.mailboxes.exists(mailbox) else { return failWithMailbox() }
    loop.workers.recentCalls.add(self, on: loop)
  }

  /// On the loop of the mailbox that has accepted it.
  func watchMailbox(on loop: EventLoop) {
    isWatching.store(true, ordering: .sequentiallyConsistent)
    guard !isOver else { return }
    let isMoot: () -> Bool = { [self] in isOver }
    let watch = EndWatch(isMoot: isMoot) { [self] _ in failWithMailbox() }
    loop.workers.ends.add(watch, mailbox: mailbox, on: loop)
  }

  private func failWithMailbox() {
    if !isOver { fail(Self.endError(of: mailbox)) }
  }

  /// Nobody holds the message any more, and it wasn't answered.
  func isDropped() {
    guard MailboxAdmission.isOpen(mailbox) else { return failWithMailbox() }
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
    if waiter.isCallerAtHome, case .task(let task) = waiter.caller {
      return unsafe task.resume(with: outcome)
    }
    waiter.home.executeSurely { [self] in
      cleanUp()
      switch waiter.caller {
      case .function(let completion): completion(outcome)
      case .task(let task): unsafe task.resume(with: outcome)
      }
    }
  }

  /// After the end, on any thread: gives up its timer, its place at a name and its watch.
  package func cleanUp() {
    if let timer: TimerID = timer.take() { Self.cancel(timer) }
    if key != nil { CallsAwaitingNames.shared.remove(self) }
    guard isWatching.load(ordering: .sequentiallyConsistent) else { return }
    isWatching.store(false, ordering: .relaxed)
    let id: MailboxID = mailbox
    EventLoop.withMailboxLoop(id) { $0.workers.ends.noteOver(mailbox: id) }
  }

  /// Finds the loop by the timer's ID, because a reference would cost two atomic operations.
  private static func cancel(_ timer: TimerID) {
    if let home = unsafe LoopTable.owner(loop: timer.loop) {
      unsafe home._withUnsafeGuaranteedRef { $0.timers.cancelFromAnyThread(timer) }
    } else {
      _ = EventLoop.withExistingLoop(timer.loop) { $0.timers.cancelFromAnyThread(timer) }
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
    guard id.node == 0 else { return .mailboxEnded }
    let isShutDown: Bool? = EventLoop.withExistingLoop(id.loop) {
      $0.stopRequested.load(ordering: .acquiring)
    }
    return isShutDown ?? true ? .runtimeClosed : .mailboxEnded
  }
}

extension AloftError.Code {
  /// A handler at another node has refused the call with an error of its own, whose description is
  /// the message.
  public static let refused = Self(value: 60)
}

extension AloftError {
  package static let mailboxEnded = AloftError(.closed, "the mailbox has ended without a reply")
}
