internal import AloftAtomics
internal import AloftMembership

/// Keeps the slots of one owner in a ``SessionJournal``, and only those in its memory.
///
/// Events in, calls out, on two lanes with one call in flight each. *Writes* open streams and
/// append entries; each is repeated until it has an outcome. *Transfers* load slots and store
/// images, and may fail. A new slot is opened, loaded and served, in that order.
package final class Partition {
  /// What its node has to report or act on.
  package enum Trouble: Hashable, Sendable {
    /// The journal has lost entries. All slots are given up: the node needs a new incarnation.
    case lost
    /// This number of slots waits for memory.
    case full(slots: Int)
    /// A row is damaged, or of a later version.
    case unreadable(index: UInt64)
  }

  struct Stream {
    let slots: SlotMask
    let openedAt: UInt64
    var position: StreamPosition
    /// Of the slots that it has to load; nil until they are measured.
    var sizes: SlotSizes?
  }

  /// Images that are stored, after which the journal is trimmed up to `position`.
  struct Pass {
    let slots: SlotMask
    let position: StreamPosition
    /// Those that haven't been looked at yet.
    var rest: [Slot]
  }

  package let usage: ClusterUsage = ClusterUsage()
  /// The journal may always have this number of bytes before images are stored.
  package var journalBytesMin: Int = 4 << 20
  /// A load may always have this number of bytes of images.
  package var loadBytesMin: Int = 4 << 20
  /// Nothing is served while its node doesn't know whether the journal has lost entries.
  package var isInDoubt: Bool = false { didSet { suspendOrResume() } }
  /// Whether `nextTransfer` has paused in its work, and wants to be called again soon.
  package internal(set) var hasWork: Bool = false

  let owner: SessionOwner
  var stream: Stream?
  /// The stream is sealed, or has other slots than the owner.
  private(set) var needsStream: Bool = false
  private(set) var write: JournalCall?
  private var refusedEpoch: Epoch?
  private var random: SplitMix64
  var isLost: Bool = false { didSet { suspendOrResume() } }
  var troubles: FIFO<Trouble> = FIFO()

  var transfer: JournalCall?
  var transferAt: UInt64 = 0
  /// Slots in memory that differ from their images.
  var dirty: SlotMask = SlotMask()
  /// Of the entries since the last pass began.
  var journalBytes: Int = 0
  var pass: Pass?
  var pacer: ImagePacer = .init(slots: 0, spanBytes: 0)
  /// When a pass is due, whatever the size of the journal.
  var passAt: UInt64 = .max
  /// When the space of trimmed entries is to be given back.
  var sweepAt: UInt64 = .max
  /// Passes over slots that have gone to others, so that those needn't read this journal.
  var handovers: [Pass] = []
  /// Slots that have to leave memory.
  var garbage: [Slot] = []
  var loader: SlotLoader?
  var loadAt: UInt64 = 0
  var loadSlotsMax: Int = Slot.count

  /// What an entry costs a successor beside its bytes.
  private static let entryOverheadBytes: Int = 512
  /// The time from a new stream to the first pass: its owner has other work at first.
  static let passDelay: UInt64 = 1_000_000_000

  /// The owner must have no slots yet.
  package init(_ owner: SessionOwner, seed: UInt64) {
    self.owner = owner
    random = SplitMix64(seed: seed)
    owner.slots.isPartitioned = true
    owner.window = EntryWindow(owner.limits, lease: owner.lease, for: owner.store)
    owner.store.usage = usage
  }

  package func nextTrouble() -> Trouble? { troubles.next() }

  package func heard(index: UInt64) { owner.journalIndex = max(owner.journalIndex, index) }

  /// Whether slots that it has lost are still being stored.
  package var isHandingOver: Bool { !owner.slots.released.isEmpty || !handovers.isEmpty }

  /// Whether its memory has exactly the slots that it owns.
  package var isSettled: Bool { !owner.slots.isWaiting && !isHandingOver && garbage.isEmpty }

  /// The number of slots that it owns, and doesn't have in memory.
  package var absentSlots: Int { max(0, (stream?.slots.count ?? 0) - owner.slots.loaded.count) }

  /// The journal was found to lack entries of this stream.
  package func noteLoss(of id: UInt64) { if stream?.position.stream == id { isLost = true } }

  private func suspendOrResume() { owner.servedFrom = isLost || isInDoubt ? .max : 0 }

  // MARK: Writes

  /// Nil while one is in flight, or there is nothing to write.
  package func nextWrite(now: UInt64) -> JournalCall? {
    guard write == nil else { return nil }
    owner.now = now
    if isLost { for slot in owner.slots.owned { owner.slots.lose(slot) } }
    noteChanges()
    releaseSlots()
    if isLost { reset() }
    if needsStream {
      guard refusedEpoch != owner.epoch else { return nil }
      needsStream = false
      write = .open(
        StreamOpening(
          id: random.next() | 1, epoch: owner.epoch, slots: SlotMask(owner.slots.owned),
          former: stream?.position))
    } else if let position: StreamPosition = stream?.position, let entry = owner.takeFirstEntry() {
      write = .append(entry, after: position)
    }
    return write
  }

  /// - Parameter isReplicated: false if only one disk may have the entry.
  package func finishWrite(_ outcome: JournalOutcome, isReplicated: Bool = true, now: UInt64) {
    owner.now = now
    var outcome: JournalOutcome = outcome
    // The next load would take such an entry for a part of an older image.
    if case .stored(let index) = outcome, index <= stream?.position.index ?? 0 { outcome = .lost }
    switch (write.take(), outcome) {
    case (.open(let opening), .stored(let index)):
      heard(index: index)
      precondition(opening.former == stream?.position, "the stream has moved under an opening")
      let position: StreamPosition = StreamPosition(stream: opening.id, number: 0, index: index)
      stream = Stream(slots: opening.slots, openedAt: index, position: position)
      if opening.slots.isEmpty { stream = nil }
      (passAt, loadAt, loadSlotsMax) = (now + Self.passDelay, 0, Slot.count)
    case (.open(let opening), .refused): (needsStream, refusedEpoch) = (true, opening.epoch)
    case (.open, .lost): isLost = true
    case (.append(let entry, let position), .stored(let index)):
      precondition(position == stream?.position, "the stream has moved under an entry")
      heard(index: index)
      stream?.position.number += 1
      stream?.position.index = index
      journalBytes += entry.count + Self.entryOverheadBytes
      owner.firstEntryStored(at: index, isReplicated: isReplicated, changed: &dirty)
    case (.append, .refused): leaveStream()
    case (.append, .lost):
      owner.dropFirst(as: .uncertain)
      isLost = true
    default: preconditionFailure("no write is in flight")
    }
  }

  func noteChanges() {
    guard owner.slots.haveChanged else { return }
    owner.slots.haveChanged = false
    leaveStream()
  }

  private func leaveStream() {
    needsStream = true
    pass = nil
    dropLoad()
  }

  /// Only while no entry is in flight: one with operations on these slots may yet be stored.
  private func releaseSlots() {
    precondition(write == nil, "slots are released under an entry")
    guard !owner.slots.released.isEmpty, let stream else { return }
    let slots: SlotMask = owner.slots.released
    owner.slots.released = SlotMask()
    owner.dropOperations(on: slots)
    handovers.append(Pass(slots: slots, position: stream.position, rest: slots.slots))
  }

  /// Memory is ahead of the journal, so nothing of it may be stored.
  private func reset() {
    precondition(owner.slots.loaded.isEmpty, "a slot outlives the loss of its entries")
    garbage += handovers.flatMap(\.slots.slots)
    (handovers, stream, needsStream, isLost) = ([], nil, false, false)
    troubles.append(.lost)
  }
}
