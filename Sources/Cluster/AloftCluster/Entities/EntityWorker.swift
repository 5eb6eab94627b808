package import AloftEngine
import Synchronization

/// Why an entity leaves its node's memory.
public enum EntityStopReason: Hashable, Sendable {
  /// It has had no message for a while. It may still save.
  case idle
  /// Another node is about to serve it, or its node is stopping. It may still save.
  case handOver
  /// Its node's lease has ended, or it has failed or exceeded its time. Its saves are refused.
  case cancelled
}

/// One piece of an entity's work. A worker's last step is always `stop`.
package enum EntityStep: Sendable {
  case call([UInt8])
  /// Only for a kind that shares commits, which gets no `call`.
  case batch(BatchInput)
  case alarm
  case stop(EntityStopReason)
}

/// The program's side of a worker. Called on the node's home loop, so it runs the program's code
/// on another one.
package protocol EntityBehavior: AnyObject {
  /// Must lead to ``EntityWorker/finish(_:)``, now or later. No other step begins until then.
  func perform(_ step: EntityStep)
  /// The step under way should end soon. Called once at most.
  func cancel()
  /// Whether its steps wait for a loop. It then calls ``EntityWorker/noteStepBegun()``.
  var queuesSteps: Bool { get }
}

extension EntityBehavior {
  /// By default a step begins within `perform`.
  package var queuesSteps: Bool { false }
}

/// One stay of an entity in a node's memory, as the program sees it.
///
/// A step collects its changes here, and they become one write when it ends. So the state, the
/// alarm, the messages and the receipt of a call's key are stored together or not at all.
package final class EntityWorker: @unchecked Sendable {
  // @unchecked: any thread may use the draft, which is locked. The other variables belong to the
  // home loop.

  /// What a step has changed since its last write.
  struct Changes {
    enum Alarm {
      case set(afterMs: UInt64)
      case cancel
    }

    var state: [UInt8]?
    var alarm: Alarm?
    var messages: [OutgoingMessage] = []

    var isEmpty: Bool { state == nil && alarm == nil && messages.isEmpty }
  }

  /// A message's number in its sender's outbox, and that of this run.
  package typealias MessageRun = (id: UInt64, attempt: Int)

  private struct Flush {
    let form: EntityFlush
    let changes: Changes
    let done: @Sendable (EntityError?) -> Void
  }

  private struct Draft {
    var state: [UInt8]
    var hasAlarm: Bool
    var changes = Changes()
    var room: OutboxRoom = .init()
    var isInStep: Bool = false
    var isInAlarm: Bool = false
    var isResuming: Bool = false
    var message: MessageRun?
    /// Why the outbox has last refused something in this step.
    var refusal: EntityError?
    /// A flush has ended the step's message, alarm or call.
    var isEnded: Bool = false
    var isFenced: Bool = false
    /// Those that the home loop has yet to begin.
    var flushes: [Flush] = []

    mutating func send(_ message: OutgoingMessage) -> EntityError? {
      do {
        if let taken: OutgoingMessage = try room.take(message) { changes.messages.append(taken) }
        return nil
      } catch {
        refusal = error
        return error
      }
    }

    mutating func takeFlushes() -> [Flush] {
      defer { flushes = [] }
      return flushes
    }
  }

  private static let fenced = EntityError(
    .unavailable, "the save is refused, because another worker may serve the entity by now")
  private static let betweenSteps = EntityError(
    .invalid, "an entity can change only while its handler runs: call it, or set an alarm")
  private static let alreadyEnded = EntityError(
    .invalid,
    "this flush can't be resumable, because an ending one came before: make that resumable, too")

  package let name: String
  package let loops: NodeLoops
  private let draft: Mutex<Draft>
  /// Nil once nothing that the worker does has an effect.
  @safe @exclusivity(unchecked) private var activation: Activation?
  /// Nil once it has stopped.
  @safe @exclusivity(unchecked) private var behavior: (any EntityBehavior)?
  @safe @exclusivity(unchecked) private(set) var isPerforming: Bool = false
  /// The step has no caller, and its node counts it until its loop has begun it.
  @safe @exclusivity(unchecked) package internal(set) var isQueued: Bool = false
  /// Called when a step ends that was given up.
  @safe @exclusivity(unchecked) var onLateFinish: (() -> Void)?
  @safe @exclusivity(unchecked) private(set) var isStopping: Bool = false
  @safe @exclusivity(unchecked) private(set) var isCancelled: Bool = false

  init(of activation: Activation, _ record: EntityRecord, on loops: NodeLoops) {
    self.activation = activation
    self.loops = loops
    name = activation.name.name
    draft = Mutex(Draft(state: record.state, hasAlarm: record.alarmMs != nil))
    loops.program.notes.noteEntity(loopCall, name: activation.name.bytes)
    behavior = activation.kind.makeBehavior?(self)
  }

  deinit { loops.program.notes.noteEntity(loopCall, name: nil) }

  /// Stands for this worker in reports of stalls.
  package var loopCall: LoopCall {
    LoopCall(.entity, UInt64(UInt(bitPattern: ObjectIdentifier(self))) & (1 << 56 - 1))
  }

  package var home: EventLoop { loops.home }

  /// A loop for its handler.
  package var handlerLoop: EventLoop { loops.next() }

  // MARK: For the program, on any thread

  package var state: [UInt8] { draft.withLock { $0.state } }
  package var hasAlarm: Bool { draft.withLock { $0.hasAlarm } }
  /// Another worker may serve the entity, so a step that was waiting for its loop must not begin.
  package var isFenced: Bool { draft.withLock { $0.isFenced } }
  package var isResuming: Bool { draft.withLock { $0.isResuming } }
  /// Nil unless the step handles a message.
  package var message: MessageRun? { draft.withLock { $0.message } }
  /// What a step fails with whose handler passes on that its outbox is full.
  package var fullOutbox: EntityError? {
    draft.withLock { $0.refusal?.code == .limit ? $0.refusal : nil }
  }

  package func save(_ state: [UInt8]) throws(EntityError) {
    try EntityRecord.check(state: state)
    try change { draft in
      if state.isEmpty, !draft.state.isEmpty {
        for id in draft.room.ownTimers { _ = draft.send(OutgoingMessage(cancelling: id)) }
      }
      draft.state = state
      draft.changes.state = state
    }
  }

  /// Nil cancels the alarm.
  package func setAlarm(afterMs delay: UInt64?) throws(EntityError) {
    try change { draft in
      draft.hasAlarm = delay != nil
      // Thousands of years are as good as more, and their sum with the time doesn't overflow.
      draft.changes.alarm = delay.map { .set(afterMs: min($0, 1 << 48)) } ?? .cancel
    }
  }

  package func send(_ message: OutgoingMessage) throws(EntityError) {
    var refusal: EntityError?
    try change { refusal = $0.send(message) }
    if let refusal { throw refusal }
  }

  private func change(_ body: (inout Draft) -> Void) throws(EntityError) {
    let refusal: EntityError? = draft.withLock { draft in
      if draft.isFenced { return Self.fenced }
      guard draft.isInStep else { return Self.betweenSteps }
      body(&draft)
      return nil
    }
    if let refusal { throw refusal }
  }

  /// Stores the step's changes so far. `done` is called once, later, on the home loop.
  package func flush(
    _ form: EntityFlush, _ done: @escaping @Sendable (EntityError?) -> Void
  ) throws(EntityError) {
    var isRefused: Bool = false
    try change { draft in
      isRefused = draft.isEnded && form == .resumable
      if isRefused { return }
      draft.isEnded = form == .ending
      var flushed: Changes = draft.changes
      draft.changes = Changes()
      // The next alarm would replace the one that is to be resumed.
      if draft.isInAlarm, form == .resumable { draft.changes.alarm = flushed.alarm.take() }
      draft.flushes.append(Flush(form: form, changes: flushed, done: done))
    }
    if isRefused { throw Self.alreadyEnded }
    home.executeSurely { [self] in begin(draft.withLock { $0.takeFlushes() }) }
  }

  // MARK: For the program, on the home loop

  /// Ends the step. A failure discards the changes that weren't flushed, and the worker.
  package func finish(_ answer: EntityAnswer) {
    guard isPerforming else { return }
    let (flushes, changes): ([Flush], Changes) = draft.withLock { draft in
      draft.isInStep = false
      defer { draft.changes = Changes() }
      return (draft.takeFlushes(), draft.changes)
    }
    begin(flushes)
    isPerforming = false
    onLateFinish.take()?()
    if isStopping { behavior = nil }
    guard let activation else { return stopUnlessTold() }
    activation.finish(answer, changes, of: self)
  }

  /// Ends a step that is a batch.
  func finish(_ output: BatchOutput) {
    draft.withLock { draft in
      draft.changes = Changes(state: output.state, messages: output.messages)
    }
    activation?.noteAnswers(output.answers)
    if output.leavesTimers { activation?.kind.noteTimersWithoutState(on: home) }
    finish(.success([]))
  }

  /// The handler has returned, or suspended for the first time.
  package func noteStepBegun() { activation?.noteStepBegun() }

  private func begin(_ flushes: [Flush]) {
    for flush in flushes {
      activation?.flush(flush.form, flush.changes, of: self, flush.done) ?? flush.done(Self.fenced)
    }
  }

  // MARK: For its activation

  /// See ``EntityRequest/chain``. A process may have several nodes, each on its own loop.
  func chain(at host: EntityHost) -> UInt64 {
    home === host.scheduler.loop ? activation?.chain ?? 0 : 0
  }

  var queuesSteps: Bool { behavior?.queuesSteps == true }

  func perform(
    _ step: EntityStep, room: OutboxRoom = .init(), isResuming: Bool = false,
    message: MessageRun? = nil
  ) {
    assert(!isPerforming && !isStopping)
    isPerforming = true
    if case .stop = step { isStopping = true }
    draft.withLock { draft in
      draft.isInStep = true
      (draft.room, draft.message, draft.refusal) = (room, message, nil)
      (draft.isInAlarm, draft.isResuming, draft.isEnded) = (false, isResuming, false)
      if case .alarm = step { (draft.isInAlarm, draft.hasAlarm) = (true, false) }
    }
    behavior?.perform(step)
  }

  /// The step's result still counts, if it can be stored.
  func cancel() {
    guard !isCancelled else { return }
    isCancelled = true
    if isPerforming { behavior?.cancel() }
  }

  /// The entity goes on without this worker.
  func detach() {
    activation = nil
    draft.withLock { $0.isFenced = true }
    cancel()
    stopUnlessTold()
  }

  private func stopUnlessTold() {
    if !isPerforming, !isStopping { perform(.stop(.cancelled)) }
  }
}
