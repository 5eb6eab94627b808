import AloftAtomics
package import AloftQueue
package import AloftSupervision

/// A supervised handler with a mailbox. If the handler fails, another one is made; the mailbox
/// stays, with its ID and all that waits in it.
///
/// Its supervisor may live on another loop: then orders and answers are messages between the two,
/// in order. What the supervisor's loop touches and what the worker's loop touches are apart.
/// `AsyncMailboxWorker` replaces what happens on the worker's loop.
@safe
package class MailboxWorker: MailboxHandler, SupervisedChild, @unchecked Sendable {
  // @unchecked: each property belongs to one of the two loops, as the marks say.
  package let name: String?
  package let loop: EventLoop
  let options: WorkerLimits
  private let make: () throws -> any WorkerBehavior

  // The supervisor's loop.
  private weak var supervisor: Supervisor?
  private var id: ChildID?
  private var supervisorLoop: EventLoop?
  /// Set before the first order, so that the worker's loop may read it.
  private(set) var stopLimitMs: UInt32 = 0

  // The worker's loop.
  package internal(set) final var mailbox: MailboxID? {
    get { sharedMailbox.id }
    set {
      loop.notes.noteWorker(name, leaves: sharedMailbox.id, for: newValue)
      sharedMailbox.id = newValue
    }
  }
  private let sharedMailbox = SharedMailboxID()
  @safe @exclusivity(unchecked) package internal(set) final var counts = WorkerStatistics()
  @safe @exclusivity(unchecked) private var behavior: (any WorkerBehavior)?
  /// The present handler has finished a message, so its supervisor doesn't count its failure.
  @safe @exclusivity(unchecked) final var isStable: Bool = false
  /// Whether the mailbox was empty when the present handler began to start.
  private var wasIdleAtStart: Bool = false
  /// The present handler got its first messages during its start, as when it sends them to itself.
  /// Its successor would get them again, so finishing them is no progress.
  private var mayFeedItself: Bool = false
  /// Closing, because it was told to stop; `closed` follows.
  private var isStopping = false
  /// The message that it failed at last, and how often.
  private var inHand: MessageBlock?
  private var deliveries: UInt8 = 0
  @safe @exclusivity(unchecked) private var progress: ProgressWatch?

  /// - Parameter mailbox: one that is open already on `loop`, without a handler of its own.
  package init(
    name: String? = nil, on loop: EventLoop, options: WorkerLimits,
    make: @escaping () throws -> any WorkerBehavior
  ) {
    self.name = name
    self.loop = loop
    self.options = options
    self.make = make
  }

  deinit {
    if let inHand { MessageBlock.release(inHand) }
  }

  // MARK: Orders, on the supervisor's loop

  package var place: (supervisor: Supervisor, id: ChildID)? {
    guard let supervisor, let id else { return nil }
    return (supervisor, id)
  }

  package func adopted(by supervisor: Supervisor, as id: ChildID) {
    self.supervisor = supervisor
    self.id = id
    supervisorLoop = supervisor.loop
    stopLimitMs = supervisor.stopLimit(of: id) ?? 0
  }

  package func start() { onOwnLoop { $0.startHere() } }
  package func stop(keep: Bool) { onOwnLoop { $0.stopHere(keep: keep) } }
  package func drain() { onOwnLoop { $0.drainHere() } }
  package func kill(keep: Bool) { onOwnLoop { $0.killHere(keep: keep) } }
  package func release() { onOwnLoop { $0.releaseHere() } }
  package func remove() { onOwnLoop { $0.releaseHere() } }

  private func onOwnLoop(_ body: @escaping @Sendable (MailboxWorker) -> Void) {
    if loop.isCurrent { return body(self) }
    loop.executeUnrefused({ [self] in body(self) })
  }

  // MARK: Answers, from the worker's loop

  final func answerStarted() {
    guard let supervisorLoop else { return }
    if supervisorLoop.isCurrent {
      if let id { supervisor?.childStarted(id) }
      return
    }
    supervisorLoop.executeUnrefused({ [self] in
      if let id { supervisor?.childStarted(id) }
    })
  }

  final func answerEnded(_ how: ChildEnd, _ error: (any Error)?, isUnasked: Bool = false) {
    let wasStable: Bool = exchange(&isStable, with: false) && !mayFeedItself
    guard let supervisorLoop else { return }
    if supervisorLoop.isCurrent {
      if let id {
        supervisor?.childEnded(id, how, error, isUnasked: isUnasked, isStable: wasStable)
      }
      return
    }
    supervisorLoop.executeUnrefused({ [self] in
      if let id {
        supervisor?.childEnded(id, how, error, isUnasked: isUnasked, isStable: wasStable)
      }
    })
  }

  // MARK: The worker's loop

  /// Opens its mailbox, if it has none: messages wait there for its start.
  package final func prepare() throws(AloftError) {
    if mailbox == nil {
      mailbox = try loop.mailboxes.open(options.mailbox, handler: self, isSuspended: true)
    }
  }

  /// Called before a handler's `started`.
  final func noteStartBegins() { (wasIdleAtStart, mayFeedItself) = (isMailboxEmpty, false) }

  /// Called after a handler's `started` has returned.
  final func noteStartEnds() { mayFeedItself = wasIdleAtStart && !isMailboxEmpty }

  private var isMailboxEmpty: Bool {
    guard let mailbox, let state = unsafe loop.mailboxes.find(mailbox) else { return true }
    return unsafe state.pointee.queue.isEmpty
  }

  func startHere() {
    guard behavior == nil else { return }
    do {
      let fresh = try make()
      try prepare()
      behavior = fresh
      noteStartBegins()
      try fresh.started(self)
      noteStartEnds()
    } catch {
      fail(error, how: .startFailure)
      return
    }
    // It may have ended itself in `started`.
    guard behavior != nil, let mailbox else { return }
    counts.starts += 1
    // Only if needed: after its first weak reference, an object's references are counted slowly.
    if options.progressLimit > 0 {
      progress = ProgressWatch(on: loop, limit: options.progressLimit) { [weak self] silent in
        self?.fail(WorkerFailure(.noProgress(milliseconds: silent)), how: .failure)
      }
    }
    if let inHand {
      self.inHand = nil
      counts.redelivered += 1
      answerStarted()
      deliver(Message(adopting: inHand))
      if behavior != nil { loop.mailboxes.resume(mailbox) }
      return
    }
    loop.mailboxes.resume(mailbox)
    answerStarted()
  }

  func stopHere(keep: Bool) {
    guard behavior != nil, !isStopping else { return }
    guard !keep, let mailbox else { return endHere() }
    isStopping = true
    loop.mailboxes.close(mailbox, drain: true)
  }

  /// Its handler is gone. If something waits another one is made for that, by `successor`.
  func drainHere() {
    guard let mailbox else { return answerEnded(.normal, nil) }
    isStopping = true
    _ = successorInHand()
    guard isStopping else { return }
    loop.mailboxes.resume(mailbox)
    loop.mailboxes.close(mailbox, drain: true)
  }

  func killHere(keep: Bool) {
    guard behavior != nil || isStopping else { return }
    if keep { return endHere() }
    isStopping = true
    if let mailbox { loop.mailboxes.abandon(mailbox, because: .stopTimedOut) }
  }

  /// The handler ends and the mailbox stays, for the next one.
  private func endHere() {
    if let mailbox { loop.mailboxes.suspend(mailbox) }
    let last = behavior
    behavior = nil
    endWatch()
    last?.stopping(self)
    answerEnded(.normal, nil)
  }

  func releaseHere() {
    if let block: MessageBlock = inHand.take() {
      MessageBlock.release(block)
      loop.deadLetters.drop(1, of: mailbox, named: name, because: .workerEnded)
    }
    guard let mailbox else { return }
    self.mailbox = nil
    loop.mailboxes.abandon(mailbox, because: .workerEnded)
  }

  // MARK: Messages

  override package func received(_ batch: inout MessageBatch) throws {
    if options.messageLimit > 0 || options.keepsMessages || progress != nil {
      while let message = batch.next() { deliver(message) }
      _ = successorInHand()
      return
    }
    while let message = batch.next() {
      guard let behavior = behavior ?? successor() else { return dropUnhandled() }
      do {
        try behavior.received(self, message)
        if !isStable { noteFinishedMessage(of: behavior) }
      } catch {
        counts.dropped += 1
        fail(error, how: .failure)
      }
    }
  }

  /// A handler that has failed itself during the message may have been replaced already.
  private func noteFinishedMessage(of handler: any WorkerBehavior) {
    if behavior === handler { isStable = true }
  }

  /// A message has left the mailbox, and no handler can be made for it.
  private func dropUnhandled() {
    counts.dropped += 1
    loop.deadLetters.drop(1, of: mailbox, named: name, because: .workerEnded)
  }

  /// While it is being stopped no supervisor comes between two handlers: what waits is handled by
  /// as many as it takes. Nil at all other times, and when none can be made; then the rest is
  /// dropped.
  private func successor() -> (any WorkerBehavior)? {
    guard isStopping, behavior == nil else { return behavior }
    do {
      let fresh = try make()
      behavior = fresh
      try fresh.started(self)
    } catch {
      behavior = nil
      counts.failures += 1
      report(error)
      if let mailbox { loop.mailboxes.abandon(mailbox, because: .workerEnded) }
    }
    return behavior
  }

  /// The same for the message that the last handler has failed at, until it is handled or given up.
  private func successorInHand() -> (any WorkerBehavior)? {
    while isStopping, let block = inHand, successor() != nil {
      inHand = nil
      counts.redelivered += 1
      deliver(Message(adopting: block))
    }
    return behavior
  }

  /// The long way: with a clock, or a second reference to the message.
  private func deliver(_ message: consuming Message) {
    guard let behavior = behavior ?? successorInHand() ?? successor() else {
      return dropUnhandled()
    }
    var kept: MessageBlock?
    if options.keepsMessages { kept = message.share().take() }
    let began: UInt64 = options.messageLimit > 0 ? loop.driver.now() : 0
    do {
      try behavior.received(self, message)
    } catch {
      let isTold: Bool = keep(kept, error)
      return fail(error, how: .failure, isTold: isTold)
    }
    if let kept { MessageBlock.release(kept) }
    deliveries = 0
    progress?.noteProgress()
    let limit: UInt64 = UInt64(options.messageLimit)
    let took: UInt64 = limit > 0 ? loop.driver.now().saturatingMinus(began) / nanosecondsPerTick : 0
    guard took > limit, self.behavior === behavior else { return noteFinishedMessage(of: behavior) }
    fail(WorkerFailure(.messageTookTooLong(milliseconds: took, limit: limit)), how: .failure)
  }

  /// The message that the handler has failed at: for the next handler, or given up. Returns whether
  /// `onDropped` was told of the error.
  private func keep(_ block: MessageBlock?, _ error: any Error) -> Bool {
    if let block, deliveries < options.redeliveriesMax {
      deliveries += 1
      inHand = block
      return false
    }
    deliveries = 0
    counts.dropped += 1
    guard let block else { return false }
    let ticket: CallTicket? = block.ticket
    let message = Message(adopting: block)
    options.onDropped?(Worker(core: self), message, error)
    ticket?.giveUp(because: error)
    return options.onDropped != nil
  }

  override package func drained(_ mailbox: MailboxID) {}

  override package func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    guard self.mailbox == mailbox else { return }
    self.mailbox = nil
    let last = behavior
    // Between two handlers nothing is left to be started for, and nobody asked.
    guard last != nil || isStopping else { return }
    behavior = nil
    isStopping = false
    endWatch()
    last?.stopping(self)
    answerEnded(.normal, nil)
  }

  // MARK: Failures

  /// Whether a `Worker` of that incarnation may still finish or fail the handler.
  package func isPresent(_ incarnation: UInt32) -> Bool { true }

  /// On the worker's loop: the handler has failed; its supervisor decides what comes of it. Does
  /// nothing while it is down.
  package func fail(_ error: any Error) { if behavior != nil { fail(error, how: .failure) } }

  final func report(_ error: any Error) {
    loop.uncaught?.report(.worker, of: mailbox, named: name, error)
  }

  private func fail(_ error: any Error, how: ChildEnd, isTold: Bool = false) {
    let isDown: Bool = behavior == nil && how != .startFailure
    behavior = nil
    if !isTold { report(error) }
    if isDown { return }
    counts.failures += 1
    endWatch()
    if let mailbox { loop.workers.ends.failed(mailbox, on: loop) }
    // It is on its way out already: what still waits is the next handler's.
    if isStopping { return }
    if let mailbox { loop.mailboxes.suspend(mailbox) }
    answerEnded(how, error, isUnasked: true)
  }

  /// On the worker's loop: its work is done. A permanent one is started again.
  package func finish() {
    guard let last = behavior else { return }
    let isUnasked: Bool = !isStopping
    behavior = nil
    isStopping = false
    endWatch()
    if let mailbox { loop.mailboxes.suspend(mailbox) }
    last.stopping(self)
    answerEnded(.normal, nil, isUnasked: isUnasked)
  }

  package func linkEnded(_ other: MailboxID) {
    guard let behavior, !behavior.linkEnded(self, other) else { return }
    fail(WorkerFailure(.linkEnded), how: .failure)
  }

  package func reportProgress() { progress?.noteProgress() }

  private func endWatch() {
    progress?.end()
    progress = nil
  }
}
