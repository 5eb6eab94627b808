internal import AloftMembership

/// Finds the sessions whose writers have been quiet for so long that they repeat nothing any more.
///
/// A writer's record has no time, but the index of its last write. So the sweep notes the log's
/// index, waits, and then passes over the records. A retry that comes even later is answered as
/// `uncertain`, so no write depends on a clock to take effect only once.
struct WriterSweep {
  private static var recordsPerTick: UInt32 { 4_096 }
  private static var foundPerTick: Int { 64 }

  private let quietMs: UInt64
  /// Whether it passes over the sessions that have only one writer.
  private let needsSeveral: Bool
  /// All entries up to `index` had been written at that time.
  private var mark: (index: UInt64, atMs: UInt64)?
  private var next: UInt32 = 1

  init(quietSeconds: UInt64, needsSeveral: Bool) {
    quietMs = quietSeconds * 1_000
    self.needsSeveral = needsSeveral
  }

  var isUnderWay: Bool { next != 1 }

  private mutating func reset() {
    mark = nil
    next = 1
  }

  /// The next sessions, each with the index of its writers' last write.
  mutating func advance(at owner: SessionOwner) -> [(number: UInt32, index: UInt64)] {
    let store: SessionStore = owner.store
    guard store.writers.records.count > 0 else {
      reset()
      return []
    }
    guard let mark else {
      mark = (owner.knownIndex, owner.nowMs)
      return []
    }
    guard owner.nowMs >= mark.atMs + quietMs else { return [] }
    var found: [(number: UInt32, index: UInt64)] = []
    let last: UInt32 = min(store.records.last, next + Self.recordsPerTick)
    while next <= last, found.count < Self.foundPerTick {
      let record: SessionRecord = store.records[next]
      if record.isLinked, record.phase != .closed, record.inFlight == 0,
        record.id.slot.map(owner.isReady) == true,
        let index: UInt64 = store.lastWriteInSequence(next), index <= mark.index,
        !needsSeveral || store.writers.records[record.writers].next != 0
      {
        found.append((next, index))
      }
      next += 1
    }
    if next > store.records.last { reset() }
    return found
  }
}
