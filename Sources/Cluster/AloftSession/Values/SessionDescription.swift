internal import AloftMembership

/// The times that are stored with a session, by the cluster's clock; 0 where none is.
struct SessionTimes: Equatable {
  var createdAtMs: UInt64 = 0
  /// Its owner may know of a later use.
  var usedAtMs: UInt64 = 0

  var latestMs: UInt64 { max(createdAtMs, usedAtMs) }
}

/// A session with its times and options, as its owner reports it.
package struct SessionDescription: Sendable {
  /// By the cluster's clock; 0 for a session from before the fifth form.
  package let createdAtMs: UInt64
  package let usedAtMs: UInt64
  /// Those that would create it again: the lifetime is what is left.
  package let options: SessionOptions
  package let state: [UInt8]
  package let version: UInt64

  /// Reads the bytes of the answer to `describe`; nil if they are malformed.
  package init?(_ view: SessionView) {
    var reader = unsafe ByteReader(view.bytes)
    guard let created: UInt64 = try? reader.long(), let used: UInt64 = try? reader.long(),
      let body = try? unsafe CreateBody(reader.rest())
    else { return nil }
    (createdAtMs, usedAtMs, options, version) = (created, used, body.options, view.version)
    state = unsafe Array(body.state)
  }
}

extension SessionOwner {
  /// The bytes of a session's ``SessionDescription``.
  package func description(of ref: SessionRef) -> [UInt8] {
    let record: SessionRecord = store.records[ref.number]
    let times: SessionTimes = store.times[ref.number]
    var options = SessionOptions(
      phase: record.phase, durability: record.durability, idleTimeoutMs: record.idleMs,
      lifetimeMs: remainingLifetimeMs(ref), stateMax: record.stateMax,
      outboxEventsMax: record.outboxEventsMax, outboxBytesMax: record.outboxBytesMax,
      keysMax: record.keysMax)
    (options.isLifetimeSoft, options.isStrict) = (!record.isFirm, record.hasStrictKeys)
    let usedAtMs: UInt64 = max(times.latestMs, knownUse(ref.number) ?? 0)
    var writer = ByteWriter()
    writer.put(times.createdAtMs)
    writer.put(usedAtMs != 0 ? usedAtMs : lastUse(ref.number))
    CreateBody.write(options, nameLength: 0, to: &writer)
    unsafe writer.put(raw: store.stateBytes(ref.number))
    return writer.take()
  }

  /// The last use that this node has seen, by the cluster's clock. Unlike the time from which the
  /// idle time counts, a change of owner doesn't move it.
  func knownUse(_ number: UInt32) -> UInt64? {
    let record: SessionRecord = store.records[number]
    let hasTimedLoan: Bool = lender.nextCheckMs(of: record.id, nowMs: nowMs) != nil
    if hasTimedLoan || store.isKeptAlive(number) { return clusterNowMs }
    if let usedAtMs: UInt64 = idle.marks[record.id]?.usedAtMs { return wallOffsetMs &+ usedAtMs }
    // While an operation of the owner's own is in flight, the record has the time of that.
    if record.isDormant || record.flags & SessionRecord.ending != 0 { return nil }
    let readAtMs: UInt64? = record.isCached ? store.readCache?.core.usedAtMs(record.id) : nil
    let activeAt: UInt64 = max(record.activeAt, readAtMs ?? 0)
    return activeAt == 0 ? nil : wallOffsetMs &+ activeAt
  }
}
