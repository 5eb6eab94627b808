internal import AloftAtomics
internal import AloftSystem
internal import Synchronization

/// A call that goes on without its client, which asks for its state by the task's id.
final class ToolTask: LastingCall {
  enum Outcome: Sendable {
    case completed(JSON)
    case failed(ProtocolError)
    case cancelled
  }

  private struct Question {
    let name: String
    let form: JSON
    let answer: CheckedContinuation<JSONText?, Never>
  }

  private struct State {
    var outcome: Outcome?
    var message: String?
    var saved: JSONText?
    var updated = WallClock.now
    /// How long it may still be asked for, from its beginning.
    var lifetime: Duration
    /// Of the user, without an answer so far.
    var questions: [Question] = []
    var questionCount = 0
    var work: Task<Void, Never>?
    var timer: Task<Void, any Error>?
    var listeners: [Listener] = []
  }

  /// A client that wants to hear of changes, and its subscription.
  private struct Listener {
    weak var client: ToolClient?
    let id: JSONText
  }

  let id: String
  let number: Int = 1
  private let tool: String
  let principal: String?
  let options: TaskOptions
  private let created = WallClock.now
  private let began = ContinuousClock.now
  private let state: Mutex<State>

  init(id: String, _ tool: String, _ principal: String?, _ options: TaskOptions) {
    self.id = id
    self.tool = tool
    self.principal = principal
    self.options = options
    state = Mutex(
      State(lifetime: options.timeLimit.clampedToClock + options.keptFor.clampedToClock))
  }

  /// Whether nobody may ask for it any more.
  var isOver: Bool {
    state.withLock { $0.outcome != nil && ContinuousClock.now - began > $0.lifetime }
  }

  var isRunning: Bool { state.withLock { $0.outcome == nil } }

  /// Runs the call until it ends, is cancelled, or takes too long.
  func run(_ body: @escaping @Sendable () async -> Result<JSON, ProtocolError>) {
    let work = Task {
      switch await body() {
      case .success(let result): end(.completed(result))
      case .failure(let error): end(.failed(error))
      }
    }
    let timer = Task { [weak self, options] in
      try await Alarms.sleep(for: options.timeLimit)
      let reason = "the call took longer than \(options.timeLimit)"
      self?.end(.failed(ProtocolError(code: -32603, message: reason)))
    }
    let isOver = state.withLock { state in
      if state.outcome == nil { (state.work, state.timer) = (work, timer) }
      return state.outcome != nil
    }
    guard isOver else { return }
    work.cancel()
    timer.cancel()
  }

  func cancel() { end(.cancelled) }

  /// The first end counts.
  private func end(_ outcome: Outcome) {
    let before = state.withLock { state -> State? in
      guard state.outcome == nil else { return nil }
      let before = state
      (state.work, state.timer, state.questions) = (nil, nil, [])
      state.outcome = outcome
      state.updated = WallClock.now
      state.lifetime = ContinuousClock.now - began + options.keptFor.clampedToClock
      return before
    }
    guard let before else { return }
    before.timer?.cancel()
    if case .completed = outcome {} else { before.work?.cancel() }
    for question in before.questions { question.answer.resume(returning: nil) }
    changed()
  }

  func report(_ value: Double, of total: Double?, _ message: String?) {
    let message = message ?? ToolCall.share(value, of: total)
    let isNews = state.withLock { state in
      guard state.outcome == nil, state.message != message else { return false }
      state.message = message
      state.updated = WallClock.now
      return true
    }
    if isNews { changed() }
  }

  /// The client of a task has no log.
  func log(_ level: LogLevel, _ message: String) {}

  var summary: ToolServer.RunningTask {
    .init(
      id: id, tool: tool, principal: principal, createdAt: TimeOfDay.timestamp(created), runs: 1)
  }

  // MARK: Listeners

  /// Has a client hear of changes, and of the present state first.
  func listen(_ client: ToolClient, _ id: JSONText) {
    state.withLock { $0.listeners.append(Listener(client: client, id: id)) }
    client.taskChanged(view, id)
  }

  private func changed() {
    let listeners = state.withLock { state in
      state.listeners.removeAll { $0.client == nil }
      return state.listeners
    }
    for listener in listeners { listener.client?.taskChanged(view, listener.id) }
  }

  // MARK: Questions

  func ask(_ form: JSON) async -> JSONText? {
    let name = state.withLock { state in
      state.questionCount += 1
      return "question\(state.questionCount)"
    }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let isOpen = state.withLock { state in
          guard state.outcome == nil, !Task.isCancelled else { return false }
          state.questions.append(Question(name: name, form: form, answer: continuation))
          state.updated = WallClock.now
          return true
        }
        if isOpen { changed() } else { continuation.resume(returning: nil) }
      }
    } onCancel: {
      withdraw(name)
    }
  }

  private func withdraw(_ name: String) {
    let question = state.withLock { state in
      state.questions.firstIndex { $0.name == name }.map { state.questions.remove(at: $0) }
    }
    guard let question else { return }
    question.answer.resume(returning: nil)
    changed()
  }

  /// Takes answers by their question's name. Those to no open question have no effect.
  func answer(_ answers: JSONText) {
    let answered = state.withLock { state in
      let given = state.questions.compactMap { question in
        answers[question.name].map { (question, $0) }
      }
      state.questions.removeAll { answers[$0.name] != nil }
      if !given.isEmpty { state.updated = WallClock.now }
      return given
    }
    for (question, answer) in answered { question.answer.resume(returning: answer) }
    if !answered.isEmpty { changed() }
  }

  /// Its state, as clients see it.
  var view: TaskView {
    state.withLock { state in
      var view = TaskView(
        id: id, created: TimeOfDay.timestamp(created), updated: TimeOfDay.timestamp(state.updated),
        lifetime: state.lifetime, pollInterval: options.pollInterval)
      view.message = state.message
      view.questions = state.questions.map { (name: $0.name, value: $0.form) }
      switch state.outcome {
      case .completed(let result): view.outcome = .completed(result)
      case .failed(let error): view.outcome = .failed(error.json)
      case .cancelled: view.outcome = .cancelled
      case nil: break
      }
      return view
    }
  }

  // MARK: Memory

  var saved: JSONText? { state.withLock { $0.saved } }

  func save(_ value: JSONText) { state.withLock { $0.saved = value } }
}
