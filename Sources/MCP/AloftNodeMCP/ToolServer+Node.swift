public import AloftMCPCore
public import AloftNode

extension ToolServer {
  /// Keeps this server's tasks and sessions on the node's cluster: each node with a tool server
  /// answers for each of them, and when a node ends, another one takes over the calls that it ran.
  ///
  /// ```swift
  /// let node = try await runtime.join(options)
  /// await server.join(node)
  /// ```
  /// Call it once all tools whose calls may last have been added, and before the server gets
  /// requests. A node has one such server. Tools that answer at once don't use the cluster.
  ///
  /// - Parameters:
  ///   - durability: what an acknowledged task survives. `replicated` needs three nodes that may
  ///     vote; `durable` is for a node by itself, whose tasks survive its restart.
  ///   - otherSessions: serves the cluster's sessions that aren't this server's, as it would by
  ///     `Sessions.serve(_:)`. With nil the node keeps the handler that it has.
  public func join(
    _ node: Node, durability: SessionDurability = .replicated,
    otherSessions: (any SessionHandler)? = nil
  ) async {
    let tasks = ClusterTasks(of: self, node, durability)
    keepTasksAndSessions(with: tasks)
    tasks.answerPeers()
    tasks.runs.start()
    await node.sessions.serve(through: tasks)
    if let otherSessions { await node.sessions.serve(otherSessions) }
  }
}
