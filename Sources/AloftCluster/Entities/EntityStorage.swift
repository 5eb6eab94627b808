import AloftAtomics
import AloftSession

/// One worker's copy of an entity's record, and its right to write it.
///
/// Each write is fenced twice: by the owner's term, and by the version that the worker has seen.
/// During a planned hand-over it goes to the next owner, which doesn't start the entity until then
/// (``EntityHandovers``).
final class EntityStorage {
  /// The step that has made some changes.
  enum Author: Equatable {
    /// Its key is 0 if it has none.
    case call(key: UInt64)
    case alarm
    case stop
  }

  /// The cluster's clock differs by the delay of a message between nodes, far less than this.
  private static var skewMs: UInt64 { 250 }

  @safe @exclusivity(unchecked) private(set) var record: EntityRecord
  /// 0 while the entity has no session.
  @safe @exclusivity(unchecked) private(set) var version: UInt64
  /// Once its slot has moved as planned: until when the next owner waits.
  @safe @exclusivity(unchecked) private(set) var handoverEnd: UInt64?
  /// Its worker was discarded, so a write that still waits isn't sent.
  var isGivenUp: Bool = false
  private let id: SessionID
  private let name: EntityName
  private let durability: SessionDurability
  private let host: EntityHost
  private let term: UInt64
  private let leasePeriod: UInt64
  private let membership: UInt64

  init(of activation: Activation, _ record: EntityRecord, version: UInt64, at host: EntityHost) {
    self.record = record
    self.version = version
    self.host = host
    id = activation.id
    name = activation.name
    durability = activation.kind.options.durability
    term = host.owner.term(of: id)
    leasePeriod = host.leasePeriod
    membership = host.membership
  }

  var hasMoved: Bool { host.owner.term(of: id) != term && !host.isUnfenced }
  /// Whether the node's lease has run without a gap since the record was read.
  var hasLease: Bool { leasePeriod == host.leasePeriod || host.isUnfenced }

  /// Takes part in the node's hand-over, if the slot has moved as planned.
  func noteMove() {
    guard handoverEnd == nil, hasMoved, membership == host.membership else { return }
    handoverEnd = host.handovers.add(id)
  }

  /// The answer to a call whose key may have been used; nil if the call is to run.
  func formerAnswer(to request: EntityRequest) -> EntityAnswer? {
    let agedMs: UInt64 =
      host.clockMs(at: host.scheduler.now()).saturatingMinus(EntityRecord.receiptMs)
    if let receipt = record.receipts.last(where: { $0.key == request.key }), receipt.atMs > agedMs {
      let text: String =
        "a call with this key has run, but it has ended after a flush, or its reply wasn't kept"
      return receipt.reply.map { .success($0) } ?? .failure(EntityError(.uncertain, text))
    }
    guard request.doubtMs != 0 else { return nil }
    let doubtedFromMs: UInt64 =
      host.clockMs(at: request.arrivedAt).saturatingMinus(UInt64(request.doubtMs) + Self.skewMs)
    guard doubtedFromMs <= max(record.forgottenMs, agedMs) else { return nil }
    return .failure(EntityError(.uncertain, "the call may have run, and its key may be forgotten"))
  }

  /// - Parameter reply: nil for a flush.
  func write(
    _ changes: EntityWorker.Changes, of author: Author, reply: [UInt8]?,
    _ done: @escaping (EntityError?) -> Void
  ) {
    let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
    var next: EntityRecord = record
    if let state: [UInt8] = changes.state { next.state = state }
    switch changes.alarm {
    case .set(let afterMs): next.alarmMs = nowMs + afterMs + 1
    case .cancel: next.alarmMs = nil
    case nil: break
    }
    if author == .alarm, reply == nil, next.alarmMs != nil {
      // The run may still be lost, and the alarm that it has set won't be overdue then.
      if changes.alarm != nil, next.alarmRuns == nil {
        next.alarmRuns = AlarmRuns(count: 1, beganMs: nowMs)
      }
    } else if author == .alarm || changes.alarm != nil {
      next.alarmRuns = nil
    }
    next.dropOldReceipts(nowMs: nowMs)
    var isOfCall: Bool = false
    if case .call(let key) = author {
      if key != 0 { next.addReceipt(key: key, reply: reply, nowMs: nowMs) }
      isOfCall = true
    }
    if next.isEmpty, version == 0 { return done(nil) }
    store(next, isOfCall: isOfCall, done)
  }

  /// Stores that a run of the alarm is about to begin.
  func write(_ runs: AlarmRuns, _ done: @escaping (EntityError?) -> Void) {
    var next: EntityRecord = record
    next.alarmRuns = runs
    store(next, done)
  }

  private func store(
    _ next: EntityRecord, isOfCall: Bool = false, _ done: @escaping (EntityError?) -> Void
  ) {
    let write = EntityWrites.Write(bytes: next.byteCount, isOfCall: isOfCall) { [self] in
      isGivenUp ? nil : (request(for: next), handoverEnd ?? .max)
    } done: { [self] outcome in
      if outcome.isDone {
        record = next
        version = next.isEmpty ? 0 : outcome.version
      } else if outcome.reason == .fenced, host.activation(id)?.mayHandOver(self) == true {
        return store(next, done)
      }
      if let dueMs: UInt64 = next.dueMs { host.alarms.note(dueMs, of: id) }
      done(EntityError(outcome))
    }
    host.writes.submit(write)
  }

  private func request(for next: EntityRecord) -> SessionRequest {
    var request = SessionRequest(id: id, principal: .ofEntity(id), operation: operation(for: next))
    if !host.isUnfenced {
      request.expected = version == 0 ? nil : version
      request.ownerTerm = handoverEnd == nil ? term : 0
    }
    return request
  }

  private func operation(for next: EntityRecord) -> SessionOperation {
    if next.isEmpty { return .close }
    if version != 0 { return .put(next.bytes) }
    let options = SessionOptions(durability: durability, stateMax: EntityRecord.bytesMax)
    return .create(options, name: name.bytes, state: next.bytes)
  }
}
