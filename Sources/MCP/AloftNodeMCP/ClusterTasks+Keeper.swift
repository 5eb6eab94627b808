internal import AloftMCPCore
internal import AloftNode

extension ClusterTasks: TaskKeeper {
  func begin(
    _ call: Request, _ options: TaskOptions, of principal: String?
  ) async throws(ProtocolError) -> TaskView {
    try await asking {
      let record = try TaskRecord(call, options, of: principal)
      return record.view(try await create(record, named: nil).text, nil)
    }
  }

  /// Makes a task's session, and has its call run: here, unless this node is draining.
  func create(_ record: TaskRecord, named name: String?) async throws -> Session {
    var record: TaskRecord = record
    if let status: Node.Status = await node.status(),
      status.members.contains(where: { $0.node == status.node && !$0.isDraining })
    {
      record.runs.runner = NodeIncarnation(status)
    }
    let state: [UInt8] = record.bytes
    // A run adds its name and times.
    guard state.count <= TaskRecord.bytesMax - 128 else {
      throw ProtocolError.invalidParams(
        "a call of '\(record.toolName)' may have at most 1 MiB, not \(state.count) bytes: send "
          + "less, or a reference to the data")
    }
    // The limits are the largest that there are: what isn't used costs nothing.
    var options = SessionOptions(
      durability: durability, lifetimeMs: UInt64(record.lifetimeMs),
      stateMax: UInt32(TaskRecord.bytesMax),
      outboxEventsMax: 16_384, outboxBytesMax: 1 << 20, keysMax: 16)
    // A client that waits for the call gets its end, however briefly results are kept.
    options.isLifetimeSoft = true
    let session: Session = try await node.sessions.create(
      state: state, name: name, principal: owner(record.principal), options: options)
    runs.attend(to: session)
    return session
  }

  func task(_ id: String, of principal: String?) async throws(ProtocolError) -> TaskView? {
    try await asking { try await find(id, principal)?.task }
  }

  func cancel(_ id: String, of principal: String?) async throws(ProtocolError) -> Bool {
    try await change(id, principal) { $0.end(.cancelled) }
  }

  func answer(
    _ id: String, _ answers: JSONText, of principal: String?
  ) async throws(ProtocolError) -> Bool {
    try await change(id, principal) { record in
      let given = record.questions.compactMap { question in
        answers[question.name].map { (name: question.name, value: $0) }
      }
      record.questions.removeAll { answers[$0.name] != nil }
      record.answers += given
    }
  }

  func changes(
    of id: String, of principal: String?
  ) async throws(ProtocolError) -> AsyncStream<TaskView>? {
    try await asking {
      guard let (session, contents, first) = try await find(id, principal) else { return nil }
      guard first.outcome == nil else {
        return AsyncStream { feed in
          feed.yield(first)
          feed.finish()
        }
      }
      var view: TaskView = first
      return try await TaskEventReader(session, from: contents.nextEvent, first: [first]) {
        event, _ in
        var views: [TaskView] = []
        for step in event.earlier where step.kind == .step {
          (view.message, view.updated) = (step.message, step.time)
          if view.questions.isEmpty { views.append(view) }
        }
        if event.kind == .log { return views }
        // A step after a question says that it was answered.
        if event.kind != .step || !view.questions.isEmpty {
          guard let record = TaskRecord(try await session.read().state) else {
            throw TaskRun.IsOver()
          }
          view = record.view(id, event)
          // Its end is reported in its turn, behind the steps that came before it.
          if event.kind != .end { view.outcome = nil }
        }
        (view.message, view.updated) = (event.message, event.time)
        return views + [view]
      }.stream
    }
  }

  func waitForEnd(of id: String, of principal: String?) async {
    while await node.status() != nil {
      do {
        guard let changes = try await changes(of: id, of: principal) else { return }
        for await task in changes where task.outcome != nil { return }
      } catch {
        // Out of reach for now.
      }
      do { try await Task.sleep(for: Self.pause) } catch { return }
    }
  }

  // MARK: Parts

  func find(
    _ id: String, _ principal: String?
  ) async throws -> (session: Session, contents: Session.Contents, task: TaskView)? {
    let found = try await node.sessions.read(id, principal: try await owner(principal))
    guard let (session, contents) = found, let record = TaskRecord(contents.state) else {
      return nil
    }
    let last = try await session.lastEvent(before: contents.nextEvent)
    // All tool servers that knew it may have ended, while a node without one serves it.
    if last?.kind != .end, !peers.areAllServers { runs.attend(to: session, contents) }
    return (session, contents, record.view(id, last))
  }

  /// Changes a task, unless it has ended. Returns false if there is none.
  private func change(
    _ id: String, _ principal: String?, _ body: @Sendable (inout TaskRecord) -> Void
  ) async throws(ProtocolError) -> Bool {
    try await asking {
      guard let session = try await node.sessions.session(text: id, principal: owner(principal))
      else { return false }
      do {
        let (record, _) = try await session.update { state in
          guard var record = TaskRecord(state), record.outcome == nil else {
            throw TaskRun.IsOver()
          }
          body(&record)
          state = record.bytes
          return record
        }
        // Its runner, which may be this node, acts at once.
        runs.attend(to: session)
        Task { await peers.ask(record.runs.runner.node, ["attend": [record.summary(id).json]]) }
        return true
      } catch is TaskRun.IsOver {
        return try await find(id, principal) != nil
      } catch let failure as SessionFailure where failure.isNotFound {
        return false
      }
    }
  }
}
