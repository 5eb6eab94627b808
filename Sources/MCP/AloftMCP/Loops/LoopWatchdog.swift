internal import Aloft
internal import AloftSystem
internal import Synchronization

extension ToolServer {
  /// A nonblocking tool has kept its event loop from all other work for 100 ms. The call goes on.
  /// It is reported to ``onError(_:)``, or else on standard error, once in ten seconds for a tool.
  public struct BlockedLoop: Error, CustomStringConvertible {
    /// The tool's name.
    public let tool: String

    /// What has happened, and what to do.
    public var description: String {
      "the tool '\(tool)' has held its event loop for more than 100 ms: "
        + "if it blocks or computes for long, add it with addTool instead of addNonblockingTool"
    }
  }
}

/// Finds tools that hold their event loop, also those that never give it back. A thread samples
/// what the loops run, so calls read no clock, and a process that was stopped blames no tool.
final class LoopWatchdog: Sendable {
  private struct Run: Sendable {
    let request: Request
    var sampleCount: Int = 0
  }

  private static let intervalMicroseconds: UInt32 = 50_000
  /// A run that is seen so often has lasted for two intervals.
  private static let samplesMax: Int = 3
  /// The thread ends after ten seconds, unless a tool is running. The next call starts another.
  private static let samplesPerPeriod: Int = 200

  private let runs: Shards<[Run]> = Shards([])
  /// Only so many shards have been used, and are sampled.
  private let loopCount: Atomic<Int> = Atomic(0)
  private let hasThread: Atomic<Bool> = Atomic(false)

  /// Runs a tool, or a part of one between two suspensions.
  @inline(__always)
  func watch(_ request: Request, of server: ToolServer, on loop: EventLoop, _ body: () -> Void) {
    let index: Int = loop.index
    if index >= loopCount.load(ordering: .relaxed) { loopCount.max(index + 1, ordering: .relaxed) }
    let shard: Shards<[Run]>.Shard = runs[index]
    shard.value.withLock { $0.append(Run(request: request)) }
    if !hasThread.load(ordering: .relaxed) { start(for: server) }
    body()
    shard.value.withLock { runs in
      guard let index: Int = runs.lastIndex(where: { $0.request === request }) else {
        preconditionFailure("a run is removed by the thread that has added it")
      }
      runs.remove(at: index)
    }
  }

  @inline(never)
  private func start(for server: ToolServer) {
    guard !hasThread.exchange(true, ordering: .relaxed) else { return }
    let status: Int32 = startThread(named: "aloft-watchdog") { [weak server] in
      var named: Set<String> = []
      for _ in 0..<Self.samplesPerPeriod {
        usleep(Self.intervalMicroseconds)
        guard let server else { return }
        for request in self.sample() { Self.report(request, of: server, unlessIn: &named) }
      }
      self.hasThread.store(false, ordering: .relaxed)
      // By the shard's lock, a run either is found here or finds that there is no thread.
      let isIdle: Bool = self.runs.all.allSatisfy { $0.value.withLock { $0.isEmpty } }
      if !isIdle, let server { self.start(for: server) }
    }
    if status != 0 { hasThread.store(false, ordering: .relaxed) }
  }

  /// The requests whose tools have run for too long.
  private func sample() -> [Request] {
    var overdue: [Request] = []
    for shard in runs.all.prefix(loopCount.load(ordering: .relaxed)) {
      shard.value.withLock { runs in
        for index in runs.indices {
          runs[index].sampleCount += 1
          if runs[index].sampleCount >= Self.samplesMax { overdue.append(runs[index].request) }
        }
      }
    }
    return overdue
  }

  private static func report(
    _ request: Request, of server: ToolServer, unlessIn named: inout Set<String>
  ) {
    guard let name = try? request.string("name"), named.insert(name).inserted else { return }
    let error = ToolServer.BlockedLoop(tool: name)
    guard server.hooks.hasReports else {
      ErrorOutput.writeLine("\(error)")
      return
    }
    let client = ToolClient(of: server, principal: request.caller?.principal) { _ in }
    server.hooks.report(error, of: ToolCall(client: client, request: request))
  }
}
