import AloftAtomics
import AloftMembership
import AloftSession

/// An activation's copy of its entity's record, and its right to write it.
///
/// One write is in flight at a time, and the changes that are made meanwhile share the next one.
/// Each write is fenced twice: by the owner's term, and by the version that this copy has. During a
/// planned hand-over it goes to the next owner, which doesn't start the entity until then
/// (``EntityHandovers``).
final class EntityStorage {
  /// Who has made a change.
  enum Author {
    /// It has a caller, who can be told that there is no room.
    case call
    /// Another step, or a removal.
    case step
    /// No handler sees what it changes.
    case delivery
  }

  /// The changes that share a write. Most writes have one, which needs no array.
  private final class Commit {
    struct Waiter {
      let done: (EntityError?) -> Void
    }

    let first: Waiter
    @safe @exclusivity(unchecked) var others: [Waiter] = []
    @safe @exclusivity(unchecked) var hasCall: Bool = false
    /// The number of them that a handler would see.
    @safe @exclusivity(unchecked) var visibleCount: Int = 0
    @safe @exclusivity(unchecked) var record: EntityRecord = .init()
    /// Set if only the changes are written.
    @safe @exclusivity(unchecked) var appended: [UInt8]?
    /// That of the journal afterwards.
    @safe @exclusivity(unchecked) var length: Int?

    init(_ first: Waiter) { self.first = first }

    func finish(_ error: EntityError?) {
      first.done(error)
      for other in others { other.done(error) }
    }
  }

  /// The cluster's clock differs by the delay of a message between nodes, far less than this.
  private static var skewMs: UInt64 { 250 }
  /// Fewer bytes of receipts are cheaper to write again than to keep in a journal.
  private static var plainReceiptBytesMax: Int { 2 << 10 }
  private static var amendmentMs: UInt64 { 50 }

  /// As it is stored.
  @safe @exclusivity(unchecked) private(set) var record: EntityRecord
  /// 0 while the entity has no session.
  @safe @exclusivity(unchecked) private(set) var version: UInt64
  /// Once its slot has moved as planned: until when the next owner waits.
  @safe @exclusivity(unchecked) private(set) var handoverEnd: UInt64?
  @safe @exclusivity(unchecked) private(set) var isWriting: Bool = false
  /// What is stored may differ from this copy, so no further write is sent.
  @safe @exclusivity(unchecked) private(set) var isGivenUp: Bool = false
  let term: UInt64
  /// With the changes that aren't stored yet.
  @safe @exclusivity(unchecked) private(set) var draft: EntityRecord
  /// The changes that wait for the next write.
  @safe @exclusivity(unchecked) private var waiting: Commit?
  /// The changes under way that a handler would see.
  @safe @exclusivity(unchecked) private(set) var unsettledCount: Int = 0
  /// The length of the stored journal; nil if the record has its plain form.
  @safe @exclusivity(unchecked) private var journalLength: Int?
  /// The draft has a change for which no write has been asked.
  @safe @exclusivity(unchecked) private(set) var isAmended: Bool = false
  /// It has stored something, so no write that an earlier copy has given up can follow.
  @safe @exclusivity(unchecked) private(set) var hasWritten: Bool = false
  private var awaitsStep: Bool = false
  /// The time of the first ``AlarmRuns`` that it has stored. This node knows their fate.
  private var countingSinceMs: UInt64?
  private let id: SessionID
  private let name: EntityName
  private let host: EntityHost
  private let leasePeriod: UInt64
  private let membership: UInt64
  /// Of a session that it creates.
  var durability: SessionDurability

  /// Nil for a record of a later release.
  init?(of activation: Activation, _ ref: SessionRef?, at host: EntityHost) {
    let store: SessionStore = host.owner.store
    var stored: EntityRecord? = EntityRecord()
    var length: Int?
    if let ref {
      unsafe store.withState(ref) { bytes in
        stored = try? unsafe EntityRecord(bytes)
        if unsafe bytes.first == EntityRecord.isJournal { length = bytes.count }
      }
    }
    guard let stored else { return nil }
    (record, draft, journalLength) = (stored, stored, length)
    version = ref.map { store.version($0) } ?? 0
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

  var outboxRoom: OutboxRoom { OutboxRoom(of: name, record, storesCauses: host.storesCauses) }

  /// Whether this message of the draft is in the record.
  func isStored(_ message: EntityOutbox.Message) -> Bool {
    message.number >= record.outbox.life && message.number < record.outbox.nextNumber
  }

  /// A change that may be lost. It waits a moment to share the write of a step, which would
  /// otherwise have to wait for it.
  func amend(_ body: (inout EntityRecord) -> Void) {
    if isGivenUp { return }
    body(&draft)
    if exchange(&isAmended, with: true) || exchange(&awaitsStep, with: true) { return }
    host.scheduler.after(milliseconds: Self.amendmentMs) { [self] in
      awaitsStep = false
      if isAmended, !isGivenUp {
        change(by: .delivery) { _, _ in
        } done: { _ in
        }
      }
    }
  }

  /// Takes part in the node's hand-over, if the slot has moved as planned.
  func noteMove() {
    guard handoverEnd == nil, hasMoved, membership == host.membership else { return }
    handoverEnd = host.handovers.add(id)
  }

  /// The next owner is kept waiting as long as a write is on its way, which would make its first
  /// save fail.
  func giveUp() {
    isGivenUp = true
    if !isWriting, handoverEnd != nil { host.handovers.remove(id) }
  }

  /// It is about to store that a run begins.
  func noteCount(nowMs: UInt64) { countingSinceMs = countingSinceMs ?? nowMs }

  /// The entity goes to another owner, who must not take this node's runs for crashes, nor
  /// repeat what it has published.
  /// - Returns: the effects that have got new numbers, by their former ones.
  @discardableResult
  func forgetOwnRuns() -> [UInt64: EntityOutbox.Message] {
    let sinceMs: UInt64 = countingSinceMs.take() ?? .max
    guard sinceMs != .max || isAmended, !isGivenUp, hasLease, !host.scheduler.hasStopped else {
      return [:]
    }
    func isOwn(_ runs: AlarmRuns?) -> Bool { runs.map { $0.beganMs >= sinceMs } ?? false }
    let effects: [EntityOutbox.Message] = draft.outbox.messages.filter {
      isOwn($0.sent.progress?.runs)
    }
    guard
      isAmended || isOwn(draft.alarmRuns) || !effects.isEmpty
        || draft.cursors.contains(where: { isOwn($0.runs) })
    else { return [:] }
    var renewed: [UInt64: EntityOutbox.Message] = [:]
    host.lastWriteCount += 1
    change(by: .delivery) { record, nowMs in
      for effect in effects { renewed[effect.number] = record.outbox.renew(effect, nowMs: nowMs) }
      if isOwn(record.alarmRuns) { record.alarmRuns = nil }
      for index in record.cursors.indices where isOwn(record.cursors[index].runs) {
        record.cursors[index].runs = nil
      }
    } done: { [host] _ in
      host.lastWriteCount -= 1
    }
    return renewed
  }

  /// Whether an earlier attempt of the call with this key has made a resumable flush.
  func hasFlushed(callWith key: UInt64) -> Bool {
    let mark: UInt64 = EntityRecord.flushKey(of: key)
    let receipt: EntityReceipts.Receipt? = record.receipts.all.last { $0.key == mark }
    // The session has only the keys for which the record had no room.
    guard receipt != nil || record.receipts.all.count >= EntityReceipts.countMax else {
      return false
    }
    let agedMs: UInt64 =
      host.clockMs(at: host.scheduler.now()).saturatingMinus(EntityReceipts.keptMs)
    return receipt?.atMs ?? 0 > agedMs || host.owner.store.hasKey(mark, of: id, sinceMs: agedMs)
  }

  /// The answer to a call whose key may have been used; nil if the call is to run.
  func formerAnswer(to request: EntityRequest) -> EntityAnswer? {
    let agedMs: UInt64 =
      host.clockMs(at: host.scheduler.now()).saturatingMinus(EntityReceipts.keptMs)
    let mark: UInt64 = EntityRecord.flushKey(of: request.key)
    var receipt: EntityReceipts.Receipt? = record.receipts.all.last {
      EntityRecord.flushKey(of: $0.key) == mark
    }
    if let receipt, receipt.atMs > agedMs, receipt.fingerprint != 0,
      receipt.fingerprint != request.fingerprint
    {
      return .failure(.keyTaken)
    }
    // After a resumable flush the call runs again.
    if receipt?.key == mark { receipt = nil }
    if let reply: [UInt8] = receipt?.reply, receipt?.atMs ?? 0 > agedMs { return .success(reply) }
    if receipt?.atMs ?? 0 > agedMs || host.owner.store.hasKey(request.key, of: id, sinceMs: agedMs)
    {
      let text: String =
        "a call with this key has run, but it has ended after a flush, or its reply wasn't kept"
      return .failure(EntityError(.uncertain, text))
    }
    guard request.doubtMs != 0 else { return nil }
    let doubtedFromMs: UInt64 =
      host.clockMs(at: request.arrivedAt).saturatingMinus(UInt64(request.doubtMs) + Self.skewMs)
    guard doubtedFromMs <= max(record.receipts.forgottenMs, agedMs) else { return nil }
    return .failure(EntityError(.uncertain, "the call may have run, and its key may be forgotten"))
  }

  /// Calls `body` at once, with the time. `done` follows when the result is stored, maybe at once.
  func change(
    by author: Author, _ body: (inout EntityRecord, _ nowMs: UInt64) -> Void,
    done: @escaping (EntityError?) -> Void
  ) {
    let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
    body(&draft, nowMs)
    isAmended = false
    draft.receipts.trim(nowMs: nowMs)
    waiting?.others.append(Commit.Waiter(done: done))
    let commit: Commit = waiting ?? Commit(Commit.Waiter(done: done))
    if author == .call { commit.hasCall = true }
    if author != .delivery {
      commit.visibleCount += 1
      unsettledCount += 1
    }
    waiting = isWriting ? commit : nil
    if !isWriting { begin(commit) }
  }

  private func begin(_ commit: Commit) {
    isWriting = true
    commit.record = draft
    if !draft.receipts.droppedKeys.isEmpty { draft.receipts.droppedKeys = [] }
    if version == 0, draft.isEmpty { return finish(commit, nil) }
    write(commit, mayAppend: journalLength != nil)
  }

  /// The changes, if appending them is far cheaper than a rewrite, and at most triples the memory.
  private func appendix(for next: EntityRecord, of byteCount: Int) -> [UInt8]? {
    guard let journalLength, !next.isEmpty, byteCount > Self.plainReceiptBytesMax else {
      return nil
    }
    let bytes: [UInt8] = next.journalBytes(since: record)
    let lengthMax: Int = min(3 * byteCount, Int(EntityRecord.bytesMax))
    return 2 * bytes.count < byteCount && journalLength + bytes.count <= lengthMax ? bytes : nil
  }

  private func write(_ commit: Commit, mayAppend: Bool) {
    let byteCount: Int = commit.record.byteCount
    commit.appended = mayAppend ? appendix(for: commit.record, of: byteCount) : nil
    let write = EntityWrites.Write(
      bytes: commit.appended?.count ?? byteCount, isOfCall: commit.hasCall
    ) { [self] in
      isGivenUp ? nil : (request(operation(for: commit)), handoverEnd ?? .max)
    } done: { [self] in
      written(commit, $0)
    }
    host.writes.submit(write)
  }

  private func written(_ commit: Commit, _ outcome: SessionOutcome) {
    // A rewrite may need no further memory.
    if outcome.code == .storeFull || outcome.code == .principalFull, commit.appended != nil {
      return write(commit, mayAppend: false)
    }
    if !outcome.isDone, outcome.reason == .fenced, host.activation(id)?.mayHandOver(self) == true {
      return write(commit, mayAppend: commit.appended != nil)
    }
    let hasPost: Bool = commit.record.needsJournal
    let nowMs: UInt64 = hasPost ? host.clockMs(at: host.scheduler.now()) : 0
    host.alarms.note(commit.record, of: id, nowMs: nowMs)
    guard outcome.isDone else { return finish(commit, EntityError(outcome)) }
    let added: [EntityOutbox.Message]? =
      hasPost ? commit.record.outbox.added(since: record.outbox) : nil
    swap(&record, &commit.record)
    hasWritten = true
    (version, journalLength) = (record.isEmpty ? 0 : outcome.version, commit.length)
    if !record.receipts.droppedKeys.isEmpty { record.receipts.droppedKeys = [] }
    if let added, !added.isEmpty { host.delivery.announce(added, of: name, id, nowMs: nowMs) }
    finish(commit, nil)
  }

  private func finish(_ commit: Commit, _ error: EntityError?) {
    // After a failure the later changes fail, too, because they rest on these.
    let later: Commit? = error == nil ? nil : waiting.take()
    if let error {
      (draft, isAmended) = (record, false)
      draft.outbox.closeBatches()
      if error.code != .limit, error.code != .weaker { isGivenUp = true }
    }
    unsettledCount -= commit.visibleCount + (later?.visibleCount ?? 0)
    // The next step's change must not wait for this call's end, or steps that end at once would
    // follow each other from here, and grow the stack.
    let goesOn: Bool = waiting != nil
    isWriting = goesOn
    commit.finish(error)
    later?.finish(error)
    if goesOn, let next: Commit = waiting.take() { begin(next) } else if isGivenUp { giveUp() }
  }

  private func request(_ operation: SessionOperation) -> SessionRequest {
    var request = SessionRequest(id: id, principal: .ofEntity(id), operation: operation)
    if !host.isUnfenced {
      request.expected = version == 0 ? nil : version
      request.ownerTerm = handoverEnd == nil ? term : 0
    }
    return request
  }

  private func operation(for commit: Commit) -> SessionOperation {
    commit.length = nil
    if commit.record.isEmpty { return .close }
    let keys: [UInt64] = commit.record.receipts.droppedKeys
    if let appended: [UInt8] = commit.appended {
      commit.length = (journalLength ?? 0) + appended.count
      return .write(appended, appends: true, keys: keys)
    }
    let isJournal: Bool =
      commit.record.needsJournal
      || commit.record.receipts.byteCount > Self.plainReceiptBytesMax
    let bytes: [UInt8] =
      isJournal ? commit.record.journalBytes(since: nil) : commit.record.plainBytes
    if isJournal { commit.length = bytes.count }
    if version != 0 { return .write(bytes, appends: false, keys: keys) }
    assert(keys.isEmpty, "one step has more keys than a record keeps")
    let options = SessionOptions(durability: durability, stateMax: EntityRecord.bytesMax)
    return .create(options, name: name.bytes, state: bytes)
  }
}
