internal import AloftAtomics
internal import Synchronization

extension ToolServer {
  /// A kept call that can be run in this process.
  package struct KeptCall: Sendable {
    /// As the tool declares them here.
    package let options: TaskOptions
    /// Runs the tool, and returns how the call has ended.
    package let run: @Sendable () async -> TaskView.Outcome
  }

  /// Keeps tasks and sessions elsewhere than in the memory of this process.
  package func keepTasksAndSessions(with keeper: any TaskKeeper & CallKeeper) {
    self.keeper.change { $0 = keeper }
    endpointVersion.add(1, ordering: .releasing)
    audience.relay { keeper.tellPeers($0) }
  }

  /// Waits until the calls of tasks that end with this process have ended, so that a shutdown loses
  /// none. On a cluster these are the calls of tools that aren't ``TaskOptions/isResumable``.
  ///
  /// - Returns: whether all have ended in time.
  @discardableResult
  public func finishTasks(within limit: Duration) async -> Bool {
    let end = ContinuousClock.now + limit.clampedToClock
    while tasks.runningCount + (keeper.read { $0 }?.lastRunsCount ?? 0) > 0 {
      guard ContinuousClock.now < end, !Task.isCancelled else { return false }
      try? await Task.sleep(for: .milliseconds(10))
    }
    return true
  }

  /// What the tool of a call says of calls that last; nil if they may not, or the arguments don't
  /// fit.
  package func taskOptions(for call: Request) -> TaskOptions? {
    guard let name = call.params?["name"]?.string,
      let tool = lists.read({ $0.tools[name] }), let options = tool.task,
      (try? tool.prepare(call)) != nil
    else { return nil }
    return options
  }

  /// Prepares a call that was kept, maybe by another process.
  /// - Parameter capabilities: those of the client's handshake, if there was one.
  package func prepare(
    _ request: Request, of principal: String?, _ capabilities: JSONText?, as call: any LastingCall
  ) throws(ProtocolError) -> KeptCall {
    let name = try request.string("name")
    guard let tool = lists.read({ $0.tools[name] }), let task = tool.task else {
      throw .invalidParams("there is no tool '\(name)' any more whose calls may last")
    }
    let run: Tool.Run
    do { run = tasks.limits.limit(try tool.prepare(request), of: tool) } catch {
      throw .invalidParams("the arguments of '\(name)' don't fit any more: \(error)")
    }
    // Nobody hears it: what the call says goes through `call`.
    let client = ToolClient(of: self, principal: principal) { _ in }
    client.state.withLock { $0.capabilities = capabilities }
    let handle = ToolCall(client: client, request: request, task: call)
    return KeptCall(options: task) {
      switch await Tool.outcome(of: run, handle) {
      case .success(let result): .completed(result)
      case .failure(let error): .failed(error.json)
      }
    }
  }
}
