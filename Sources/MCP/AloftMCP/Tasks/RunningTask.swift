internal import Synchronization

extension ToolServer {
  /// A task that hasn't ended.
  public struct RunningTask: Sendable, Hashable {
    /// Its `taskId`, as in ``ToolCall/taskID``.
    public let id: String
    /// The name of its tool.
    public let tool: String
    /// Whose it is; nil without ``Authorization``.
    public let principal: String?
    /// When it was accepted, in ISO 8601.
    public let createdAt: String
    /// How often its call was begun.
    public let runs: Int

    package init(id: String, tool: String, principal: String?, createdAt: String, runs: Int) {
      self.id = id
      self.tool = tool
      self.principal = principal
      self.createdAt = createdAt
      self.runs = runs
    }

    package init(_ json: JSONText) {
      self.init(
        id: json["id"]?.string ?? "", tool: json["tool"]?.string ?? "",
        principal: json["principal"]?.string, createdAt: json["createdAt"]?.string ?? "",
        runs: json["runs"]?.integer ?? 0)
    }

    package var json: JSON {
      .members(
        ("id", id.json), ("tool", tool.json), ("principal", principal?.json),
        ("createdAt", createdAt.json), ("runs", .integer(runs)))
    }
  }

  /// The tasks of all principals that haven't ended, the oldest first. On a cluster it asks all
  /// nodes, and leaves out what only those know that don't reply within 3 s.
  public func runningTasks() async -> [RunningTask] {
    let kept: [RunningTask] = await keeper.read { $0 }?.runningTasks() ?? []
    return (tasks.running + kept).sorted { ($0.createdAt, $0.id) < ($1.createdAt, $1.id) }
  }
}
