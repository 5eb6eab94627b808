internal import Synchronization

/// Applies ``TaskOptions/runsMax``.
final class RunLimits: Sendable {
  private struct Queue {
    var running: Int = 0
    /// Each is finished when its turn has come.
    var waiting: ArraySlice<Feed<Void>> = []
  }

  /// By the tool's name, so that the runs of a tool that was replaced still count.
  private let queues: Mutex<[String: Queue]> = Mutex([:])

  /// The same run, which first waits for its turn.
  func limit(_ run: @escaping Tool.Run, of tool: Tool) -> Tool.Run {
    guard let most: Int = tool.task?.runsMax else { return run }
    return { [self, name = tool.name] call in
      let turn = Feed<Void>()
      change(name, most) { $0.waiting.append(turn) }
      defer {
        change(name, most) { queue in
          guard Task.isCancelled, let index = queue.waiting.firstIndex(where: { $0 === turn })
          else {
            queue.running -= 1
            return
          }
          queue.waiting.remove(at: index)
        }
      }
      await turn.next()
      try Task.checkCancellation()
      return try await run(call)
    }
  }

  private func change(_ name: String, _ most: Int, _ body: (inout Queue) -> Void) {
    let admitted: [Feed<Void>] = queues.withLock { queues in
      var queue: Queue = queues.removeValue(forKey: name) ?? Queue()
      body(&queue)
      let admitted = Array(queue.waiting.prefix(max(0, most - queue.running)))
      queue.waiting.removeFirst(admitted.count)
      queue.running += admitted.count
      if queue.running > 0 { queues[name] = queue }
      return admitted
    }
    for turn in admitted { turn.finish() }
  }
}
