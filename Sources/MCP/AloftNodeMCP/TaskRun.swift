internal import AloftAtomics
internal import AloftMCPCore
internal import AloftNode
internal import Synchronization

/// One run of a task's call, at the node that has begun it. What the tool says and asks is written
/// to the task's session in its order, from wherever that is served.
final class TaskRun: LastingCall {
  /// Another run counts, or the task has ended.
  struct IsOver: ClientFacingError {
    var description: String { "the call has ended, or another node has taken it over" }
  }

  private enum Order {
    /// Steps and log messages, which are published together.
    case events([TaskEvent], bytes: Int)
    case save(JSONText, askedBefore: Int, open: Set<String>, CheckedContinuation<Void, any Error>)
    case ask(name: String, JSONText, asked: Int)
    case withdraw(name: String)
    case end(TaskView.Outcome)
  }

  private struct State {
    var orders: [Order] = []
    var isWriting = false
    var isOver = false
    var options: TaskOptions?
    /// The tool has begun, and not returned.
    var isWorking: Bool = false
    /// The outcome is known, and only has to be written.
    var isEnding: Bool = false
    var progress = -Double.infinity
    var message: String?
    var saved: JSONText?
    var questions: TaskQuestions
    var answers: [String: JSONText] = [:]
    var waiting: [String: CheckedContinuation<JSONText?, Never>] = [:]
    var work: Task<Void, Never>?
    var timer: Task<Void, any Error>?
    /// Whether its client still has the session that the call belongs to.
    var watch: Task<Void, Never>?
    /// Of the record, as last seen.
    var version: UInt64

    /// Returns whether somebody has to begin writing.
    mutating func add(_ order: Order) -> Bool {
      orders.append(order)
      defer { isWriting = true }
      return !isWriting
    }

    /// Adds an event to those that wait. Returns an order if it needs one of its own.
    mutating func queue(_ event: TaskEvent) -> Order? {
      let size: Int = event.bytes.count
      guard case .events(var events, let bytes) = orders.last else {
        return .events([event], bytes: size)
      }
      let isStep: Bool = event.kind == .step && events.last?.kind == .step
      let hasRoom: Bool = bytes + size <= TaskRun.batchBytesMax
      if !hasRoom {
        if orders.count < (isStep ? TaskRun.stepBatchesMax : TaskRun.batchesMax) {
          return .events([event], bytes: size)
        }
        guard isStep else { return nil }
      }
      orders.removeLast()
      if !hasRoom { events.removeLast() }
      events.append(event)
      return .events(events, bytes: hasRoom ? bytes + size : bytes)
    }
  }

  private static let batchBytesMax: Int = 32 << 10
  /// With this many writes waiting the newest step takes the last one's place, so that a result
  /// isn't held up; with the greater number log messages are dropped.
  private static let stepBatchesMax: Int = 8
  private static let batchesMax: Int = 128
  /// Longer log messages are cut.
  private static let logBytesMax: Int = 64 << 10

  let session: Session
  let id: String
  let number: Int
  private let name: String
  /// Nil for a client without a session, which has no log.
  private let logLevel: LogLevel?
  private let spentBefore: Int
  private let begun = ContinuousClock.now
  private let phaseChanged: @Sendable () -> Void
  private let state: Mutex<State>

  /// - Parameters:
  ///   - record: the task, with this run's name in it.
  ///   - last: the latest event of earlier runs.
  init(
    _ session: Session, _ id: String, _ record: TaskRecord, _ version: UInt64, _ last: TaskEvent?,
    phaseChanged: @escaping @Sendable () -> Void
  ) {
    self.session = session
    self.id = id
    self.phaseChanged = phaseChanged
    (name, number) = (record.runs.name, record.runs.count)
    logLevel = record.client.map { $0["level"]?.string.flatMap(LogLevel.init) ?? .info }
    spentBefore = record.spentMs
    var state = State(questions: TaskQuestions(record), version: version)
    state.progress = last?.progress ?? -.infinity
    state.message = last?.message
    state.saved = record.saved
    for (name, answer) in record.answers { state.answers[name] = answer }
    self.state = Mutex(state)
  }

  /// Runs the tool until it ends, or has taken its time.
  /// - Parameter deadline: milliseconds since 1970.
  func begin(_ call: ToolServer.KeptCall, deadline: Int) {
    let limit = call.options.timeLimit
    state.withLock { state in
      if state.isOver { return }
      (state.options, state.isWorking) = (call.options, true)
      state.timer = Task { [weak self] in
        try await Alarms.sleep(for: .milliseconds(deadline - WallClock.milliseconds))
        self?.fail("the call took longer than \(limit)")
      }
      state.work = Task { returned(await call.run()) }
    }
  }

  private func returned(_ outcome: TaskView.Outcome) {
    state.withLock { ($0.isWorking, $0.work) = (false, nil) }
    if isOver { phaseChanged() } else { end(outcome) }
  }

  /// Something that ends with the run.
  func keep(_ watch: Task<Void, Never>) {
    let isOver = state.withLock { state in
      if !state.isOver { state.watch = watch }
      return state.isOver
    }
    if isOver { watch.cancel() }
  }

  /// Ends the call at its client's request.
  func cancel() { end(.cancelled) }

  func fail(_ reason: String) { end(.failed(["code": -32603, "message": reason.json])) }

  /// The first end counts. The tool is cancelled at once, however long the write takes.
  private func end(_ outcome: TaskView.Outcome) {
    let work: Task<Void, Never>? = change { state in
      defer { state.isEnding = true }
      return (state.work, state.isEnding ? nil : .end(outcome))
    }
    work?.cancel()
  }

  /// Its lease is over. An outcome is still written, unless another run has begun by then.
  func expire() { if !state.withLock({ $0.isEnding || $0.isOver }) { stop() } }

  /// Ends the run here. What waits for the client gets nothing.
  func stop() {
    let before = state.withLock { state in
      defer {
        (state.isOver, state.waiting) = (true, [:])
        (state.work, state.timer, state.watch) = (nil, nil, nil)
      }
      return state
    }
    before.work?.cancel()
    before.timer?.cancel()
    before.watch?.cancel()
    for question in before.waiting.values { question.resume(returning: nil) }
    if !before.isOver { phaseChanged() }
  }

  var isOver: Bool { state.withLock { $0.isOver } }
  var isLast: Bool { state.withLock { !$0.isOver && $0.options?.isResumable != true } }
  /// Of the tool, while the run counts.
  var options: TaskOptions? { state.withLock { $0.isOver ? nil : $0.options } }
  var phase: RunCore.Local {
    state.withLock { !$0.isOver ? .running : $0.isWorking ? .stopping : .idle }
  }

  /// Takes in what clients have changed. The record is not older than the run.
  func look(_ record: TaskRecord, _ version: UInt64) {
    guard record.runs.name == name, record.outcome == nil else { return stop() }
    let answered = state.withLock { state in
      state.version = max(state.version, version)
      var answered: [(CheckedContinuation<JSONText?, Never>, JSONText)] = []
      for (name, answer) in record.answers {
        state.answers[name] = answer
        if let question = state.waiting.removeValue(forKey: name) {
          answered.append((question, answer))
        }
      }
      return answered
    }
    for (question, answer) in answered { question.resume(returning: answer) }
  }

  // MARK: What the tool says

  func report(_ value: Double, of total: Double?, _ message: String?) {
    var event = TaskEvent(
      .step, progress: value, message: message ?? ToolCall.share(value, of: total))
    (event.total, event.isUnnamed) = (total, message == nil)
    change { state in
      // A later run repeats what was reported before it began.
      guard value > state.progress, !state.isOver else { return ((), nil) }
      (state.progress, state.message) = (value, event.message)
      return ((), state.queue(event))
    }
  }

  func log(_ level: LogLevel, _ message: String) {
    guard let logLevel, level >= logLevel else { return }
    var event: TaskEvent = event(.log)
    event.level = level.rawValue
    event.text = String(decoding: message.utf8.prefix(Self.logBytesMax), as: UTF8.self)
    change { state in ((), state.isOver ? nil : state.queue(event)) }
  }

  var saved: JSONText? { state.withLock { $0.saved } }

  func save(_ value: JSONText) async throws {
    let (withdrawn, asked, open) = state.withLock {
      ($0.questions.save(), $0.questions.count, Set($0.waiting.keys))
    }
    for name in withdrawn { add(.withdraw(name: name)) }
    try await withCheckedThrowingContinuation { reply in
      add(.save(value, askedBefore: asked, open: open, reply))
    }
    state.withLock { $0.saved = value }
  }

  func ask(_ form: JSON) async -> JSONText? {
    guard let form = try? JSONScanner.check(form.bytes) else { return nil }
    let digest: String = form.digest
    let (name, withdrawn) = state.withLock { $0.questions.name(for: digest) }
    for name in withdrawn { add(.withdraw(name: name)) }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { (continuation: CheckedContinuation<JSONText?, Never>) in
        let known: JSONText?? = change { state in
          if state.isOver || Task.isCancelled { return (.some(nil), nil) }
          if let answer: JSONText = state.answers[name] { return (answer, nil) }
          state.waiting[name] = continuation
          return (.none, .ask(name: name, form, asked: state.questions.count))
        }
        if let known { continuation.resume(returning: known) }
      }
    } onCancel: {
      let question = change { state in
        let question = state.waiting.removeValue(forKey: name)
        return (question, question.map { _ in .withdraw(name: name) })
      }
      question?.resume(returning: nil)
    }
  }

  // MARK: Writing

  private func add(_ order: Order) { change { _ in ((), order) } }

  /// Changes what is known here, and has the order written that comes of it, in one step.
  private func change<Value: Sendable>(
    _ body: (inout State) -> sending (Value, Order?)
  ) -> Value {
    let (value, isFirst) = state.withLock { state in
      let (value, order) = body(&state)
      return (value, order.map { state.add($0) } ?? false)
    }
    // A task of its own, which isn't cancelled with the tool.
    if isFirst { Task { await write() } }
    return value
  }

  private func write() async {
    while let order = state.withLock({ state -> Order? in
      state.isWriting = !state.orders.isEmpty
      return state.orders.isEmpty ? nil : state.orders.removeFirst()
    }) {
      do { try await write(order) } catch let failure as SessionFailure where failure.code == .limit
      {
        try? await change { $0.fail("the call's state can't be kept: \(failure)") }
        stop()
      } catch {
        // Another run counts, or the session's time is over.
        stop()
      }
    }
  }

  private func write(_ order: Order) async throws {
    switch order {
    case .events(let events, _): try await publish(events)
    case .save(let value, let askedBefore, let open, let reply):
      do {
        try await change { record in
          if record.runs.losses > 0, record.saved?.digest != value.digest { record.runs.advance() }
          (record.saved, record.askedBefore) = (value, askedBefore)
          record.digests.removeAll { !open.contains($0.name) }
        }
        reply.resume()
      } catch let failure as SessionFailure where failure.code == .limit {
        reply.resume(throwing: failure)
      } catch {
        reply.resume(throwing: error)
        throw error
      }
    case .ask(let name, let form, let asked):
      try await change { record in
        record.asked = max(record.asked, asked)
        guard !(record.questions + record.answers).contains(where: { $0.name == name }) else {
          return
        }
        record.questions.append((name: name, value: form))
        record.digests.append((name: name, digest: form.digest))
      }
      var event = event(.questions)
      event.question = name
      try await publish([event])
    case .withdraw(let name):
      try await change { record in record.questions.removeAll { $0.name == name } }
      var event = event(.withdrawal)
      event.question = name
      try await publish([event])
    case .end(let outcome):
      do { try await change { $0.end(outcome) } } catch let failure as SessionFailure
        where failure.code == .limit
      {
        let reason = "the result can't be kept for its client: \(failure)"
        try await change { $0.fail(reason) }
      }
      stop()
    }
  }

  private func event(_ kind: TaskEvent.Kind) -> TaskEvent {
    state.withLock { state in
      TaskEvent(
        kind, progress: state.progress.isFinite ? state.progress : nil, message: state.message)
    }
  }

  /// Changes the record, if this run still counts.
  private func change(_ body: (inout TaskRecord) -> Void) async throws {
    let version = try await persist { [session, name, spentBefore, begun] in
      try await session.update { state in
        guard var record = TaskRecord(state), record.runs.name == name, record.outcome == nil else {
          throw IsOver()
        }
        body(&record)
        record.updated = WallClock.text
        record.spentMs = spentBefore + Int((ContinuousClock.now - begun).milliseconds)
        state = record.bytes
      }.version
    }
    state.withLock { $0.version = max($0.version, version) }
  }

  /// Publishes events, if this run still counts. The record's version says so, because another
  /// run begins by changing it.
  private func publish(_ events: [TaskEvent]) async throws {
    let key: UInt64 = .random(in: 2 ... .max)
    try await persist {
      do {
        try await session.publish(events, key: key, expected: state.withLock { $0.version })
      } catch let failure as SessionFailure where failure.code == .conflict {
        let contents: Session.Contents = try await session.read()
        guard let record = TaskRecord(contents.state) else { throw IsOver() }
        look(record, contents.version)
        throw failure
      } catch let failure as SessionFailure where failure.code == .limit {
        // Progress isn't worth a failed call: without any room it is left out.
      }
    }
  }

  /// Repeats what the cluster can't do for now, as long as the run counts.
  private func persist<Value>(_ body: () async throws -> Value) async throws -> Value {
    while true {
      if isOver { throw IsOver() }
      do { return try await body() } catch let failure as SessionFailure where failure.isPassing {
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }
}

extension SessionFailure {
  /// A later attempt may succeed.
  var isPassing: Bool {
    switch code {
    case .busy, .notAccepting, .uncertain, .conflict, .behind, .weaker: true
    default: false
    }
  }
}
