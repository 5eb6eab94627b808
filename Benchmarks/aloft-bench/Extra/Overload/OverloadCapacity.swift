import BenchHarness
import BenchSupport
import Foundation

/// A system's rate in a closed loop, to which the loads and their results refer.
///
/// A shared processor's speed drifts, so its overload is compared with the mean of the closed loops
/// just before and after it. The better of the two would mostly measure the noise.
final class OverloadCapacity {
  /// An open loop.
  struct Step {
    /// A multiple of the first capacity.
    let load: Double
    let milliseconds: Int
    /// 0 for the usual twelve.
    var clients: Int = 0
  }

  static let closedLoopMs: Int = 2_000
  /// Without a rest, a load would be a part of the overload before it.
  private static let restSeconds: Double = 1.5

  let first: Double
  private var latest: Double
  private let isQuick: Bool

  init(_ first: Double, isQuick: Bool) {
    (self.first, latest, self.isQuick) = (first, first, isQuick)
  }

  /// Returns the figures of each step.
  func offer(_ steps: [Step], to rig: OverloadRig) throws -> [[Line]] {
    var isCurrent: Bool = false
    return try steps.map { step in
      let isInTurn: Bool = step.load > 1 && rig.bottleneck == .processor && !isQuick
      if isInTurn, !isCurrent { try measure(rig) }
      if !isQuick { Thread.sleep(forTimeInterval: Self.restSeconds) }
      let before: Double = latest
      var lines: [Line] = try rig.offer(
        perSecond: Int(step.load * first), milliseconds: step.milliseconds, clients: step.clients)
      if isInTurn { try measure(rig) }
      isCurrent = isInTurn
      let present: Double = isInTurn ? (before + latest) / 2 : first
      if isInTurn { lines.append(("capacity_pct", 100 * present / first, "%")) }
      lines.append(("offered_pct", 100 * lines[figure: "offered_per_s"] / first, "%"))
      lines.append(("goodput_pct", 100 * lines[figure: "goodput_per_s"] / present, "%"))
      return lines
    }
  }

  /// A loop that refusals or a lost lease have slowed would flatter the shares.
  private func measure(_ rig: OverloadRig) throws {
    Thread.sleep(forTimeInterval: Self.restSeconds)
    let lines: [Line] = try rig.offer(perSecond: 0, milliseconds: Self.closedLoopMs)
    guard lines[figure: "unaccounted"] == 0 else { throw BenchError("writes got no answer") }
    if lines[figure: "busy"] > 0 || lines[figure: "leases_lost"] > 0 { return }
    latest = lines[figure: "goodput_per_s"]
  }
}
