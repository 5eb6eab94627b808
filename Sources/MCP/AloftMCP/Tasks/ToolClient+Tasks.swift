internal import Synchronization

extension Request {
  /// The extension by which calls become tasks.
  static let tasks = prefix + "tasks"

  /// Whether its client can have a task in place of a result.
  var knowsTasks: Bool {
    isModern && meta?[Self.prefix + "clientCapabilities"]?["extensions"]?[Self.tasks] != nil
  }
}

extension ProtocolError {
  /// The client must say that it knows tasks.
  static var tasksNeeded: ProtocolError {
    let needed: JSON = ["extensions": [Request.tasks: [:]]]
    return .init(
      code: -32021, message: "this needs a client with the extension \(Request.tasks)",
      data: ["requiredCapabilities": needed])
  }

  static func noTask(_ id: String) -> ProtocolError {
    .invalidParams("there is no task '\(id)', or its time is over")
  }
}

extension ToolClient {
  /// Runs a call as a task, and answers with the task.
  /// - Parameter ask: asks the client first, whose answers come with another call.
  func beginTask(
    _ request: Request, _ options: TaskOptions, _ run: @escaping Tool.Run,
    after ask: (@Sendable (ToolCall) async throws -> Void)?
  ) throws(ProtocolError) {
    guard request.id != nil else { throw .invalidRequest("'id' is missing") }
    let keeper = server.keeper.read { $0 }
    if keeper == nil, ask == nil {
      try enter()
      let answer: Answer
      do throws(ProtocolError) { answer = try begin(request, options, run) } catch {
        leave()
        throw error
      }
      return self.answer(request, answer.result, type: answer.type)
    }
    let call = ToolCall(client: self, request: request)
    try self.run(request) { [self] in
      do { try await ask?(call) } catch {
        server.hooks.report(error, of: call)
        if let error = error as? ProtocolError { return .failure(error) }
        if let question: Answer = call.question { return .success(question) }
        return .success(.init(result: ToolResult.failure(call.failureText(error)).json))
      }
      do throws(ProtocolError) {
        guard let keeper else { return .success(try begin(request, options, run)) }
        let task = try await keeper.begin(request, options, of: principal)
        leave(after: task.id)
        return .success(Self.begun(task))
      } catch { return .failure(error) }
    }
  }

  /// Runs a call as a task of this process. It leaves when it has ended.
  private func begin(
    _ request: Request, _ options: TaskOptions, _ run: @escaping Tool.Run
  ) throws(ProtocolError) -> Answer {
    guard let task = server.tasks.begin(try request.string("name"), options, principal) else {
      ToolLimit.tasks.report()
      throw .init(
        code: -32603, message: "\(TaskTable.countMax) tasks are kept: try again later")
    }
    let call = ToolCall(client: self, request: request, task: task)
    task.run {
      defer { self.leave() }
      return await Tool.outcome(of: run, call)
    }
    return Self.begun(task.view)
  }

  /// Clients that hold the answer against the schema of ordinary results look for `content`.
  private static func begun(_ task: TaskView) -> Answer {
    .init(
      result: .object(task.members(isWhole: false) + [(name: "content", value: [])]), type: "task",
      goesOn: true)
  }

  /// Answers when `body` has asked the tasks' keeper.
  private func answer(
    _ request: Request, _ body: @escaping @Sendable () async throws(ProtocolError) -> Answer
  ) throws(ProtocolError) {
    try run(request, isCounted: false) {
      do throws(ProtocolError) { return .success(try await body()) } catch {
        return .failure(error)
      }
    }
  }

  /// Answers a question about a task, or an order to it.
  func useTask(_ request: Request) throws(ProtocolError) {
    guard request.isModern else { throw .noMethod(request.method) }
    guard request.knowsTasks else { throw .tasksNeeded }
    let id = try request.string("taskId")
    let answers = request.params?["inputResponses"]
    if request.method == "tasks/update", answers?.kind != .object {
      throw .invalidParams("'inputResponses' must be an object")
    }
    if let keeper = server.keeper.read({ $0 }) {
      return try answer(request) { [principal] () throws(ProtocolError) in
        try await Self.use(id, request.method, answers, keeper, principal)
      }
    }
    guard let task = server.tasks[id, principal] else { throw .noTask(id) }
    switch request.method {
    case "tasks/get": return answer(request, .object(task.view.members()))
    case "tasks/cancel": task.cancel()
    default: if let answers { task.answer(answers) }
    }
    answer(request, [:])
  }

  private static func use(
    _ id: String, _ method: String, _ answers: JSONText?, _ keeper: any TaskKeeper,
    _ principal: String?
  ) async throws(ProtocolError) -> Answer {
    let isThere: Bool
    switch method {
    case "tasks/get":
      guard let task = try await keeper.task(id, of: principal) else { throw .noTask(id) }
      return .init(result: .object(task.members()))
    case "tasks/cancel": isThere = try await keeper.cancel(id, of: principal)
    default:
      isThere = try await keeper.answer(id, answers ?? .emptyObject, of: principal)
    }
    guard isThere else { throw .noTask(id) }
    return .init(result: [:])
  }

  // MARK: Listening

  /// The ids of tasks that a client wants to hear of.
  func listenedTasks(
    _ request: Request, _ wanted: JSONText
  ) throws(ProtocolError) -> [String] {
    guard let ids = wanted["taskIds"] else { return [] }
    guard request.knowsTasks else { throw .tasksNeeded }
    return ids.elements.prefix(Self.callsMax).compactMap(\.string)
  }

  /// Reports tasks of the keeper, which has to be asked first whether there are any.
  func follow(
    _ ids: [String], _ keeper: any TaskKeeper, _ subscription: Subscription
  ) {
    let id = subscription.id
    let work = RunningCall()
    let isClosed = state.withLock { state in
      if !state.isClosed { state.calls.add(work, id.text) }
      return state.isClosed
    }
    if isClosed { return }
    work.begin { [self] in
      var found: [(id: String, changes: AsyncStream<TaskView>)] = []
      do throws(ProtocolError) {
        for task in ids {
          guard let changes = try await keeper.changes(of: task, of: principal) else { continue }
          found.append((task, changes))
        }
      } catch { return answer(id, error) }
      acknowledge(subscription, found.map(\.id))
      await withTaskGroup { group in
        for (_, changes) in found {
          group.addTask { for await task in changes { self.taskChanged(task, id) } }
        }
      }
    }
  }

  func taskChanged(_ task: TaskView, _ id: JSONText) {
    guard state.withLock({ $0.subscriptions.contains { $0.id.text == id.text } }) else { return }
    let members = task.members() + [(name: "_meta", value: Self.meta(id))]
    let isProgress: Bool = task.outcome == nil && task.questions.isEmpty
    notify("notifications/tasks", .object(members), for: id, as: isProgress ? .report : .event)
  }
}
