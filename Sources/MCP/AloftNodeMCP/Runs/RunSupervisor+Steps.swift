internal import AloftAtomics
internal import AloftMCPCore
internal import AloftNode
internal import AloftSession
internal import Synchronization

/// One look at a task's record, and what follows from it.
extension RunSupervisor {
  /// Returns false if the task has ended.
  func step(_ session: Session, _ contents: Session.Contents) async throws -> Bool {
    guard let entry: Entry = state.withLock({ $0.entries[session.id] }) else { return false }
    // News may be older than this node's last write.
    var contents: Session.Contents = contents
    if contents.version < entry.version { contents = try await session.read() }
    guard var record = TaskRecord(contents.state) else { return false }
    entry.run?.handle.look(record, contents.version)
    let id: String = if let id = entry.summary?.id { id } else { try await session.text }
    while record.outcome == nil {
      let tool: TaskOptions? =
        entry.run?.handle.options ?? record.request.flatMap { server?.taskOptions(for: $0) }
      switch decide(session, id, record, contents, tool) {
      case .wait: return true
      case .start:
        try await start(session, id, record, contents)
        return true
      case .offer:
        offer(session)
        return true
      case .claim(let runs), .update(let runs): record.runs = runs
      case .fail(let failure): record.fail(failure.sentence(record, tool))
      }
      if record.bytes.count > TaskRecord.bytesMax {
        record.fail("the call's arguments, answers and saved value exceed 1 MiB together")
      }
      contents.version = try await session.put(record.bytes, expected: contents.version)
    }
    if !peers.areAllServers || state.withLock({ $0.served[session.id] != nil }) {
      try await session.announceEnd()
    }
    return false
  }

  private func decide(
    _ session: Session, _ id: String, _ record: TaskRecord, _ contents: Session.Contents,
    _ tool: TaskOptions?
  ) -> RunCore.Decision {
    let summary: ToolServer.RunningTask = record.summary(id)
    let deadline: Int = record.deadline(tool)
    return state.withLock { state in
      guard var entry: Entry = state.entries[session.id] else { return .wait }
      defer { state.entries[session.id] = entry }
      (entry.summary, entry.version, entry.readAt) = (summary, contents.version, now)
      if let client = record.client?["session"]?.string, let id = record.client?["id"]?.text {
        entry.client = (client, id)
      }
      if entry.run?.record.name == record.runs.name { entry.run?.record = record.runs }
      if let run = entry.run, run.handle.phase == .idle {
        state.core.release(run.record.name)
        entry.run = nil
      }
      // A claim whose outcome was uncertain keeps its name, because it may still take effect.
      let isClaimed: Bool = entry.claim == record.runs.name
      if let claim: String = entry.claim, !isClaimed { state.core.release(claim) }
      entry.facts.local = entry.run?.handle.phase ?? (isClaimed ? .claimed : .idle)
      (entry.facts.runs, entry.facts.deadline) = (record.runs, deadline)
      entry.facts.hasProgressed = contents.nextEvent > 1 || record.saved != nil
      entry.facts.tool = tool.map {
        .init(isResumable: $0.isResumable, lostRunsMax: $0.lostRunsMax)
      }
      let decision = state.core.decide(&entry.facts, now: now, wall: WallClock.milliseconds)
      if decision == .offer { entry.facts.offeredAt = now }
      guard case .claim(var runs) = decision, let tool = entry.facts.tool else { return decision }
      runs.name = entry.claim ?? String(UInt64.random(in: .min ... .max), radix: 36)
      entry.claim = runs.name
      state.core.reserve(runs, tool, now: now)
      return .claim(runs)
    }
  }

  private func start(
    _ session: Session, _ id: String, _ record: TaskRecord, _ contents: Session.Contents
  ) async throws {
    let last: TaskEvent? = record.runs.count > 1 ? try await session.lastEvent() : nil
    let run = TaskRun(session, id, record, contents.version, last) { [self] in
      if state.withLock({ $0.entries[session.id] != nil }) { attend(to: session) }
    }
    let mayRun: Bool = state.withLock { state in
      guard state.entries[session.id] != nil, state.core.mayRun(record.runs, now: now) else {
        return false
      }
      state.entries[session.id]?.run = (run, record.runs)
      state.entries[session.id]?.claim = nil
      state.entries[session.id]?.facts.local = .running
      return true
    }
    guard mayRun else { return }
    guard let server, let call: Request = record.request else {
      return run.fail("the tool's server has ended")
    }
    do throws(ProtocolError) {
      let kept: ToolServer.KeptCall = try server.prepare(
        call, of: record.principal, record.client?["capabilities"], as: run)
      run.begin(kept, deadline: record.deadline(kept.options))
    } catch { return run.fail(error.message) }
    if let client: String = record.client?["session"]?.string {
      watch(client, session.principal, for: run)
    }
  }

  /// Cancels a call when its client has ended its session, which doesn't expire before the call
  /// has ended.
  private func watch(_ session: String, _ principal: Principal, for run: TaskRun) {
    run.keep(
      Task { [weak run, node] in
        while run?.isOver == false {
          do {
            guard let found = try await node.sessions.read(session, principal: principal) else {
              run?.cancel()
              return
            }
            for try await _ in try await found.session.subscribe() {}
          } catch {
            // The session is gone, as the next attempt finds, or out of reach for now.
          }
          try? await Task.sleep(for: .milliseconds(100))
        }
      })
  }

  private func offer(_ session: Session) {
    guard let summary = state.withLock({ $0.entries[session.id]?.summary }) else { return }
    Task {
      let replies: [JSONText] = await peers.askAll(["attend": [summary.json]])
      guard replies.contains(where: { $0.boolean == true }) else { return }
      state.withLock { state in
        guard state.entries[session.id]?.facts.tool == nil else { return }
        state.entries[session.id]?.facts.unplacedSince = nil
      }
    }
  }
}

extension RunCore.Failure {
  fileprivate func sentence(_ record: TaskRecord, _ tool: TaskOptions?) -> String {
    switch self {
    case .interrupted:
      "the call was interrupted by the end of its node. It isn't repeated, because its tool "
        + "may have done its work or a part of it"
    case .lost(let runs):
      "the call has lost \(runs) runs in a row with their nodes, without saving anything new. It "
        + "isn't repeated, because it may be what crashes them: see the servers' logs"
    case .late: "the call took longer than \(Duration.milliseconds(record.timeLimitMs(tool)))"
    case .noTool:
      "no node has a tool '\(record.toolName)' any more that accepts these arguments: see "
        + "'tools/list', and call again"
    }
  }
}
