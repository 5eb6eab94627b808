internal import AloftMCPCore
internal import AloftNode
internal import Synchronization

/// The tasks of a cluster, at one of its nodes. A task is a session. The node that serves it has
/// its call run: it begins it, and begins it again when the node that ran it has ended. A call goes
/// on where it is when its session moves, as it does when nodes join.
final class ClusterTasks: Sendable {
  private struct State {
    /// Tasks that are served here, with what is known of them.
    var served: [SessionID: Session] = [:]
    /// Those of them whose call another node runs, which may end, with that node's incarnation.
    var elsewhere: [SessionID: Int] = [:]
    /// Calls that this node runs, wherever their session is served.
    var runs: [SessionID: TaskRun] = [:]
    /// Sessions of clients, of which nothing has to be done.
    var clients: Set<SessionID> = []
    var isWatching = false
  }

  /// Between two looks at calls and sessions that are at different nodes.
  static let pause = Duration.milliseconds(200)

  let node: Node
  let durability: SessionDurability
  weak let server: ToolServer?
  private let others: (any SessionHandler)?
  private let state = Mutex(State())

  init(
    of server: ToolServer, _ node: Node, _ durability: SessionDurability,
    _ others: (any SessionHandler)?
  ) {
    self.server = server
    self.node = node
    self.durability = durability
    self.others = others
  }

  var lastRunsCount: Int { state.withLock { $0.runs.values.count(where: \.isLast) } }

  // MARK: Beginning

  /// Sees to it that a task which this node serves is run by somebody. May be repeated.
  /// - Parameter name: that of the run which this node may have to begin.
  private func attend(
    _ session: Session, _ contents: Session.Contents, _ name: String
  ) async throws {
    guard let record = TaskRecord(contents.state) else { return }
    if record.outcome != nil { return try await announceEnd(session, before: contents.nextEvent) }
    if state.withLock({ $0.runs[session.id].map { !$0.isOver } }) ?? false { return }
    guard let status = await node.status() else { return }
    let here = NodeIncarnation(status)
    if record.runner.isAlive(in: status), record.runner != here {
      state.withLock { state in
        if state.served[session.id] != nil {
          state.elsewhere[session.id] = record.runner.incarnation
        }
      }
      return watch()
    }
    try await begin(session, name, at: here)
  }

  private func begin(
    _ session: Session, _ name: String, at here: NodeIncarnation
  ) async throws {
    let (record, version) = try await session.update { state in
      guard var record = TaskRecord(state) else { throw TaskRun.IsOver() }
      if record.outcome == nil, record.run != name {
        (record.run, record.runner) = (name, here)
        record.runs += 1
        state = record.bytes
      }
      return record
    }
    // A client was quicker, and has cancelled it.
    guard record.outcome == nil, let text = record.call else { return }
    let last = try await session.lastEvent()
    let run = TaskRun(session, record, version, last) { [node] in
      let status = await node.status()
      return status.map { $0.isMember && Int(clamping: $0.incarnation) == here.incarnation }
        ?? false
    }
    let isServed = state.withLock { state in
      state.runs[session.id] = run
      return state.served[session.id] != nil
    }
    if !isServed { watch() }
    guard let server else { return run.fail("the tool's server has ended") }
    do throws(ProtocolError) {
      guard case .request(let call) = try IncomingMessage(text.json.bytes) else { return }
      let kept = try server.prepare(
        call, of: record.principal, record.client?["capabilities"], as: run)
      guard record.runs == 1 || kept.options.isResumable else {
        return run.fail(
          "the call was interrupted by the end of its node. It isn't repeated, because its tool "
            + "may have done its work or a part of it")
      }
      run.begin(kept)
      if let client = record.client?["session"]?.string {
        watch(client, of: record.principal, for: run)
      }
    } catch { run.fail(error.message) }
  }

  /// Those who follow the task hear that it has ended.
  /// - Parameter next: the number of the next event.
  private func announceEnd(_ session: Session, before next: UInt64? = nil) async throws {
    let last = try await session.lastEvent(before: next)
    if last?.kind == .end { return }
    let event = TaskEvent(.end, progress: last?.progress, message: last?.message)
    do { try await session.publish(event.bytes) } catch let failure as SessionFailure
      where failure.code == .limit
    {
      _ = try await session.dropOlderEvents()
      try await session.publish(event.bytes)
    }
  }

  private func attend(_ session: Session, _ contents: Session.Contents? = nil) {
    let name = String(UInt64.random(in: .min ... .max), radix: 36)
    let first = Mutex(contents)
    attempt(session) { [self] in
      // A repetition begins with what the session is by then.
      let known = first.withLock { $0.take() }
      let contents = if let known { known } else { try await session.read() }
      try await attend(session, contents, name)
    }
  }

  /// Repeats what the cluster can't do for now, as long as this node serves the session.
  private func attempt(
    _ session: Session, _ body: @escaping @Sendable () async throws -> Void
  ) {
    Task {
      while true {
        do { return try await body() } catch let failure as SessionFailure where failure.isPassing {
          guard state.withLock({ $0.served[session.id] != nil }) else { return }
          try await Task.sleep(for: .milliseconds(20))
        }
      }
    }
  }

  // MARK: Calls and sessions at different nodes

  private func watch() {
    let isFirst = state.withLock { state in
      defer { state.isWatching = true }
      return !state.isWatching
    }
    if isFirst { Task { while await look() { try await Task.sleep(for: Self.pause) } } }
  }

  /// Returns false when nothing is left to be watched.
  private func look() async -> Bool {
    let (runs, isWatching) = state.withLock { state in
      state.runs = state.runs.filter { !$0.value.isOver }
      let runs = state.runs.filter { state.served[$0.key] == nil }.map(\.value)
      state.isWatching = !runs.isEmpty || !state.elsewhere.isEmpty
      return (runs, state.isWatching)
    }
    for run in runs { await run.look() }
    if let status = await node.status() {
      let living = Set(
        status.members.filter { $0.state == .up || $0.state == .leaving }
          .map { Int(clamping: $0.incarnation) })
      let orphans = state.withLock { state in
        let orphans = state.elsewhere.filter { !living.contains($0.value) }.keys
        for id in orphans { state.elsewhere[id] = nil }
        return orphans.compactMap { state.served[$0] }
      }
      for session in orphans { attend(session) }
    }
    return isWatching
  }
}

extension ClusterTasks: SessionHandler {
  func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
    if ClientRecord.isClient(contents.state) {
      state.withLock { _ = $0.clients.insert(session.id) }
      return
    }
    guard TaskRecord.isTask(contents.state) else {
      others?.started(session, contents, isNew: isNew)
      return
    }
    state.withLock { $0.served[session.id] = session }
    attend(session, contents)
  }

  func changed(_ session: Session, _ contents: Session.Contents) {
    let (isTask, run) = state.withLock { ($0.served[session.id] != nil, $0.runs[session.id]) }
    guard isTask else {
      if !isClient(session) { others?.changed(session, contents) }
      return
    }
    attempt(session) {
      run?.look(contents)
      guard TaskRecord(contents.state)?.outcome != nil else { return }
      self.state.withLock { state in
        (state.runs[session.id], state.elsewhere[session.id]) = (nil, nil)
      }
      try await self.announceEnd(session)
    }
  }

  func published(_ session: Session, number: UInt64) {
    if state.withLock({ $0.served[session.id] == nil }), !isClient(session) {
      others?.published(session, number: number)
    }
  }

  private func isClient(_ session: Session) -> Bool {
    state.withLock { $0.clients.contains(session.id) }
  }

  func ended(_ session: Session, isExpired: Bool) {
    let (isOurs, run) = state.withLock { state in
      state.elsewhere[session.id] = nil
      let isTask = state.served.removeValue(forKey: session.id) != nil
      let isOurs = state.clients.remove(session.id) != nil || isTask
      return (isOurs, state.runs.removeValue(forKey: session.id))
    }
    run?.stop()
    if !isOurs { others?.ended(session, isExpired: isExpired) }
  }

  func stopped(_ session: Session) {
    let (isOurs, isRun) = state.withLock { state in
      state.elsewhere[session.id] = nil
      let isTask = state.served.removeValue(forKey: session.id) != nil
      let isOurs = state.clients.remove(session.id) != nil || isTask
      return (isOurs, state.runs[session.id] != nil)
    }
    if !isOurs { others?.stopped(session) } else if isRun { watch() }
  }
}
