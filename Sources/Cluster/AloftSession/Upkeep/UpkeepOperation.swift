internal import AloftMembership

/// The body of `upkeep`. The owner has decided on all of it, so every node drops the same. One
/// that asks for nothing says that its owner is short of memory.
struct UpkeepOperation: Equatable {
  /// A topic's events up to this one are dropped; 0 for none.
  var lastEvent: UInt64 = 0
  /// Callers' keys from before this time are dropped; 0 for none.
  var keySeconds: UInt32 = 0
  /// The session was last used at this time; 0 if that isn't news.
  var usedAtMs: UInt64 = 0
  /// From the sixth form on: its writers are dropped, unless one has written after this entry.
  var writersIndex: UInt64 = 0

  func write(to writer: inout ByteWriter) {
    writer.put(lastEvent)
    writer.put(keySeconds)
    writer.put(usedAtMs)
    if writersIndex != 0 { writer.put(writersIndex) }
  }
}

extension SessionStore {
  @inline(never)
  func performUpkeep(_ view: OperationView, _ number: UInt32) -> Evaluation {
    var reader = unsafe ByteReader(view.body)
    guard
      let wanted = try? UpkeepOperation(
        lastEvent: reader.long(), keySeconds: reader.word(), usedAtMs: reader.long(),
        writersIndex: reader.remaining == 0 ? 0 : reader.long())
    else { return unchanged(number, .malformed) }
    capture(number)
    if wanted == UpkeepOperation() { histories.isShort = true }
    if wanted.lastEvent != 0, histories.isTopic(number) {
      // Logs of format 5 may announce a shortage only by dropping events before their age.
      if histories[number]?.hasAged(by: view.seconds) == false { histories.isShort = true }
      trim(number, through: wanted.lastEvent)
      dropEventKeys(number, seconds: view.seconds)
      // A repetition of one of those operations finds that its events were dropped.
      if records[number].eventCount == 0 { freeKeys(number) }
      recount(number)
      histories.trims &+= 1
    }
    if wanted.writersIndex != 0 { forgetWriters(of: number, through: wanted.writersIndex) }
    callerKeys.drop(before: wanted.keySeconds, from: number)
    if wanted.usedAtMs > times[number].usedAtMs { times[number].usedAtMs = wanted.usedAtMs }
    return unchanged(number, .done)
  }
}
