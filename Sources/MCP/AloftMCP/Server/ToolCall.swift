internal import Aloft
internal import Synchronization

/// How grave a message in a client's log is (RFC 5424).
public enum LogLevel: String, CaseIterable, Comparable, Sendable {
  /// For developers.
  case debug
  /// Ordinary events.
  case info
  /// Ordinary, but worth attention.
  case notice
  /// Something may go wrong.
  case warning
  /// Something has gone wrong.
  case error
  /// A part of the server doesn't work.
  case critical
  /// Somebody must act at once.
  case alert
  /// Nothing works.
  case emergency

  public static func < (a: LogLevel, b: LogLevel) -> Bool {
    allCases.firstIndex(of: a) ?? 0 < allCases.firstIndex(of: b) ?? 0
  }
}

/// A call of a tool that is under way: a way to its client.
public struct ToolCall: Sendable {
  /// Why a user can't be asked.
  public struct NobodyToAsk: Error, CustomStringConvertible {
    /// One sentence.
    public var description: String {
      "this client can't ask its user"
    }

    package init() {}
  }

  /// A modern client is asked by a result, and calls again with the answer.
  public struct InputRequired: Error {}

  /// What a user has done with a question.
  package enum Reply: Sendable {
    /// With what was entered, which the client may have made up.
    case accepted(JSONText)
    case declined
    /// The user has closed the question, or the client had an error.
    case dismissed
  }

  let client: ToolClient
  let request: Request
  var progress = RunningCall()
  /// Set if the call goes on without its client.
  var task: (any LastingCall)?

  /// Whose call it is: the name that ``ToolServer/Authorization`` has found; nil without one.
  public var principal: String? { client.principal }

  /// The id of the call's task, the same in all its runs: an idempotency key for the tool's own
  /// writes. Nil for a call that is no task.
  public var taskID: String? { task?.id }

  /// Counts the runs of the call from 1: a fencing token, by which a database can refuse the writes
  /// of a run that was replaced.
  public var runNumber: Int { task?.number ?? 1 }

  /// Tells the client how far the call is, if it wants to know. Values that don't grow are left
  /// out.
  ///
  /// - Parameters:
  ///   - value: in whatever unit: steps, bytes, percent.
  ///   - total: the value at the end, if it is known.
  ///   - message: what is being done.
  public func report(_ value: Double, of total: Double? = nil, _ message: String? = nil) {
    if let task { return task.report(value, of: total, message) }
    guard let token = request.progressToken else { return }
    let isMore = progress.state.withLock { state in
      defer { state.last = max(state.last, value) }
      return value > state.last
    }
    guard isMore, !Task.isCancelled else { return }
    client.notify(
      "notifications/progress",
      .members(
        ("progressToken", .text(token)), ("progress", .number(value)),
        ("total", total.map(JSON.number)), ("message", message?.json)), for: request.id, as: .report
    )
  }

  /// Writes into the client's log, if the client wants messages of this level.
  public func log(_ level: LogLevel, _ message: String) {
    if let task { return task.log(level, message) }
    let least =
      request.isModern
      ? request.meta?[Request.prefix + "logLevel"]?.string.flatMap(LogLevel.init(rawValue:))
      : client.state.withLock { $0.logLevel }
    guard let least, level >= least, !Task.isCancelled else { return }
    client.notify(
      "notifications/message", ["level": level.rawValue.json, "data": message.json],
      for: request.id, as: .report)
  }

  /// Asks the client's user, by a form that is made of the type of the answer: strings, numbers,
  /// truth values and enumerations.
  ///
  /// With revision 2026-07-28 the client gets the question as a result, and then calls the tool
  /// again from its beginning, where this returns the answer. So ask before anything is changed.
  /// An answer counts only for the same text and form, in a call with the same arguments; any
  /// other question is asked anew.
  ///
  /// - Returns: the answer, or nil if the user doesn't want to give one.
  /// - Throws: ``NobodyToAsk`` if the client has no such form; ``ArgumentError`` for a type with
  ///   nested objects or free lists, which forms can't have.
  public func ask<Answer: ToolArguments>(
    _ question: String, for _: Answer.Type = Answer.self
  ) async throws -> Answer? {
    guard case .accepted(let answer) = try await ask(question, schema: Answer.schema) else {
      return nil
    }
    return try Answer(argument: answer)
  }

  /// Asks the client's user by a form that is no type's. Like all questions it is withdrawn when
  /// the task is cancelled.
  package func ask(_ question: String, schema: JSON) async throws -> Reply {
    let form: JSON = ["message": question.json, "requestedSchema": try Form.schema(schema)]
    guard InputRequest("elicitation/create", form).isOffered(by: capabilities) else {
      throw NobodyToAsk()
    }
    let answer: JSONText?
    if let task {
      answer = await task.ask(form)
      try Task.checkCancellation()
    } else if request.isModern {
      answer = try await request(form: form)
    } else {
      answer = await client.ask(form, for: request.id)
      try Task.checkCancellation()
    }
    switch answer?["action"]?.string {
    case "accept": return .accepted(try schema.entered(answer?["content"]))
    case "decline": return .declined
    default: return .dismissed
    }
  }

  /// What the call has saved last, for a tool that goes on from there. Nil at its first run.
  ///
  /// ```swift
  /// for scene in (try call.saved() ?? 0)..<film.scenes.count {
  ///   try await render(film.scenes[scene])
  ///   call.report(Double(scene + 1))
  ///   try await call.save(scene + 1)
  /// }
  /// ```
  /// Only a task on a cluster runs more than once: see ``TaskOptions/isResumable``.
  /// - Throws: ``ArgumentError`` if it is of another type, as after a change of the tool.
  public func saved<Value: ArgumentValue>(_: Value.Type = Value.self) throws -> Value? {
    try FoundationBridge.isSaving.withValue(true) {
      try (task.map(\.saved) ?? progress.state.withLock { $0.saved }).map {
        try Value(argument: $0)
      }
    }
  }

  /// Keeps a value for the next run of the same call, if its node ends. Returns when it can't be
  /// lost any more, and with it all that was reported before.
  /// - Throws: an error if the call has ended, or the value is too large.
  public func save(_ value: some Encodable) async throws {
    let json: JSON = try FoundationBridge.isSaving.withValue(true) { try JSON(value) }
    let text = try JSONScanner.check(json.bytes)
    if let task { return try await task.save(text) }
    progress.state.withLock { $0.saved = text }
  }

  /// Progress as a sentence.
  package static func share(_ value: Double, of total: Double?) -> String {
    total.map { "\(value.short) of \($0.short)" } ?? value.short
  }
}

extension ToolCall.NobodyToAsk: ClientFacingError {}

extension Double {
  /// Without a point where there is nothing behind it.
  fileprivate var short: String { Int(exactly: self).map(String.init) ?? "\(self)" }
}

extension JSON {
  /// What a client has sent for the form of this schema, without what wasn't asked for.
  fileprivate func entered(_ content: JSONText?) throws -> JSONText {
    guard case .object(let members) = self,
      case .object(let fields)? = members.first(where: { $0.name == "properties" })?.value
    else { return .emptyObject }
    let entered = content?.members.filter { one in fields.contains { $0.name == one.name } } ?? []
    let all = JSON.object(entered.map { (name: $0.name, value: .text($0.value)) })
    return try JSONScanner.check(all.bytes)
  }
}

extension ToolClient {
  /// Begins a call. Arguments that don't fit are a result, which the model sees and can mend.
  func call(_ request: Request) throws(ProtocolError) {
    guard let tool = server.tool(for: request) else { throw .noTool(try request.string("name")) }
    try checkAccess(to: tool.options, of: request, unknown: .noTool(tool.name))
    let loop: EventLoop? = tool.start == nil ? nil : EventLoop.current
    if let loop, let run: Tool.SynchronousRun = tool.synchronous, !server.hooks.hasMiddleware {
      return try call(request, on: loop, run)
    }
    if let loop, let start: Tool.Start = tool.start, server.hooks.isEmpty {
      return try start(ToolCall(client: self, request: request), loop)
    }
    let run: Tool.Run
    do { run = server.tasks.limits.limit(try tool.prepare(request), of: tool) } catch {
      return refuse(ToolCall(client: self, request: request), error)
    }
    if let options = tool.task {
      if request.knowsTasks { return try beginTask(request, options, run, after: tool.ask) }
      if options.isRequired { throw .tasksNeeded }
    }
    let running = RunningCall()
    guard let key: String = try admit(running, for: request, isCounted: true) else { return }
    let onLoop: LoopCallExecutor? = loop.map { LoopCallExecutor(for: request, of: server, on: $0) }
    let executor: any TaskExecutor = if let onLoop { onLoop } else { CallExecutor.shared }
    let task = Task(executorPreference: executor) {
      let call = ToolCall(client: self, request: request, progress: running)
      do {
        self.finish(call, key, .success(try await run(call)))
      } catch {
        self.finish(call, key, .failure(error))
      }
    }
    running.run(in: task)
    onLoop?.start()
  }

  /// Runs a synchronous tool to its end. Nothing can cancel it, so it isn't entered in `calls`.
  private func call(
    _ request: Request, on loop: EventLoop, _ run: Tool.SynchronousRun
  ) throws(ProtocolError) {
    guard let key: String = request.id?.text else { throw .invalidRequest("'id' is missing") }
    let (isClosed, isInUse) = state.withLock { ($0.isClosed, $0.calls[key] != nil) }
    if isClosed { return }
    if isInUse { throw .invalidRequest("id \(key) is in use") }
    try enter()
    let call = ToolCall(client: self, request: request)
    server.watchdog.watch(request, of: server, on: loop) {
      do throws(ArgumentError) {
        let outcome: Result<ToolResult, any Error> = try run(call)
        leave()
        switch outcome {
        case .success(let result): answer(request, key, with: result)
        case .failure(let error):
          server.hooks.report(error, of: call)
          answer(call, key, outcome)
        }
      } catch {
        leave()
        refuse(call, error)
      }
    }
  }

  func refuse(_ call: ToolCall, _ error: ArgumentError) {
    server.hooks.report(error, of: call)
    let reason: String = "the arguments of '\(call.name)' don't fit: \(error)"
    answer(call.request, ToolResult.failure(reason).json)
  }

  /// Not a part of the call's task, whose frame would then need memory of its own.
  @inline(never)
  func finish(_ call: ToolCall, _ key: String, _ outcome: Result<ToolResult, any Error>) {
    leave()
    guard end(call.progress, key) else { return }
    answer(call, key, outcome)
    answered()
  }

  private func answer(_ call: ToolCall, _ key: String, _ outcome: Result<ToolResult, any Error>) {
    if case .failure(let error as ProtocolError) = outcome { return answer(call.request.id, error) }
    if let question: Answer = call.question {
      return answer(call.request, question.result, type: question.type)
    }
    switch outcome {
    case .success(let result): answer(call.request, key, with: result)
    case .failure(let error): answer(call.request, key, with: .failure(call.failureText(error)))
    }
  }

  /// Sends a question to the client's user. Returns nil when the client is gone, or the task is
  /// cancelled, which withdraws the question.
  func ask(
    _ params: JSON, by method: String = "elicitation/create", for id: JSONText?
  ) async -> JSONText? {
    let isShared: Bool = isResumable && server.keeper.read { $0 != nil }
    let number = state.withLock { state in
      // Other processes ask in the same session. The numbers stay exact as doubles.
      if isShared, state.questionsAsked == 0 { state.questionsAsked = .random(in: 1..<1 << 49) }
      state.questionsAsked += 1
      return state.questionsAsked
    }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let isOver = state.withLock { state in
          if state.isClosed || Task.isCancelled { return true }
          state.questions[number] = continuation
          return false
        }
        if isOver { return continuation.resume(returning: nil) }
        ask(number, method, params, for: id)
        // Its withdrawal may have overtaken it.
        if Task.isCancelled { withdraw(number, for: id) }
      }
    } onCancel: {
      guard let question = state.withLock({ $0.questions.removeValue(forKey: number) }) else {
        return
      }
      question.resume(returning: nil)
      withdraw(number, for: id)
    }
  }

  private func withdraw(_ question: Int, for id: JSONText?) {
    notify("notifications/cancelled", ["requestId": .integer(question)], for: id)
  }

  /// Takes the answer to a question. An error counts as none.
  package func takeAnswer(_ message: JSONText) {
    guard let number = message["id"]?.integer else { return }
    state.withLock { $0.questions.removeValue(forKey: number) }?.resume(
      returning: message["result"])
  }
}
