package import AloftQueue
package import AloftSupervision
import AloftSystem

/// What a process worker's owner is told, on the worker's loop. One for all incarnations.
package protocol ProcessBehavior: AnyObject {
  func started(_ worker: ProcessWorker, pid: Int32)
  /// A message from the process; valid until the call returns.
  func received(_ worker: ProcessWorker, _ bytes: UnsafeRawBufferPointer)
  func ended(_ worker: ProcessWorker, _ end: ProcessEnd)
  /// The program of a temporary worker can't be run, and nobody tries again.
  func failedToStart(_ worker: ProcessWorker, _ error: AloftError)
}

/// A supervised operating-system process, which lives on its supervisor's loop. What is sent to its
/// mailbox is passed on to the process; while there is none, it waits.
@safe
package final class ProcessWorker: MailboxHandler, SupervisedChild, ChildProcessOwner,
  @unchecked Sendable
{
  // @unchecked: everything that changes is touched on the loop's thread only.
  package let name: String?
  package let loop: EventLoop
  private let stock: ProcessStock
  private let options: ProcessLimits
  private let behavior: any ProcessBehavior
  private weak var supervisor: Supervisor?
  private var id: ChildID?
  package private(set) var mailbox: MailboxID? {
    get { sharedMailbox.id }
    set {
      loop.notes.noteWorker(name, leaves: sharedMailbox.id, for: newValue)
      sharedMailbox.id = newValue
    }
  }
  private let sharedMailbox = SharedMailboxID()
  private var process: ChildProcess?
  private var isUp = false
  /// It has been asked to end.
  private var isStopping = false
  /// What waits is passed on before it ends, and then `closed` follows.
  private var isDraining = false
  private var usesStock = false
  private var untaken = UntakenMessages()
  private var progress: ProgressWatch?
  /// Until the stop signal, or SIGKILL.
  private var ending: TimerID?
  /// The process has got the stop signal.
  private var isSignalled: Bool = false
  /// The process was started only for the messages that waited at a stop.
  private var isLastResort: Bool = false

  package init(
    name: String? = nil, of program: ProcessProgram, options: ProcessLimits,
    behavior: any ProcessBehavior, below supervisor: Supervisor
  ) {
    self.name = name
    loop = supervisor.loop
    stock = supervisor.stocks.stock(of: program, on: supervisor.loop)
    self.options = options
    self.behavior = behavior
  }

  package var pid: Int32? { process?.pid }

  package var place: (supervisor: Supervisor, id: ChildID)? {
    guard let supervisor, let id else { return nil }
    return (supervisor, id)
  }

  var stopLimitMs: UInt64 { UInt64(id.flatMap { supervisor?.stopLimit(of: $0) } ?? 0) }

  /// Whether its process was sent a message, whose answer a connection or a worker may await.
  var mayOweAnswers: Bool { options.owesAnswers && wasSentMessages }

  override package var hasUnfinishedMessages: Bool { hasUnreadInput }

  /// Whether a message has left the mailbox that this process, or the next, has yet to read.
  var hasUnreadInput: Bool {
    if untaken.hasWaiting { return true }
    guard let process, let written: Range<Int> = untaken.written else { return false }
    return process.read < written.upperBound
  }

  /// Whether the present process was sent any message. An assignment is none.
  var wasSentMessages: Bool { untaken.written != nil }

  // MARK: Orders

  package func adopted(by supervisor: Supervisor, as id: ChildID) {
    precondition(supervisor.loop === loop, "a process worker lives on its supervisor's loop")
    self.supervisor = supervisor
    self.id = id
  }

  /// Opens its mailbox, if it has none: messages wait there for its start.
  package func prepare() throws(AloftError) {
    if mailbox == nil {
      mailbox = try loop.mailboxes.open(options.mailbox, handler: self, isSuspended: true)
    }
  }

  package func start() {
    guard process == nil else { return }
    isStopping = false
    isDraining = false
    do throws(AloftError) {
      try prepare()
      try launch()
    } catch {
      // Of the others the supervisor reports the failure, and starts them again.
      if let id, supervisor?.isTemporary(id) == true {
        behavior.failedToStart(self, error)
      }
      report(error)
      answerEnded(.startFailure, error)
      return
    }
    if !options.waitsForFirstMessage { cameUp() }
  }

  /// A process, new or spare, with its assignment.
  private func launch() throws(AloftError) {
    if !usesStock {
      usesStock = true
      stock.join()
    }
    let fresh = try stock.take()
    fresh.owner = self
    process = fresh
    isUp = false
    isLastResort = isDraining
    if let assignment = options.assignment {
      _ = unsafe assignment.withUnsafeBytes { unsafe fresh.write($0) }
      fresh.flush()
    }
    behavior.started(self, pid: fresh.pid)
  }

  private func cameUp() {
    guard !isUp, process != nil, let id else { return }
    isUp = true
    if options.progressLimit > 0 {
      // A silent one is killed, and its end is its failure.
      progress = ProgressWatch(on: loop, limit: options.progressLimit) { [weak self] _ in
        self?.process?.signal(SIGKILL)
      }
    }
    passOn()
    supervisor?.childStarted(id)
  }

  package func stop(keep: Bool) {
    guard process != nil, !isStopping else { return }
    isStopping = true
    guard !keep, let mailbox else {
      suspend()
      return askToEnd()
    }
    beginDrain(mailbox)
  }

  package func drain() {
    guard let mailbox else { return answerEnded(.normal, nil) }
    isStopping = true
    beginDrain(mailbox)
  }

  /// What waits is passed on first, to a process started for it if need be; `closed` follows.
  private func beginDrain(_ mailbox: MailboxID) {
    isDraining = true
    loop.mailboxes.close(mailbox, drain: true)
    passOn()
  }

  package func kill(keep: Bool) {
    isDraining = false
    if let process {
      // A stop has run out of time, but the time after the signal is the process's own.
      if isStopping, ending != nil, loop.shutdown.delaysSignals { return }
      if isStopping { return signalToEnd() }
      isStopping = true
      process.kill()
    } else if isStopping {
      abandon(because: .stopTimedOut)
    }
  }

  /// Nobody is left to take its messages.
  private func abandon(because cause: DroppedMessages.Cause) {
    dropUntaken(because: cause)
    if let mailbox { loop.mailboxes.abandon(mailbox, because: cause) } else { hasStopped() }
  }

  /// One that was sent messages may be at work on them: it hears that nothing follows, by the end
  /// of its channel, and has half of the time for its stop to end by itself.
  /// That only delays the signal, to the end of that time if it is working its backlog off.
  private func askToEnd() {
    guard let process, !isSignalled, !process.hasExited else { return }
    guard stopLimitMs > 0, wasSentMessages else { return signalToEnd() }
    process.finishWriting()
    setEnding(after: loop.shutdown.allowSignalDelay(stopLimitMs / 2)) { [before = process.read] in
      // The supervisor ends a drain at its limit.
      let isAtWork: Bool = $0.isDraining && process.isBehind && process.read > before
      if isAtWork { return }
      $0.loop.shutdown.noteWait(for: .processEnd)
      $0.signalToEnd()
    }
  }

  /// SIGKILL follows after the whole time for its stop.
  private func signalToEnd() {
    guard let process, !isSignalled else { return }
    isSignalled = true
    if stopLimitMs > 0 { setEnding(after: stopLimitMs) { $0.process?.kill() } }
    if ending == nil { process.kill() } else { process.stop(options.stopSignal) }
  }

  private func setEnding(
    after milliseconds: UInt64, _ action: @escaping (ProcessWorker) -> Void
  ) {
    if let ending { loop.timers.cancel(ending) }
    ending = loop.timers.start(afterMilliseconds: milliseconds) {
      [weak self] in
      guard let self else { return }
      ending = nil
      action(self)
    }
  }

  package func release() {
    if usesStock { stock.leave() }
    usesStock = false
    dropUntaken()
    guard let mailbox else { return }
    self.mailbox = nil
    loop.mailboxes.abandon(mailbox, because: .workerEnded)
  }

  package func remove() {
    if let process {
      self.process = nil
      process.endNow()
      takeBack(from: process)
    }
    stopWatching()
    release()
  }

  /// Gives up the messages that have left the mailbox, and that no process has read.
  func dropUntaken(because cause: DroppedMessages.Cause = .workerEnded) {
    forgetTaken()
    let count: Int = untaken.countUnread(read: process?.read ?? 0)
    untaken = UntakenMessages()
    loop.deadLetters.drop(count, of: mailbox, named: name, because: cause)
  }

  /// What a process that has ended hadn't read waits for the next one.
  private func takeBack(from process: ChildProcess) {
    let lost: Int = untaken.rewind(read: process.read, unread: process.leftOver?.bytes ?? [])
    loop.deadLetters.drop(lost, of: mailbox, named: name, because: .readInPart)
  }

  private func report(_ error: any Error) {
    loop.uncaught?.report(.worker, of: mailbox, named: name, error)
  }

  /// Sends the process a signal; false when there is none.
  package func signal(_ number: Int32) -> Bool { process?.signal(number) ?? false }

  private func answerEnded(_ how: ChildEnd, _ error: (any Error)?) {
    if let id { supervisor?.childEnded(id, how, error) }
  }

  private func suspend() {
    if let mailbox { loop.mailboxes.suspend(mailbox) }
  }

  // MARK: The process

  package func received(_ process: ChildProcess, _ bytes: UnsafeRawBufferPointer) {
    progress?.noteProgress()
    if !untaken.isEmpty { flush() }
    if !isStopping { cameUp() }
    unsafe behavior.received(self, bytes)
  }

  package func writable(_ process: ChildProcess) { passOn() }

  package func ended(_ process: ChildProcess, _ end: ProcessEnd) {
    self.process = nil
    // Another process would leave its messages unread as well.
    let isFutile: Bool =
      (isSignalled || isLastResort) && untaken.written.map { process.read <= $0.lowerBound } == true
    let failure: WorkerFailure? = isAskedFor(end) ? nil : end.failure
    let wasStarting = !isUp
    isUp = false
    stopWatching()
    suspend()
    takeBack(from: process)
    if let failure { report(failure) }
    behavior.ended(self, end)
    if isStopping {
      guard isDraining, untaken.hasWaiting || mailbox != nil else { return hasStopped() }
      // It has ended before it had read all: the rest is the next one's.
      if isFutile { abandon(because: .workerEnded) } else { passOn() }
    } else if wasStarting, let failure = end.failure {
      answerEnded(.startFailure, failure)
    } else if wasStarting {
      // One that is to run for ever has not come up; the work of any other is done.
      answerEnded(.normal, WorkerFailure(.exited(code: 0)))
    } else {
      answerEnded(end.failure == nil ? .normal : .failure, end.failure)
    }
  }

  /// Whether that is how a stop is meant to end a process. Shells exit with a code at the signal.
  private func isAskedFor(_ end: ProcessEnd) -> Bool {
    guard isStopping else { return false }
    guard case .signaled(let number) = end else { return isSignalled }
    return isSignalled && number == options.stopSignal || number == SIGKILL && stopLimitMs == 0
  }

  // MARK: Messages to it

  private func hasStopped() {
    isStopping = false
    isDraining = false
    answerEnded(.normal, nil)
  }

  /// What waited for room first, then the others.
  private func passOn() {
    guard isDraining || isUp && !isStopping else { return }
    let isWritten = writeWaiting()
    flush()
    guard isWritten else { return }
    if let mailbox {
      loop.mailboxes.resume(mailbox)
    } else if isDraining {
      allIsPassedOn()
    }
  }

  private func allIsPassedOn() { if process == nil { hasStopped() } else { askToEnd() } }

  override package func received(_ batch: inout MessageBatch) throws {
    defer { flush() }
    while let message = batch.next() {
      if let ticket = message.block.ticket {
        ticket.refuse(Self.notCallable)
        continue
      }
      untaken.append(message)
      if !writeWaiting() { return }
    }
  }

  /// Nothing on its channel says which message an answer belongs to.
  private static let notCallable = AloftError(
    .notCallable, "a process worker can't reply to a call: send to it, and read its answers")

  private func flush() {
    process?.flush()
    forgetTaken()
  }

  private func forgetTaken() {
    if let process { untaken.forget(taken: process.taken, read: process.read) }
  }

  /// False when a message has to wait, for room or for the next process.
  private func writeWaiting() -> Bool {
    while let block = untaken.firstWaiting {
      if process == nil, isDraining {
        do throws(AloftError) {
          try launch()
        } catch {
          report(error)
          abandon(because: .workerEnded)
          return false
        }
      }
      let result = unsafe block.withBytes { unsafe process?.write($0) } ?? .closed
      guard result == .accepted, let process else {
        suspend()
        // It has closed its channel, and takes nothing more: the next one will.
        if result == .closed, isDraining { askToEnd() }
        return false
      }
      untaken.wrote(upTo: process.written)
    }
    return true
  }

  override package func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    guard self.mailbox == mailbox else { return }
    self.mailbox = nil
    if isDraining {
      if !untaken.hasWaiting { allIsPassedOn() }
    } else if process != nil, !isStopping {
      // Closed by somebody else: the process ends, as a handler would.
      isStopping = true
      askToEnd()
    } else if process == nil, isStopping {
      hasStopped()
    }
  }

  private func stopWatching() {
    progress?.end()
    progress = nil
    if let ending { loop.timers.cancel(ending) }
    ending = nil
    isSignalled = false
  }
}

extension MessageBlock {
  package var byteCount: Int { unsafe Int(header.pointee.count) }

  func withBytes<Value>(_ body: (UnsafeRawBufferPointer) -> Value) -> Value {
    unsafe body(
      UnsafeRawBufferPointer(start: header.pointee.bytes, count: Int(header.pointee.count)))
  }
}
