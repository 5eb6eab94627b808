import AloftAtomics
package import AloftQueue
import AloftSupervision

/// A supervised worker whose handler may wait: each call of it is a `WorkerStep`, one at a time.
///
/// The mailbox is suspended during a step, and lends the message in hand, which keeps its room
/// there until it is handled or given up. A step that fails by force is cancelled and not waited
/// for: the next handler is another object, and the old one's `Worker` has no effect any more.
@safe
package final class AsyncMailboxWorker: MailboxWorker, @unchecked Sendable {
  // @unchecked: all that is declared here belongs to the worker's loop.
  /// What is to happen after the present step.
  private enum Course {
    case run
    /// The handler has said that its work is done.
    case finish
    /// The handler stops; the mailbox stays, for the next one.
    case pause
    /// What waits is handled, by as many handlers as it takes; then the worker stops.
    case drain
  }

  /// The message that the mailbox has lent.
  private struct Loan {
    let mailbox: MailboxID
    /// A second reference, if the options need one.
    var kept: MessageBlock?
    let ticket: CallTicket?
    var redeliveries: UInt8 = 0
  }

  private let makeHandler: () throws -> any AsyncWorkerBehavior
  @safe @exclusivity(unchecked) private var handler: (any AsyncWorkerBehavior)?
  /// Counts the handlers, and skips 0.
  @safe @exclusivity(unchecked) private var incarnation: UInt32 = 0
  @safe @exclusivity(unchecked) private var course: Course = .run
  @safe @exclusivity(unchecked) private var step: WorkerStep?
  /// That of an earlier message, which nobody uses any more.
  @safe @exclusivity(unchecked) var spareStep: WorkerStep?
  @safe @exclusivity(unchecked) private var loan: Loan?
  @safe @exclusivity(unchecked) private var watch: ProgressWatch?
  /// The messages that it has taken since the loop last served its mailbox.
  @safe @exclusivity(unchecked) private var runLength: UInt32 = 0

  package init(
    name: String?, on loop: EventLoop, options: WorkerLimits,
    make: @escaping () throws -> any AsyncWorkerBehavior
  ) {
    makeHandler = make
    super.init(name: name, on: loop, options: options) {
      preconditionFailure("an async worker makes its own handlers")
    }
  }

  deinit {
    if let kept = loan?.kept { MessageBlock.release(kept) }
  }

  private var face: Worker { Worker(core: self, incarnation: incarnation) }

  override package func isPresent(_ incarnation: UInt32) -> Bool {
    incarnation == 0 || incarnation == self.incarnation && handler != nil
  }

  override package func isServed(byTask task: UInt) -> Bool { step?.taskAddress == task }

  // MARK: Orders

  override func startHere() {
    guard handler == nil else { return }
    course = .run
    launch()
  }

  /// One that is ending by itself reports that, and is then told to drain if it should.
  override func stopHere(keep: Bool) {
    guard handler != nil, course == .run, let mailbox else { return }
    course = keep ? .pause : .drain
    if !keep { loop.mailboxes.close(mailbox, drain: true) }
    advance()
  }

  override func drainHere() {
    guard let mailbox else { return answerEnded(.normal, nil) }
    course = .drain
    loop.mailboxes.close(mailbox, drain: true)
    advance()
  }

  override func killHere(keep: Bool) {
    guard handler != nil || course == .drain else { return }
    if abandonHandler(), keep { interruptLoan(mayRedeliver: true) }
    guard !keep, let mailbox else { return ended() }
    // `closed` answers.
    course = .drain
    loop.mailboxes.abandon(mailbox, because: .stopTimedOut)
  }

  override func releaseHere() {
    // Closed first, so that a call in hand is told of that.
    super.releaseHere()
    interruptLoan(mayRedeliver: false)
  }

  // MARK: Steps

  /// Begins whatever is next, unless a step is under way.
  private func advance() {
    guard step == nil else { return }
    guard let handler else {
      guard course == .drain, let mailbox else { return }
      return loan == nil ? loop.mailboxes.resume(mailbox) : launch()
    }
    guard let mailbox, course == .run || course == .drain else {
      return handler.stop(face, begin(.stop, limit: stopLimitMs))
    }
    guard let kept = loan?.kept else { return loop.mailboxes.resume(mailbox) }
    counts.redelivered += 1
    MessageBlock.retain(kept)
    handle(Message(adopting: kept).share(), by: handler)
  }

  private func launch() {
    do {
      let fresh: any AsyncWorkerBehavior = try makeHandler()
      try prepare()
      handler = fresh
      incarnation = incarnation == .max ? 1 : incarnation + 1
      noteStartBegins()
      fresh.start(face, begin(.start, limit: 0))
    } catch {
      failed(error, how: .startFailure)
    }
  }

  override package func received(_ batch: inout MessageBatch) {
    assert(step == nil && loan == nil, "the mailbox is suspended during a step")
    loop.mailboxes.suspend(batch.mailbox)
    guard let handler else { return course == .drain ? launch() : () }
    runLength = 0
    guard let state = unsafe loop.mailboxes.find(batch.mailbox),
      let block: MessageBlock = unsafe borrowMessage(of: batch.mailbox, state)
    else { return }
    handle(Message(adopting: block), by: handler)
  }

  /// The message of the present step is handled. Returns the next one for the same step, if a round
  /// of the loop would do nothing else. So whatever one message has caused on the loop still runs
  /// before the next. After nil the step has to be completed.
  @inline(__always)
  func continueRun(_ done: WorkerStep, in task: UInt) -> MessageBlock? {
    // Behind its last message a drain ends the mailbox, which must not find a step under way.
    guard step === done, runLength < options.mailbox.turnMax, let lender: MailboxID = loan?.mailbox,
      let state = unsafe loop.mailboxes.find(lender), unsafe !state.pointee.queue.isEmpty
    else { return nil }
    // These may call the program, which may end the step. The slot stays until the turn's end.
    forgetLoan()
    if unsafe !state.pointee.flags.contains(.dead) {
      unsafe loop.delivery.endLoan(lender.slot, state)
    }
    guard step === done, course == .run, !loop.hasJobs,
      loop.scheduler.mayContinue(after: TurnClock.stepWeight),
      options.messageLimit == 0 || renewLimit(of: done)
    else { return nil }
    isStable = true
    watch?.noteProgress()
    loop.taskOwners.claim(task, for: LoopCall(.message, lender.rawValue))
    return unsafe borrowMessage(of: lender, state)
  }

  /// Gives the step its whole time again, unless it has exceeded that.
  @inline(never)
  private func renewLimit(of step: WorkerStep) -> Bool {
    guard !isOverdue(step), let timer: TimerID = step.timer else { return false }
    step.began = loop.driver.now()
    return loop.timers.rearm(timer, afterMilliseconds: UInt64(options.messageLimit))
  }

  /// The caller gets a reference to it.
  @inline(__always)
  private func borrowMessage(
    of mailbox: MailboxID, _ state: UnsafeMutablePointer<MailboxState>
  ) -> MessageBlock? {
    guard let block: MessageBlock = unsafe loop.delivery.lend(mailbox.slot, state)
    else { return nil }
    runLength += 1
    let message = Message(adopting: block)
    let kept: MessageBlock? = options.keepsMessages ? message.share().take() : nil
    loan = Loan(mailbox: mailbox, kept: kept, ticket: block.ticket)
    return message.take()
  }

  /// Releases what it has of the message in hand, which is handled.
  @inline(__always)
  private func forgetLoan() {
    if let kept: MessageBlock = loan.take()?.kept { MessageBlock.release(kept) }
  }

  private func handle(_ message: consuming Message, by handler: any AsyncWorkerBehavior) {
    watch?.noteProgress()
    handler.handle(face, message, begin(.message, limit: options.messageLimit))
  }

  /// - Parameter limit: milliseconds; 0 for none.
  private func begin(_ kind: WorkerStep.Kind, limit: UInt32) -> WorkerStep {
    if let mailbox { loop.mailboxes.suspend(mailbox) }
    let next: WorkerStep = (kind == .message ? spareStep.take() : nil) ?? WorkerStep(kind, on: loop)
    next.attach(to: self)
    step = next
    if kind == .stop { watch.take()?.end() }
    if limit > 0 { next.began = loop.driver.now() }
    guard limit > 0 || kind == .stop, loop.isRunning else { return next }
    next.timer = loop.timers.start(afterMilliseconds: UInt64(limit)) { [self] in
      next.timer = nil
      guard kind == .stop else { return fail(tooLong(next)) }
      abandonHandler()
      ended()
    }
    return next
  }

  private func milliseconds(of step: WorkerStep) -> UInt64 {
    loop.driver.now().saturatingMinus(step.began) / nanosecondsPerTick
  }

  /// A handler that holds the loop up keeps the timer from firing.
  private func isOverdue(_ step: WorkerStep) -> Bool {
    options.messageLimit > 0 && milliseconds(of: step) > UInt64(options.messageLimit)
  }

  private func tooLong(_ step: WorkerStep) -> WorkerFailure {
    let limit = UInt64(options.messageLimit)
    return WorkerFailure(.messageTookTooLong(milliseconds: milliseconds(of: step), limit: limit))
  }

  func completed(_ done: WorkerStep, _ error: (any Error)?) {
    assert(step === done, "a cancelled step isn't reported")
    step = nil
    switch (done.kind, error) {
    case (.start, nil): started()
    case (.start, let error?): failed(error, how: .startFailure)
    case (.message, nil): handled(done)
    case (.message, let error?):
      abandonHandler()
      let isTold: Bool = settleLoan(after: error, mayRedeliver: true)
      failed(error, how: .failure, isTold: isTold)
    case (.stop, _):
      handler = nil
      ended()
    }
  }

  private func started() {
    noteStartEnds()
    counts.starts += 1
    if options.progressLimit > 0, loop.isRunning {
      watch = ProgressWatch(on: loop, limit: options.progressLimit) { [weak self] silent in
        self?.fail(WorkerFailure(.noProgress(milliseconds: silent)))
      }
    }
    // The supervisor may give the next order from within this.
    if course == .run, mailbox != nil { answerStarted() }
    advance()
  }

  private func handled(_ done: WorkerStep) {
    if let lender: MailboxID = loan?.mailbox {
      forgetLoan()
      loop.delivery.endLoan(lender)
    }
    watch?.noteProgress()
    if isOverdue(done) { return failed(tooLong(done), how: .failure) }
    if handler != nil, step == nil { isStable = true }
    advance()
  }

  // MARK: Ends

  /// Forgets the handler and cancels its step. Returns whether that was a message's.
  @discardableResult
  private func abandonHandler() -> Bool {
    let last: (any AsyncWorkerBehavior)? = handler.take()
    watch.take()?.end()
    if let mailbox { loop.mailboxes.suspend(mailbox) }
    let cancelled: WorkerStep? = step.take()
    withExtendedLifetime(last) { cancelled?.cancel() }
    return cancelled?.kind == .message
  }

  /// The worker is ended by force, perhaps with a message in hand.
  private func interruptLoan(mayRedeliver: Bool) {
    guard let lender: MailboxID = loan?.mailbox else { return }
    let failure = WorkerFailure(.interrupted)
    let isTold: Bool = settleLoan(after: failure, mayRedeliver: mayRedeliver)
    guard !isTold, loan == nil, loop.isRunning else { return }
    loop.uncaught?.report(.worker, of: lender, named: name, failure)
  }

  /// The message in hand wasn't handled: it is the next handler's, or is given up. Returns whether
  /// `onDropped` was told of the error.
  private func settleLoan(after error: any Error, mayRedeliver: Bool) -> Bool {
    guard var given = loan.take() else { return false }
    if mayRedeliver, given.redeliveries < options.redeliveriesMax {
      given.redeliveries += 1
      loan = given
      return false
    }
    counts.dropped += 1
    if let kept = given.kept {
      let message = Message(adopting: kept)
      options.onDropped?(Worker(core: self), message, error)
    }
    // Otherwise the mailbox's end is what the caller is told.
    if loop.mailboxes.exists(given.mailbox) { given.ticket?.giveUp(because: error) }
    loop.delivery.endLoan(given.mailbox)
    return options.onDropped != nil
  }

  private func ended() {
    let isUnasked: Bool = course == .finish
    course = .run
    answerEnded(.normal, nil, isUnasked: isUnasked)
  }

  private func failed(_ error: any Error, how: ChildEnd, isTold: Bool = false) {
    abandonHandler()
    if !isTold { report(error) }
    counts.failures += 1
    if let mailbox { loop.workers.ends.failed(mailbox, on: loop) }
    guard course == .drain else {
      course = .run
      return answerEnded(how, error, isUnasked: true)
    }
    // No supervisor comes between the handlers of a drain. If none starts, the rest is dropped.
    guard let mailbox else { return ended() }
    guard how == .startFailure else { return advance() }
    loop.mailboxes.abandon(mailbox, because: .workerEnded)
  }

  override package func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    guard self.mailbox == mailbox else { return }
    self.mailbox = nil
    let isDue: Bool = handler != nil || course == .drain
    // What it is working on ends with the mailbox.
    if step?.kind == .message { abandonHandler() }
    interruptLoan(mayRedeliver: false)
    guard isDue else { return }
    if handler == nil { ended() } else { advance() }
  }

  override package func fail(_ error: any Error) {
    guard handler != nil, step?.kind != .stop else { return }
    let how: ChildEnd = step?.kind == .start && course == .drain ? .startFailure : .failure
    let isTold: Bool = abandonHandler() && settleLoan(after: error, mayRedeliver: true)
    failed(error, how: how, isTold: isTold)
  }

  override package func finish() {
    guard handler != nil, step?.kind != .stop else { return }
    course = course == .run || course == .finish ? .finish : .pause
    advance()
  }

  override package func linkEnded(_ other: MailboxID) {
    guard let handler, step?.kind != .stop, !handler.linkEnded(face, other) else { return }
    fail(WorkerFailure(.linkEnded))
  }

  override package func reportProgress() { watch?.noteProgress() }
}
