internal import AloftAtomics
internal import AloftMCPCore
internal import AloftNode
internal import AloftSession
internal import Synchronization

/// What the tool servers of a cluster ask each other.
extension ClusterTasks {
  func answerPeers() {
    node.onToolCall { [weak self] call, span in
      guard let self else { return call.refuse(code: 1) }
      let bytes: [UInt8] = unsafe span.withUnsafeBytes { unsafe Array($0) }
      Task {
        guard let message: JSONText = try? JSONScanner.check(bytes) else {
          return self.node.answer(call, JSON.null.bytes)
        }
        self.node.answer(call, await self.reply(to: message).bytes)
      }
    }
  }

  private func reply(to message: JSONText) async -> JSON {
    if let tasks: JSONText = message["attend"] { return .boolean(await attend(to: tasks.elements)) }
    if let incarnation: Int = message["wasIncarnation"]?.integer {
      return runs.state.withLock { state in
        let node: Int = state.core.membership.here.node
        return .boolean(state.core.isOwn(NodeIncarnation(node: node, incarnation: incarnation)))
      }
    }
    if message["listTasks"] != nil { return .array(trackedTasks.map(\.json)) }
    return await server?.reply(toPeer: message) ?? .null
  }

  /// Returns whether this node has found earlier that it could run one of them.
  private func attend(to tasks: [JSONText]) async -> Bool {
    var hasTool: Bool = false
    for task in tasks.map(ToolServer.RunningTask.init) {
      guard let principal: Principal = try? await owner(task.principal),
        let session: Session = try? await node.sessions.session(text: task.id, principal: principal)
      else { continue }
      if runs.state.withLock({ $0.entries[session.id]?.facts.tool != nil }) { hasTool = true }
      runs.attend(to: session)
    }
    return hasTool
  }

  func askPeers(_ message: JSON) async -> [JSONText] { await peers.askAll(message) }

  func tellPeers(_ message: JSON) { peers.tell(message) }

  func calls(in session: String) -> [(id: String, request: String)] {
    runs.state.withLock { state in
      state.entries.values.compactMap { entry in
        guard let client = entry.client, client.session == session else { return nil }
        return entry.summary.map { (id: $0.id, request: client.request) }
      }
    }
  }

  /// Without those that it only watches, whose end it learns late.
  private var trackedTasks: [ToolServer.RunningTask] {
    runs.state.withLock { state in
      state.entries.values.filter { $0.run != nil || state.served[$0.session.id] != nil }
        .compactMap(\.summary)
    }
  }

  func runningTasks() async -> [ToolServer.RunningTask] {
    let others: [JSONText] = await peers.askAll(["listTasks": true]).flatMap(\.elements)
    let all: [ToolServer.RunningTask] = trackedTasks + others.map(ToolServer.RunningTask.init)
    return Array(Dictionary(all.map { ($0.id, $0) }) { $0.runs >= $1.runs ? $0 : $1 }.values)
  }
}
