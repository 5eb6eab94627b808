internal import AloftAtomics
internal import AloftMCPCore
internal import AloftNode
internal import AloftSession
internal import Synchronization

/// Carries out ``RunCore``'s decisions for the tasks that this node tracks: those that it has
/// accepted, those whose session it serves, and those that other nodes have named to it.
final class RunSupervisor: Sendable {
  /// A task that hasn't ended.
  struct Entry {
    let session: Session
    /// Nil until its record has been read.
    var summary: ToolServer.RunningTask?
    /// The MCP session and the request that it answers, if its client has a session.
    var client: (session: String, request: String)?
    var facts: RunCore.Facts = RunCore.Facts()
    var version: UInt64 = 0
    var readAt: Int = 0
    /// The name of a run that this node has tried to claim, and not started.
    var claim: String?
    /// The run at this node, and the record by which it holds its lease.
    var run: (handle: TaskRun, record: RunRecord)?
    var isAttended: Bool = false
    /// The record has to be looked at; with its contents, if they came with the news.
    var isStale: Bool = true
    var news: Session.Contents?
    /// The ``Peers/generation`` in which the other nodes were told of it.
    var shared: Int = 0
  }

  struct State {
    var core: RunCore = RunCore()
    var entries: [SessionID: Entry] = [:]
    /// Tasks whose session is served here, so that its changes are reported.
    var served = ShardedDictionary<SessionID, Void>()
    var probed: Set<NodeIncarnation> = []
    var isOver: Bool = false
  }

  let node: Node
  let peers: Peers
  weak let server: ToolServer?
  let state: Mutex<State> = Mutex(State())
  private let epoch: ContinuousClock.Instant = .now

  init(of server: ToolServer, _ node: Node, _ peers: Peers) {
    self.server = server
    self.node = node
    self.peers = peers
  }

  var now: Int { Int((ContinuousClock.now - epoch).milliseconds) }

  /// Begins to watch the node's lease, on a thread that busy tools can't hold up. It ends with the
  /// node.
  func start() {
    runThread { [self] in
      node.watchLease(everyMilliseconds: 50) { tick($0) }
      let entries: [SessionID: Entry] = state.withLock { state in
        defer { (state.entries, state.isOver) = ([:], true) }
        return state.entries
      }
      for entry in entries.values { entry.run?.handle.stop() }
    }
  }

  // MARK: Tracking

  /// Looks at a task now, and keeps track of it until it has ended.
  func attend(to given: Session, _ contents: Session.Contents? = nil) {
    // A run stays at its node when its session moves. The record's version fences its writes.
    let session: Session = given.unfenced
    let isFirst: Bool = state.withLock { state in
      if state.isOver { return false }
      var entry: Entry = state.entries[session.id] ?? Entry(session: session)
      let isFirst: Bool = !entry.isAttended
      (entry.isStale, entry.news, entry.isAttended) = (true, contents, true)
      state.entries[session.id] = entry
      return isFirst
    }
    if isFirst { Task { await work(on: session) } }
  }

  func forget(_ session: Session) {
    let run: TaskRun? = state.withLock { state in
      let entry: Entry? = state.entries.removeValue(forKey: session.id)
      if let name: String = entry?.claim { state.core.release(name) }
      if let name: String = entry?.run?.record.name { state.core.release(name) }
      return entry?.run?.handle
    }
    run?.stop()
  }

  private func work(on session: Session) async {
    while let entry: Entry = takeNews(of: session) {
      do {
        let contents = if let news = entry.news { news } else { try await session.read() }
        guard try await step(session, contents) else { return forget(session) }
      } catch let failure as SessionFailure where failure.isPassing || failure.code == .limit {
        state.withLock { $0.entries[session.id]?.isStale = true }
        try? await Task.sleep(for: .milliseconds(failure.code == .limit ? 1_000 : 20))
      } catch {
        // The session is gone: its time is over.
        return forget(session)
      }
    }
  }

  private func takeNews(of session: Session) -> Entry? {
    state.withLock { state in
      guard let entry: Entry = state.entries[session.id] else { return nil }
      state.entries[session.id]?.isAttended = entry.isStale
      state.entries[session.id]?.isStale = false
      state.entries[session.id]?.news = nil
      return entry.isStale ? entry : nil
    }
  }

  // MARK: Time

  /// - Parameter lease: nil while the node's loop doesn't answer.
  private func tick(_ lease: Node.Lease?) {
    let (now, wall): (Int, Int) = (now, WallClock.milliseconds)
    if let lease { peers.observe(lease.status) }
    let generation: Int? = peers.areAllServers ? nil : peers.generation
    var (expired, due, unshared): ([TaskRun], [Session], [JSON]) = ([], [], [])
    state.withLock { state in
      if let lease { state.core.observe(.init(lease), now: Int((lease.time - epoch).milliseconds)) }
      var index = state.entries.startIndex
      while index != state.entries.endIndex {
        var entry: Entry = state.entries.values[index]
        if let run = entry.run, !state.core.mayRun(run.record, now: now) {
          expired.append(run.handle)
        }
        if let generation, entry.shared != generation, let summary = entry.summary {
          entry.shared = generation
          unshared.append(summary.json)
        }
        // Messages about changes may be lost.
        let isOld: Bool = now > entry.readAt + (entry.run == nil ? 5_000 : 1_000)
        if !entry.isAttended,
          isOld && state.served[entry.session.id] == nil
            || state.core.decide(&entry.facts, now: now, wall: wall) != .wait
        {
          due.append(entry.session)
        }
        state.entries.values[index] = entry
        state.entries.formIndex(after: &index)
      }
    }
    for run in expired { run.expire() }
    for session in due { attend(to: session) }
    // A node without a tool server may come to serve their sessions, and would do nothing.
    if !unshared.isEmpty { peers.tell(["attend": .array(unshared)]) }
    let doubtful: [NodeIncarnation] = state.withLock { state in
      state.core.doubtful(now: now).filter { state.probed.insert($0).inserted }
    }
    for runner in doubtful { Task { await probe(runner) } }
  }

  /// Finds out whether the process of a runner that is down has ended.
  private func probe(_ runner: NodeIncarnation) async {
    var hasEnded: Bool = state.withLock { $0.core.membership.here.node == runner.node }
    let refuses: Bool = hasEnded ? false : await node.refusesConnections(runner.node)
    if !hasEnded, !refuses {
      let question: JSON = ["wasIncarnation": .integer(runner.incarnation)]
      hasEnded = await peers.ask(runner.node, question)?.boolean == false
    }
    if !hasEnded, !refuses { try? await Task.sleep(for: .milliseconds(250)) }
    state.withLock { state in
      if hasEnded { state.core.processEnded(runner) }
      if refuses { state.core.portRefused(runner) }
      state.probed.remove(runner)
    }
  }
}

extension RunCore.Membership {
  fileprivate init(_ lease: Node.Lease) {
    let draining: [Node.Member] = lease.status.members.filter {
      $0.isDraining || $0.state == .leaving
    }
    self.init(
      here: NodeIncarnation(lease.status), hasLease: lease.status.isAccepting,
      living: NodeIncarnation.living(in: lease.status), draining: Set(draining.map(\.node)),
      knownThrough: Int(clamping: lease.appliedIndex), leaseLength: Int(lease.length.milliseconds))
  }
}
