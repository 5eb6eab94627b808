/// The end of all entities at a node that stops or leaves.
///
/// The steps and the attempts of effects that are under way finish first, while the entities still
/// serve, so that a stuck one holds up nobody else. Only then do all workers stop.
struct EntityDrain {
  /// Of each phase.
  private static var phaseNs: UInt64 { EntityHandovers.limitMs * 1_000_000 }
  static var limitMs: UInt64 { 2 * EntityHandovers.limitMs }

  /// Called when it is over.
  var waiting: [() -> Void] = []
  private let began: UInt64
  private var unfinished: [Activation]
  private var firstPhaseEnd: UInt64
  private var end: UInt64 = .max
  /// Last saves that are being stored may go on until then.
  private var savesEnd: UInt64 = .max

  init(of busy: [Activation], now: UInt64) {
    began = now
    unfinished = busy
    firstPhaseEnd = now + Self.phaseNs
  }

  /// With `.max` it has its own limit alone.
  mutating func shorten(toMs limit: UInt64, now: UInt64) {
    let limitNs: UInt64 = min(limit, Self.limitMs) * 1_000_000
    firstPhaseEnd = min(firstPhaseEnd, now + limitNs / 4 * 3)
    end = min(end, now + limitNs)
    savesEnd = min(savesEnd, limit == .max ? end : now + limit * 1_000_000)
  }

  /// Whether the workers that are left have to be cut off. The wait for storage isn't their fault,
  /// and a stop may begin only when a save makes room. So their phase counts from the last save.
  func isOver(_ writes: EntityWrites, now: UInt64) -> Bool {
    now >= end && (now >= savesEnd || writes.isEmpty && now >= writes.progressAt + Self.phaseNs)
  }

  /// Nil while the first phase goes on; otherwise the entities whose steps have to be cut off.
  mutating func endFirstPhase(now: UInt64) -> [Activation]? {
    while unfinished.last?.isUnfinished(since: began) == false { unfinished.removeLast() }
    guard unfinished.isEmpty || now >= firstPhaseEnd else { return nil }
    end = min(end, now + Self.phaseNs)
    return unfinished.filter { $0.hasStep(since: began) && !$0.isSaving }
  }
}
