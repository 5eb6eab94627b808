import BenchHarness
import BenchSupport
import Foundation

/// Plain C servers that keep their clients' sessions in redis: `redis_sessions.c`.
final class RedisSessions: SessionServers {
  private let store: ServerGroup
  private let relays: SlowRelays?
  private let sentinels: Sentinels?
  private var fronts: [Child] = []
  private(set) var targets: [ClientsShape.Target] = []

  var processes: [Child] { fronts + store.servers + (sentinels?.processes ?? []) }

  /// Nil where it isn't installed.
  init?(_ plan: EndToEndPlan, _ context: RunContext) throws {
    let program = context.machine.peers + "/redis-sessions"
    relays = plan.isDistant ? try SlowRelays(context.machine) : nil
    guard FileManager.default.isExecutableFile(atPath: program),
      let store = ServerGroup.start([.redis], context, relays: relays).first
    else {
      context.noteMissing("redis-sessions")
      return nil
    }
    self.store = store
    sentinels = plan.system == .sentinel ? try Sentinels(master: store.port) : nil
    let distant: UInt16 = try relays?.port(before: "\(store.port)") ?? store.port
    for number in 1...plan.nodes {
      // The first one shares its machine with the master.
      let master: UInt16 = number == 1 ? store.port : distant
      let words: [String] = ["\(master)", "\(number)"] + (sentinels == nil ? [] : ["sentinel"])
      let front = try Child(path: program, arguments: words, cpu: nil)
      fronts.append(front)
      targets.append(.init(port: try front.readPort(), node: UInt16(number)))
    }
  }

  /// What one machine would run: a server, the master or a replica, and any Sentinel.
  func victim(_ shape: EndToEndShape) -> KilledMachine {
    let own: [Child] = [fronts[0], store.servers[shape == .leader ? 0 : 2]]
    return KilledMachine(node: 1, processes: own + (sentinels?.processes.prefix(1) ?? []))
  }
}
