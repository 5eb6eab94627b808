import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// Plain C servers that sync each write in two of three files: `floor_sessions.c`, `floor_log.c`.
final class DurableFloor: SessionServers {
  private let data: ScratchDirectory
  private(set) var processes: [Child] = []
  private(set) var targets: [ClientsShape.Target] = []

  /// Nil where it isn't compiled.
  init?(_ plan: EndToEndPlan, _ context: RunContext) throws {
    let log: String = context.machine.peers + "/floor-log"
    let server: String = context.machine.peers + "/floor-sessions"
    guard [log, server].allSatisfy(FileManager.default.isExecutableFile) else {
      context.noteMissing("the durable floor", addedBy: "script/stress --all")
      return nil
    }
    data = try ScratchDirectory()
    let followers: [String] = try (1...2).map { "\(try start(log, ["\(data.path)/\($0)"]))" }
    let leader: UInt16 = try start(log, ["\(data.path)/0"] + followers)
    for number in 1...UInt16(plan.nodes) {
      targets.append(.init(port: try start(server, ["\(leader)", "\(number)"]), node: number))
    }
  }

  /// Returns its port.
  private func start(_ program: String, _ arguments: [String]) throws -> UInt16 {
    let child = try Child(path: program, arguments: arguments, cpu: nil)
    processes.append(child)
    return try child.readPort()
  }

  /// Only a server of clients: nothing has to be elected or loaded before they return.
  func victim(_ shape: EndToEndShape) -> KilledMachine {
    KilledMachine(node: 1, processes: [processes[processes.count - targets.count]])
  }
}
