internal import AloftAtomics
internal import AloftMCPCore
internal import AloftNode
internal import Synchronization

/// One run of a task's call, at the node that has begun it. What the tool says and asks is written
/// to the task's session in its order, from wherever that is served.
final class TaskRun: LastingCall {
  /// Another run counts, or the task has ended.
  struct IsOver: Error, CustomStringConvertible {
    var description: String { "the call has ended, or another node has taken it over" }
  }

  private enum Order {
    case event(TaskEvent)
    case save(JSONText, askedBefore: Int, CheckedContinuation<Void, any Error>)
    case ask(name: String, JSONText)
    case withdraw(name: String)
    case end(TaskView.Outcome)
  }

  private struct State {
    var orders: [Order] = []
    var isWriting = false
    var isOver = false
    /// Another node would go on with it.
    var isResumable = false
    var progress = -Double.infinity
    var message: String?
    var saved: JSONText?
    var asked = 0
    /// Of this run and those before it.
    var forms: [String: String] = [:]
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
  }

  /// Progress that waits to be written. When there is more, the newest takes the last one's place.
  private static let ordersMax = 1_000

  let session: Session
  private let name: String
  private let spentBefore: Int
  private let begun = ContinuousClock.now
  private let isHere: @Sendable () async -> Bool
  private let state: Mutex<State>

  /// - Parameters:
  ///   - record: the task, with this run's name in it.
  ///   - last: the latest event of earlier runs.
  ///   - isHere: whether this life of the node goes on.
  init(
    _ session: Session, _ record: TaskRecord, _ version: UInt64, _ last: TaskEvent?,
    isHere: @escaping @Sendable () async -> Bool
  ) {
    self.session = session
    self.isHere = isHere
    name = record.run
    spentBefore = record.spentMs
    var state = State(version: version)
    state.progress = last?.progress ?? -.infinity
    state.message = last?.message
    state.saved = record.saved
    state.asked = record.askedBefore
    for (name, form) in record.questions { state.forms[name] = form.text }
    for (name, answer) in record.answers { state.answers[name] = answer }
    self.state = Mutex(state)
  }

  /// Runs the tool until it ends, or has taken its time.
  func begin(_ call: ToolServer.KeptCall) {
    let limit = call.options.timeLimit
    let timer = Task { [weak self, spentBefore] in
      try await Task.sleep(for: limit.clampedToClock - .milliseconds(spentBefore))
      self?.fail("the call took longer than \(limit)")
    }
    let work = Task { add(.end(await call.run())) }
    let isOver = state.withLock { state in
      state.isResumable = call.options.isResumable
      if !state.isOver { (state.work, state.timer) = (work, timer) }
      return state.isOver
    }
    guard isOver else { return }
    work.cancel()
    timer.cancel()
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
  func cancel() { add(.end(.cancelled)) }

  func fail(_ reason: String) {
    add(.end(.failed(["code": -32603, "message": reason.json])))
  }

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
  }

  var isOver: Bool { state.withLock { $0.isOver } }
  var isLast: Bool { state.withLock { !$0.isOver && !$0.isResumable } }

  /// Takes in what clients have changed.
  func look(_ contents: Session.Contents) {
    // Reports may overtake each other.
    guard contents.version >= state.withLock({ $0.version }) else { return }
    guard let record = TaskRecord(contents.state), record.run == name, record.outcome == nil else {
      return stop()
    }
    let answered = state.withLock { state in
      state.version = max(state.version, contents.version)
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

  /// The same for a task that another node serves, by this node's copy of it. Ends the run with its
  /// node's life.
  func look() async {
    do { look(try await session.read(.atLeast(0))) } catch let failure as SessionFailure
      where failure.isPassing
    {
      if await !isHere() { stop() }
    } catch { stop() }
  }

  // MARK: What the tool says

  func report(_ value: Double, of total: Double?, _ message: String?) {
    let message = message ?? ToolCall.share(value, of: total)
    let isNews = state.withLock { state in
      // A later run repeats what was reported before it began.
      guard value > state.progress, !state.isOver else { return false }
      (state.progress, state.message) = (value, message)
      if state.orders.count >= Self.ordersMax, case .event = state.orders.last {
        state.orders.removeLast()
      }
      return true
    }
    guard isNews else { return }
    var event = TaskEvent(.step, progress: value, message: message)
    event.total = total
    add(.event(event))
  }

  var saved: JSONText? { state.withLock { $0.saved } }

  func save(_ value: JSONText) async throws {
    let asked = state.withLock { $0.asked }
    try await withCheckedThrowingContinuation { reply in
      add(.save(value, askedBefore: asked, reply))
    }
    state.withLock { $0.saved = value }
  }

  func ask(_ form: JSON) async -> JSONText? {
    guard let form = try? JSONScanner.check(form.bytes) else { return nil }
    let (name, answer) = state.withLock { state in
      // A later run asks again what was asked after the last save. What is answered isn't asked
      // twice, unless the tool asks something else now.
      var name = ""
      repeat {
        state.asked += 1
        name = "question\(state.asked)"
      } while state.forms[name] != nil && state.forms[name] != form.text
      state.forms[name] = form.text
      return (name, state.answers[name])
    }
    if let answer { return answer }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let isOver = change { state in
          if state.isOver || Task.isCancelled { return (true, nil) }
          state.waiting[name] = continuation
          return (false, .ask(name: name, form))
        }
        if isOver { continuation.resume(returning: nil) }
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
      do { try await write(order) } catch is IsOver { stop() } catch {
        // The session is gone: its time is over.
        stop()
      }
    }
  }

  private func write(_ order: Order) async throws {
    switch order {
    case .event(let event): try await publish(event)
    case .save(let value, let askedBefore, let reply):
      do {
        try await change { ($0.saved, $0.askedBefore) = (value, askedBefore) }
        reply.resume()
      } catch let failure as SessionFailure where failure.code == .limit {
        reply.resume(throwing: failure)
      } catch {
        reply.resume(throwing: error)
        throw error
      }
    case .ask(let name, let form):
      try await change { record in
        if !record.questions.contains(where: { $0.name == name }) {
          record.questions.append((name: name, value: form))
        }
      }
      var event = event(.questions)
      event.question = name
      try await publish(event)
    case .withdraw(let name):
      try await change { record in record.questions.removeAll { $0.name == name } }
      var event = event(.withdrawal)
      event.question = name
      try await publish(event)
    case .end(let outcome):
      do { try await change { $0.end(outcome) } } catch let failure as SessionFailure
        where failure.code == .limit
      {
        let reason = "the result can't be kept for its client: \(failure)"
        try await change { $0.end(.failed(["code": -32603, "message": reason.json])) }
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
        guard var record = TaskRecord(state), record.run == name, record.outcome == nil else {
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

  /// Publishes an event, if this run still counts. The record's version says so, because another
  /// run begins by changing it.
  private func publish(_ event: TaskEvent) async throws {
    var (isDoubtful, hasMadeRoom, isDone) = (false, false, false)
    while !isDone {
      isDone = try await persist {
        if isDoubtful, try await session.lastEvent() == event { return true }
        do {
          try await session.publish(event.bytes, expected: state.withLock { $0.version })
          return true
        } catch let failure as SessionFailure where failure.code == .conflict {
          look(try await session.read())
          if isOver { throw IsOver() }
          return false
        } catch let failure as SessionFailure where failure.code == .limit {
          // Progress isn't worth a failed call: without any room it is left out.
          if hasMadeRoom { return true }
          hasMadeRoom = true
          return try await !session.dropOlderEvents()
        } catch let failure as SessionFailure {
          if failure.code == .uncertain { isDoubtful = true }
          throw failure
        }
      }
    }
  }

  /// Repeats what the cluster can't do for now, as long as this life of the node goes on.
  private func persist<Value>(_ body: () async throws -> Value) async throws -> Value {
    while true {
      do { return try await body() } catch let failure as SessionFailure where failure.isPassing {
        guard await isHere(), !isOver else { throw IsOver() }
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

extension Session {
  /// The newest event of a task.
  func lastEvent(before next: UInt64? = nil) async throws -> TaskEvent? {
    var next = next
    if next == nil { next = try await read().nextEvent }
    guard let next, next > 1 else { return nil }
    return try await events(from: next - 1, max: 1).events.first.flatMap(TaskEvent.init)
  }

  /// Makes room in the outbox: clients that haven't read the older half by now go on with the rest.
  /// Returns false if there is nothing to drop.
  func dropOlderEvents() async throws -> Bool {
    let contents = try await read()
    guard contents.nextEvent > contents.firstEvent else { return false }
    let middle = contents.firstEvent + (contents.nextEvent - contents.firstEvent) / 2
    try await acknowledge(through: middle)
    return true
  }
}
