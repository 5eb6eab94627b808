import AloftAtomics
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

  /// The cluster's clock differs by the delay of a message between nodes, far less than this.
  private static var skewMs: UInt64 { 250 }
  /// Fewer bytes of receipts are cheaper to write again than to keep in a journal.
  private static var plainReceiptBytesMax: Int { 2 << 10 }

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
  @safe @exclusivity(unchecked) private var waiting: [Waiter] = []
  /// The changes under way that a handler would see.
  @safe @exclusivity(unchecked) private(set) var unsettledCount: Int = 0
  /// The length of the stored journal; nil if the record has its plain form.
  @safe @exclusivity(unchecked) private var journalLength: Int?
  private let id: SessionID
  private let name: EntityName
  private let host: EntityHost
  private let leasePeriod: UInt64
  private let membership: UInt64
  /// Of a session that it creates.
  var durability: SessionDurability

  private typealias Waiter = (author: Author, done: (EntityError?) -> Void)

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

  /// The answer to a call whose key may have been used; nil if the call is to run.
  func formerAnswer(to request: EntityRequest) -> EntityAnswer? {
    let agedMs: UInt64 =
      host.clockMs(at: host.scheduler.now()).saturatingMinus(EntityReceipts.keptMs)
    let receipt: EntityReceipts.Receipt? = record.receipts.all.last { $0.key == request.key }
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
    draft.receipts.trim(nowMs: nowMs, keepsKeys: host.hasJournals)
    if author != .delivery { unsettledCount += 1 }
    waiting.append((author, done))
    if !isWriting { writeDraft() }
  }

  private func writeDraft() {
    isWriting = true
    let (next, waiters): (EntityRecord, [Waiter]) = (draft, exchange(&waiting, with: []))
    draft.receipts.droppedKeys = []
    if next.isEmpty, version == 0 { return finish(waiters, nil) }
    write(next, mayAppend: true, for: waiters)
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

  private func write(_ next: EntityRecord, mayAppend: Bool, for waiters: [Waiter]) {
    let byteCount: Int = next.byteCount
    let appended: [UInt8]? = mayAppend ? appendix(for: next, of: byteCount) : nil
    var length: Int?
    let write = EntityWrites.Write(
      bytes: appended?.count ?? byteCount, isOfCall: waiters.contains { $0.author == .call }
    ) { [self] in
      if isGivenUp { return nil }
      return (request(operation(for: next, appended, length: &length)), handoverEnd ?? .max)
    } done: { [self] outcome in
      let error: EntityError? = EntityError(outcome)
      // A rewrite may need no further memory.
      if appended != nil, outcome.code == .storeFull || outcome.code == .principalFull {
        return self.write(next, mayAppend: false, for: waiters)
      }
      if outcome.reason == .fenced, host.activation(id)?.mayHandOver(self) == true {
        return self.write(next, mayAppend: mayAppend, for: waiters)
      }
      let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
      host.alarms.note(next, of: id, nowMs: nowMs)
      if error == nil {
        let added: [EntityOutbox.Message] = next.outbox.added(since: record.outbox)
        (record, version, journalLength) = (next, next.isEmpty ? 0 : outcome.version, length)
        record.receipts.droppedKeys = []
        if !added.isEmpty { host.delivery.announce(added, of: name, nowMs: nowMs) }
      }
      finish(waiters, error)
    }
    host.writes.submit(write)
  }

  private func finish(_ waiters: [Waiter], _ error: EntityError?) {
    var over: [Waiter] = waiters
    if let error {
      // The later changes rest on these.
      over += exchange(&waiting, with: [])
      draft = record
      if error.code != .limit, error.code != .weaker { isGivenUp = true }
    }
    unsettledCount -= over.count { $0.author != .delivery }
    // The next step's change must not wait for this call's end, or steps that end at once would
    // follow each other from here, and grow the stack.
    let goesOn: Bool = !waiting.isEmpty
    isWriting = goesOn
    for waiter in over { waiter.done(error) }
    if goesOn { writeDraft() } else if isGivenUp { giveUp() }
  }

  private func request(_ operation: SessionOperation) -> SessionRequest {
    var request = SessionRequest(id: id, principal: .ofEntity(id), operation: operation)
    if !host.isUnfenced {
      request.expected = version == 0 ? nil : version
      request.ownerTerm = handoverEnd == nil ? term : 0
    }
    return request
  }

  /// - Parameter length: becomes that of the journal afterwards.
  private func operation(
    for next: EntityRecord, _ appended: [UInt8]?, length: inout Int?
  ) -> SessionOperation {
    if next.isEmpty { return .close }
    let keys: [UInt64] = next.receipts.droppedKeys
    if let appended {
      length = (journalLength ?? 0) + appended.count
      return .write(appended, appends: true, keys: keys)
    }
    let isJournal: Bool =
      next.needsJournal || host.hasJournals && next.receipts.byteCount > Self.plainReceiptBytesMax
    let bytes: [UInt8] = isJournal ? next.journalBytes(since: nil) : next.plainBytes
    length = isJournal ? bytes.count : nil
    if version != 0 { return .write(bytes, appends: false, keys: keys) }
    assert(keys.isEmpty, "one step has more keys than a record keeps")
    let options = SessionOptions(durability: durability, stateMax: EntityRecord.bytesMax)
    return .create(options, name: name.bytes, state: bytes)
  }
}
