internal import AloftAtomics
internal import AloftMembership

/// Slots on their way into memory and out of it.
extension Partition {
  /// Limits for the work in one call: about a millisecond.
  private static var stepBytes: Int { 512 << 10 }
  private static var stepSessions: Int { 4_096 }
  private static var failurePause: UInt64 { 100_000_000 }
  private static var sweepPause: UInt64 { 250_000_000 }
  private static var memoryPause: UInt64 { 5_000_000_000 }

  /// Nil while one is in flight, or none is due.
  package func nextTransfer(now: UInt64) -> JournalCall? {
    noteChanges()
    hasWork = false
    guard transfer == nil, now >= transferAt, !needsStream, !isLost else { return nil }
    if case .open = write { return nil }
    if var handover: Pass = handovers.first {
      transfer = advance(&handover, at: handover.position, isWhole: false)
      handovers[0] = handover
    } else if !garbage.isEmpty {
      evictSome()
    } else if let stream {
      transfer =
        nextLoad(stream, now: now) ?? nextSweep(now: now) ?? nextCheckpoint(stream, now: now)
    }
    return transfer
  }

  /// - Parameter outcome: nil if it has failed.
  package func finishTransfer(_ outcome: JournalOutcome?, now: UInt64) {
    noteChanges()
    owner.now = now
    if outcome == .lost { isLost = true }
    let hasFailed: Bool = outcome == nil || outcome == .lost
    if hasFailed { transferAt = now + Self.failurePause }
    switch transfer.take() {
    case .measure(let slots):
      if case .measured(let sizes) = outcome, slots == absent { stream?.sizes = sizes }
    case .load: if hasFailed { dropLoad() } else { finishLoad() }
    case .checkpoint(let images, _):
      guard hasFailed else { return }
      for image in images { dirty.insert(image.slot) }
      (pass, passAt) = (nil, now)
      abandonHandovers()
    case .sweep: sweepAt = hasFailed || outcome == .unfinished ? now + Self.sweepPause : .max
    case .trim(_, _, isWhole: true): if !hasFailed { (pass, sweepAt) = (nil, now) }
    case .trim: if !handovers.isEmpty { garbage += handovers.removeFirst().slots.slots }
    default: preconditionFailure("no transfer is in flight")
    }
  }

  /// Stores no more images of lost slots: their successors read the journal, and store their own.
  /// Does nothing while a transfer is in flight.
  package func abandonHandovers() {
    guard transfer == nil else { return }
    garbage += handovers.flatMap(\.slots.slots)
    handovers = []
  }

  private func evictSome() {
    var work: Int = 0
    while work < Self.stepSessions, let slot: Slot = garbage.popLast() {
      precondition(!owner.slots.loaded.contains(slot), "a slot that is served leaves memory")
      dirty.remove(slot)
      work += 1 + owner.store.evict(slot)
    }
    hasWork = true
  }

  // MARK: Loads

  private var absent: SlotMask { stream?.slots.subtracting(owner.slots.loaded) ?? SlotMask() }

  /// A former owner that lives confirms a change when it has stored the slots' images.
  private func nextLoad(_ stream: Stream, now: UInt64) -> JournalCall? {
    guard absentSlots > 0, now >= loadAt,
      owner.slots.wait(now: now, own: owner.identity.incarnation) != nil
    else { return nil }
    precondition(loader == nil && garbage.isEmpty, "a load begins beside the rest of another")
    let absent: SlotMask = absent
    guard let sizes: SlotSizes = stream.sizes else { return .measure(absent) }
    // While memory is short, a large slot that is asked for must not keep the others out.
    let urgent: SlotMask =
      loadSlotsMax == Slot.count ? absent.intersection(owner.slots.requested) : SlotMask()
    owner.slots.requested = SlotMask()
    // Each piece reads the entries again, which this keeps to a quarter of the images' bytes.
    let slots: SlotMask = sizes.piece(
      of: (urgent.slots + absent.subtracting(urgent).slots).prefix(loadSlotsMax),
      bytesMax: max(loadBytesMin, 4 * sizes.journalBytes))
    loader = SlotLoader(slots)
    return .load(slots, below: stream.openedAt)
  }

  /// Takes a row of the load in flight. Returns false if the rest isn't wanted.
  package func take(_ row: JournalRow, now: UInt64) -> Bool {
    noteChanges()
    guard let count: Int = loader?.slots.count, let stream else { return false }
    if case .image = row, row.index > stream.openedAt {
      // A later owner has stored it, and this node will hear of that.
      return postponeLoad(until: now + Self.failurePause)
    }
    do {
      // This stream has nothing of those slots yet, and later ones aren't this owner's business.
      if row.index < stream.openedAt { try loader?.take(row, into: owner.store) }
    } catch {
      troubles.append(.unreadable(index: row.index))
      return postponeLoad(until: .max)
    }
    // Without snapshots, the memory for which the limit is made has room for three times as much.
    if owner.store.countedSessions <= owner.limits.sessionsMax,
      owner.store.countedBytes / 3 <= owner.limits.memoryBytesMax
    {
      return true
    }
    loadSlotsMax = max(1, count / 2)
    if count == 1 { troubles.append(.full(slots: absentSlots)) }
    return postponeLoad(until: count == 1 ? now + Self.memoryPause : now)
  }

  private func postponeLoad(until time: UInt64) -> Bool {
    dropLoad()
    loadAt = time
    return false
  }

  func dropLoad() { garbage += loader.take()?.slots.slots ?? [] }

  private func finishLoad() {
    guard let loader: SlotLoader = loader.take() else { return }
    precondition(loader.slots.subtracting(absent).isEmpty, "a slot is loaded twice, or not owned")
    for slot in loader.slots.slots { owner.slots.loaded.insert(slot) }
    for slot in loader.journaled.slots { dirty.insert(slot) }
    loadSlotsMax = min(Slot.count, 2 * loadSlotsMax)
    passAt = owner.now + Self.passDelay
    owner.settleSlots()
  }

  // MARK: Images

  /// The leader's heartbeats wait behind any commit, so one may be only as large as an entry.
  private var commitBytes: Int { owner.window.bytes }

  private func nextSweep(now: UInt64) -> JournalCall? {
    now >= sweepAt ? .sweep(segmentBytes: journalBytesMin, stepBytes: commitBytes) : nil
  }

  /// One byte of images is written for two of the journal.
  private func nextCheckpoint(_ stream: Stream, now: UInt64) -> JournalCall? {
    if now >= passAt || journalBytes >= max(journalBytesMin, 2 * owner.store.totalBytes),
      pass == nil
    {
      (passAt, journalBytes) = (.max, 0)
      let slots: [Slot] = dirty.slots
      // The journal stays bounded, because a successor has to read it.
      pacer = ImagePacer(
        slots: slots.count, spanBytes: max(8 * journalBytesMin, owner.store.totalBytes))
      pass = Pass(slots: owner.slots.loaded, position: stream.position, rest: slots)
    }
    if owner.storageWaitNs > 0 { pacer.noteCongestion(now: now) }
    guard let left: Int = pass?.rest.count,
      let bytes: Int = pacer.beginStep(
        bytesMax: Self.stepBytes, slotsLeft: left, journalBytes: journalBytes, now: now),
      var current: Pass = pass.take()
    else { return nil }
    defer { pass = current }
    return advance(&current, at: stream.position, isWhole: true, bytesMax: min(bytes, commitBytes))
  }

  /// - Parameter position: up to which the slots in memory have their operations.
  private func advance(
    _ pass: inout Pass, at position: StreamPosition, isWhole: Bool, bytesMax: Int = stepBytes
  ) -> JournalCall? {
    precondition(pass.position.index <= position.index, "a trim is ahead of its images")
    precondition(bytesMax > 0, "a step without images would trim what they don't cover")
    var images: [SlotImage] = []
    var bytes: Int = 0
    while bytes < bytesMax, let slot: Slot = pass.rest.popLast() {
      guard dirty.remove(slot) else { continue }
      let parts: [SlotImage] = owner.store.image(of: slot)
      bytes = parts.reduce(bytes) { $0 + 64 + $1.bytes.count }
      images += parts
    }
    if images.isEmpty { return .trim(pass.slots, at: pass.position, isWhole: isWhole) }
    return .checkpoint(images, at: position)
  }
}
