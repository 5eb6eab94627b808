import BenchHarness
import BenchSupport
import Foundation

/// What memcached holds in memory for an open connection, under the same load generator.
enum Memcached {
  private static let path = "/usr/bin/memcached"

  /// Bytes; nil where it isn't installed or doesn't serve.
  static func bytesPerConnection(_ context: RunContext) -> Double? {
    guard FileManager.default.isExecutableFile(atPath: path) else {
      context.noteMissing("memcached")
      return nil
    }
    do {
      return try measure(context)
    } catch {
      context.progress.note("without memcached: \(error)")
      return nil
    }
  }

  private static func measure(_ context: RunContext) throws -> Double {
    let connections = min(
      context.size(10_000, quick: 2_000), context.machine.descriptorsMax - SpreadPlan.reserve)
    let port = try LoopbackPort.free()
    let user = getuid() == 0 ? ["-u", "root"] : []
    let server = try Child(
      path: path,
      arguments: ["-l", "127.0.0.1", "-p", "\(port)", "-U", "0", "-t", "1"]
        // With a full backlog, a connection waits for a second.
        + ["-c", "\(connections + 64)", "-b", "\(connections)"] + user,
      cpu: context.machine.serverCore)
    defer { server.stop(grace: .zero) }
    func load(_ count: Int) throws -> LoadProcess {
      let sources = SourceAddresses.plan(sockets: count, processes: 1, index: 0)
      return try LoadProcess(
        LoadShape(
          port: port, sourceFirst: sources.first, sourceCount: sources.count,
          connections: UInt32(count)),
        machine: context.machine)
    }
    // Until it listens; and what the first connections bring along is not of each.
    let first = try load(16)
    defer { first.stop() }
    for _ in 1...100 where try first.run(.connect(timeout: 1_000_000_000)).alive < 16 {
      usleep(50_000)
    }
    let before = try ProcFS.memory(of: server.pid)
    let fleet = try load(connections)
    defer { fleet.stop() }
    let alive = try fleet.run(.connect(timeout: Duration.seconds(20).nanoseconds)).alive
    guard alive == UInt64(connections) else {
      throw BenchError("\(alive) of \(connections) connections opened")
    }
    // It accepts at its own pace.
    var (resident, steady) = (0, 0)
    while steady < 3 {
      usleep(100_000)
      let now = try ProcFS.memory(of: server.pid).resident
      steady = now == resident ? steady + 1 : 0
      resident = now
    }
    return Double(resident - before.resident) / Double(connections)
  }
}
