import Aloft
import AloftCluster
import AloftEngine
import AloftNode
import Glibc
import InstructionMarks

/// `session-probe ticks FOLDER` has marks around 200 ticks of a node with 2,000 sessions, so that
/// Valgrind can count what its timers cost.
///
/// A timer with the period of the node's begins the same number of writes in each tick. So the work
/// between two ticks is the same on a slow machine, where both timers are late together.
final class NodeTicks: @unchecked Sendable {
  // @unchecked: used on the home loop.
  private static let tickMs: UInt32 = 10
  private static let warmingTicks: Int = 50
  private static let countedTicks: Int = 200
  private static let writesPerTick: Int = 50

  private let node: Node
  private let ids: [SessionID]
  private let state: [UInt8] = Array(repeating: 7, count: Probe.stateBytes)
  private var ticks: Int = 0

  private init(_ node: Node, _ ids: [SessionID]) { (self.node, self.ids) = (node, ids) }

  static func main(in folder: String) -> Never { ProbeNode.main(in: "\(folder)/ticks", run) }

  @Sendable private static func run(on node: Node) async throws {
    let ids: [SessionID] = try await withThrowingTaskGroup(of: SessionID.self) { group in
      for _ in 0..<2_000 {
        group.addTask {
          try await node.sessions.create(options: SessionOptions(durability: .durable)).id
        }
      }
      return try await group.reduce(into: []) { $0.append($1) }
    }
    let probe = NodeTicks(node, ids)
    node.relay.loops.send { probe.startTimer() }
    try await Task.sleep(for: .seconds(3_600))
    fatalError("the last tick hasn't come in an hour")
  }

  private func startTimer() {
    _ = node.relay.loops.home.timers.start(afterMilliseconds: 1, period: Self.tickMs) {
      self.tick()
    }
  }

  private func tick() {
    ticks += 1
    if ticks == Self.warmingTicks { instruction_marks_start_all() }
    if ticks == Self.warmingTicks + Self.countedTicks {
      instruction_marks_stop_all()
      _exit(0)
    }
    // As a job, which isn't counted among the timers.
    node.relay.loops.send { [self] in write() }
  }

  private func write() {
    let state: [UInt8] = state
    for number in ticks * Self.writesPerTick..<(ticks + 1) * Self.writesPerTick {
      node.sessions.put(state.span.bytes, to: ids[number % ids.count]) { _, failure in
        precondition(failure == nil, "\(String(describing: failure))")
      }
    }
  }
}
