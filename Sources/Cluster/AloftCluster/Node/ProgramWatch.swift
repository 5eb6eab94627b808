import AloftAtomics
import AloftEngine
import Synchronization

/// Finds out whether a loop of the program is stuck. Used on the home loop only.
///
/// A loop is stuck while it begins no turn although it is within one, or has a job to run. A loop
/// that is merely overloaded goes on taking turns. Times are summed from look to look, so a pause
/// of the whole process counts against nobody.
struct ProgramWatch {
  private final class Probe: Sendable { let isWaiting: Atomic<Bool> = .init(false) }

  private struct Watched {
    let loop: EventLoop
    /// A host's own callback blocks an attached loop between two turns, which only a job reveals.
    let probe: Probe = .init()
    var turns: UInt64 = 0
    var stuckNs: UInt64 = 0
  }

  /// After this time the node isn't ready, and may give up its slots.
  private static var hangNs: UInt64 { 5_000_000_000 }
  private static var intervalNs: UInt64 { 250_000_000 }

  private var watched: [Watched]
  private var lookedAt: UInt64 = 0

  init(_ loops: [EventLoop]) { watched = loops.map { Watched(loop: $0) } }

  var isHung: Bool { watched.contains { $0.stuckNs >= Self.hangNs } }

  /// Called at each tick.
  mutating func look(now: UInt64) {
    guard now >= lookedAt + Self.intervalNs else { return }
    let passedNs: UInt64 = min(
      now.saturatingMinus(exchange(&lookedAt, with: now)), 2 * Self.intervalNs)
    for index in watched.indices {
      let (loop, probe): (EventLoop, Probe) = (watched[index].loop, watched[index].probe)
      let turns: UInt64 = loop.statistics.turns.load(ordering: .relaxed)
      let hasMoved: Bool = exchange(&watched[index].turns, with: turns) != turns
      let isBusy: Bool = loop.activity.isInTurn || probe.isWaiting.load(ordering: .relaxed)
      watched[index].stuckNs = isBusy && !hasMoved ? watched[index].stuckNs + passedNs : 0
      guard !isBusy, !hasMoved, loop.driver.isAttached else { continue }
      probe.isWaiting.store(true, ordering: .relaxed)
      loop.executeUnrefused { probe.isWaiting.store(false, ordering: .relaxed) }
    }
  }
}
