import BenchHarness
import BenchSupport

/// Keeps rigs open from one measurement to the next, since connecting takes longer than measuring.
final class OpenRigs {
  private let context: RunContext
  private var rigs: [EndToEndPlan: EndToEndRig] = [:]

  init(_ context: RunContext) { self.context = context }

  /// Closes all rigs but those of these plans, and checks that the missing ones have room.
  func prepare(_ plans: [EndToEndPlan]) throws {
    rigs = rigs.filter { plans.contains($0.key) }
    let missing: [EndToEndPlan] = Set(plans).filter { rigs[$0] == nil }
    if !missing.isEmpty { try CapacityForecast(missing).check(context) }
  }

  /// Measures with a plan's rig while the other clusters are suspended. There are no figures if its
  /// servers aren't installed.
  /// - Parameter keeps: whether the rig stays open. It never does after an error.
  @discardableResult
  func use(_ plan: EndToEndPlan, keeps: Bool = true, _ body: (EndToEndRig) throws -> [Line]) throws
    -> [Line]
  {
    let kept: EndToEndRig? = rigs.removeValue(forKey: plan)
    // A quick run's turns are shorter than the election that may follow.
    for other in rigs.values where !context.quick { other.cluster?.suspend() }
    guard let rig: EndToEndRig = try kept ?? open(plan) else { return [] }
    try rig.cluster?.resume()
    let lines: [Line] = try body(rig)
    if keeps { rigs[plan] = rig }
    return lines
  }

  private func open(_ plan: EndToEndPlan) throws -> EndToEndRig? {
    try startServers(plan).map { try EndToEndRig(plan, $0, context) }
  }

  /// Servers without clients, which the caller keeps; nil if they aren't installed.
  func startServers(_ plan: EndToEndPlan) throws -> (any SessionServers)? {
    guard plan.store.isInstalled(context) else { return nil }
    context.progress.detail("connecting to \(plan.system.rawValue)")
    switch plan.system {
    case .aloft: return try SessionNodes(plan, context)
    case .redis, .sentinel: return try RedisSessions(plan, context)
    case .floor: return try DurableFloor(plan, context)
    }
  }
}
