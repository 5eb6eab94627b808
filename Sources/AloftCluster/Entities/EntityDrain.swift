/// The end of all entities at a node that stops or leaves.
///
/// The steps that are under way finish first, while the other entities still serve, so that a
/// stuck one holds up nobody else. Only then do all workers stop.
struct EntityDrain {
  /// Of each phase.
  private static var phaseNs: UInt64 { EntityHandovers.limitMs * 1_000_000 }
  static var limitMs: UInt64 { 2 * EntityHandovers.limitMs }

  /// Called when it is over.
  var waiting: [() -> Void] = []
  private let began: UInt64
  private var unfinished: [Activation]
  private var firstPhaseEnd: UInt64
  private(set) var end: UInt64 = .max

  init(of busy: [Activation], now: UInt64) {
    began = now
    unfinished = busy
    firstPhaseEnd = now + Self.phaseNs
  }

  mutating func shorten(toMs limit: UInt64, now: UInt64) {
    let limitNs: UInt64 = min(limit, Self.limitMs) * 1_000_000
    firstPhaseEnd = min(firstPhaseEnd, now + limitNs / 4 * 3)
    end = min(end, now + limitNs)
  }

  /// Nil while the first phase goes on; otherwise the entities whose steps have to be cut off.
  mutating func endFirstPhase(now: UInt64) -> [Activation]? {
    while unfinished.last?.hasStep(since: began) == false { unfinished.removeLast() }
    guard unfinished.isEmpty || now >= firstPhaseEnd else { return nil }
    end = min(end, now + Self.phaseNs)
    return unfinished.filter { $0.hasStep(since: began) }
  }
}
