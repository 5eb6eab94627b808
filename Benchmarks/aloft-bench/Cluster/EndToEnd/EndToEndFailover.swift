import BenchHarness
import BenchSupport

/// The time until the sessions of a killed leader of three are served again, beside redis with
/// Sentinel. The clients are at their sessions' owners, and so few that reconnecting takes no time.
struct EndToEndFailover {
  private static let clients: Int = 1_000

  let stores: [EndToEndPlan.Store]
  let rigs: OpenRigs
  let context: RunContext

  func measure() throws -> [Figure] {
    let base = try EndToEndPlan(
      clients: Self.clients, descriptorsMax: context.machine.descriptorsMax, nodesMin: 3)
    let ours: [EndToEndPlan] = stores.map { base.with(\.store, $0) }
    let peer: EndToEndPlan = base.with(\.system, .sentinel)
    let part: String = "failover killed=leader"
    let title: String = "\(EndToEndScenario.id) \(part)"
    try rigs.prepare(ours + [peer])
    context.progress.step(title)
    let contenders: [Contender] = (ours + [peer]).map { plan in
      Contender(name: plan.name) { try rigs.use(plan, keeps: false, failOver) }
    }
    // Sentinel's timers are random, so one round says little.
    let rounds: Int = context.isChosen ? context.size(7, quick: 1) : 1
    let turns = try Turns(title, context, rounds: rounds, ours: ours.count, contenders)
    return ours.flatMap { plan -> [Figure] in
      let lines: [Line] = turns.lines(of: plan.name)
      if lines.isEmpty { return [] }
      let ratios: [Line] = ["served", "readable"].flatMap {
        turns.ratio(
          "\($0)_ratio_to_\(peer.name.figureName)", "\($0)_ms", of: plan.name, to: peer.name)
      }
      return EndToEndScenario.figures(plan.config(part), lines + ratios, context)
        + EndToEndScenario.figures(
          plan.config(part), turns.lines(of: peer.name), system: peer.name, context)
    }
  }

  private func failOver(_ rig: EndToEndRig) throws -> [Line] {
    // Redis acknowledges no write until Sentinel has given the new master a replica.
    let rest: Duration = .seconds(rig.plan.system == .sentinel ? 3 : 1)
    let all: [Line] = try rig.kill(.leader, after: .seconds(1), thenAtLeast: rest, heading: nil)
    guard let read: Line = all.first(where: { $0.name == "recovery_max_ms" }),
      let write: Line = all.first(where: { $0.name == "first_write_ms" })
    else { throw BenchError("no client of the killed node has read and written its session") }
    return [
      ("served_ms", max(read.value, write.value), "ms"), ("readable_ms", read.value, "ms"), write,
    ] + all.filter { ["lost_acked", "never_written", "mismatched"].contains($0.name) }
  }
}
