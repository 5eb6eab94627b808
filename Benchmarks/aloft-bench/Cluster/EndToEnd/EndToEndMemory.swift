import BenchHarness
import BenchSupport
import Foundation

/// What the servers of `11-endtoend` take of memory: without clients, for each, and under writes.
struct EndToEndMemory {
  static let sessions: Int = 18_000
  /// With 200 bytes each, they are more log than a node may keep, several times.
  static let writes: Int = 330_000
  /// As many as the other parts have under way.
  private static let writers: Int = EndToEndPlan.inFlight / 10

  let context: RunContext

  /// The straight line through the memory with half of the clients, and with all. Resident memory
  /// counts shared code in each process, and anonymous memory doesn't.
  /// - Parameter half: a plan with half of the clients that the servers have room for.
  func measureLine(_ servers: any SessionServers, half: EndToEndPlan) throws -> [Line] {
    var rigs: [EndToEndRig] = []
    var memory: [ProcFS.Memory] = []
    for _ in 0..<2 {
      rigs.append(try EndToEndRig(half, servers, context))
      memory.append(try ProcFS.memory(of: servers.processes.map(\.pid)))
    }
    func line(_ name: String, _ bytes: [Int]) -> [Line] {
      let growth = Double(bytes[1] - bytes[0])
      return [
        (
          "fixed_\(name)_per_node", (Double(bytes[0]) - growth) / Double(servers.targets.count), "B"
        ),
        ("\(name)_per_further_client", growth / Double(half.clients), "B"),
      ]
    }
    return withExtendedLifetime(rigs) {
      line("anonymous_bytes", memory.map(\.anonymous)) + line("bytes", memory.map(\.resident))
    }
  }

  /// How far any node rises above what it had when its sessions were created.
  func measureGrowth(_ cluster: SessionNodes) throws -> [Line] {
    var refused: Int = try cluster.write("creates", count: Self.sessions, writers: 1_000)
    let before: [Int] = try cluster.processes.map { try ProcFS.roughlyResident(of: $0.pid) }
    refused += try cluster.write("updates", count: Self.writes, writers: Self.writers)
    let peaks: [Int] = try cluster.processes.map { try Self.peakBytes(of: $0.pid) }
    return [
      ("node_bytes_before", Double(before.max() ?? 0), "B"),
      ("node_growth_bytes", Double(zip(peaks, before).map(-).max() ?? 0), "B"),
      ("refused", Double(refused), "1"),
    ]
  }

  private static func peakBytes(of process: pid_t) throws -> Int {
    let status: String = try ProcFS.read("/proc/\(process)/status")
    let words = status.split(whereSeparator: \.isWhitespace).drop { $0 != "VmHWM:" }
    guard let kilobytes: Int = words.dropFirst().first.flatMap({ Int($0) }) else {
      throw BenchError("the status of process \(process) has no VmHWM")
    }
    return kilobytes << 10
  }
}
