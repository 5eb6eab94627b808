package import AloftMembership
package import AloftSession

/// A model of the storage that owners share, with the rules of its SQL.
package final class SimJournal: SessionJournal {
  /// A rule that is left out, to show that tests notice.
  package enum Fault: CaseIterable, Sendable {
    case appendsAfterSeal
    case opensInOldEpoch
    case indexesByStream
    case appendsTwice
    case keepsOlderImage
    case trimsLaterStreams
    case emptiesNeededSegment
  }

  private struct Stream {
    var slots: SlotMask
    var index: UInt64
    var number: UInt64 = 0
    var isSealed: Bool = false
    var entries: [(row: JournalRow, segment: Int)] = []
    /// Its entries up to this index aren't needed.
    var trimmed: UInt64 = 0
  }

  private let fault: Fault?
  private var streams: [UInt64: Stream] = [:]
  private var images: [Slot: [JournalRow]] = [:]
  private var epoch: UInt64 = 0
  private var openSegment: Int = 0
  /// Whether loads also pass trimmed entries, as those of the former release do.
  package var loadsTrimmedEntries: Bool = false
  /// The sequence of indexes.
  package var lastIndex: UInt64 = 0

  package init(fault: Fault? = nil) { self.fault = fault }

  /// What an asynchronous standby has that gets nothing more.
  package func replica() -> SimJournal {
    let copy: SimJournal = SimJournal(fault: fault)
    (copy.streams, copy.images, copy.epoch, copy.lastIndex) = (streams, images, epoch, lastIndex)
    copy.openSegment = openSegment
    return copy
  }

  package func nextIndex() -> UInt64 {
    lastIndex += 1
    return lastIndex
  }

  /// Whether it lacks the stream, or has fewer entries of it.
  package func lacks(stream: UInt64, number: UInt64) -> Bool {
    streams[stream].map { $0.number < number } ?? true
  }

  /// Whether it lacks an image of the slot that is at least as new.
  package func lacksImage(of slot: Slot, index: UInt64) -> Bool {
    images[slot]?.first?.index ?? 0 < index
  }

  private func hasLost(_ position: StreamPosition) -> Bool {
    lacks(stream: position.stream, number: position.number)
  }

  package func open(_ opening: StreamOpening) -> JournalOutcome {
    epoch = max(epoch, opening.epoch.rawValue)
    if opening.former.map(hasLost) == true { return .lost }
    if let known: Stream = streams[opening.id] { return .stored(index: known.index) }
    if epoch > opening.epoch.rawValue, fault != .opensInOldEpoch { return .refused }
    for (id, stream) in streams where !stream.isSealed {
      streams[id]?.isSealed =
        id == opening.former?.stream || !stream.slots.intersection(opening.slots).isEmpty
    }
    let index: UInt64 = nextIndex()
    if !opening.slots.isEmpty { streams[opening.id] = Stream(slots: opening.slots, index: index) }
    return .stored(index: index)
  }

  package func append(_ entry: [UInt8], after position: StreamPosition) -> JournalOutcome {
    guard var stream: Stream = streams[position.stream], !hasLost(position) else { return .lost }
    if stream.number > position.number, fault != .appendsTwice {
      return stream.number == position.number + 1 ? .stored(index: stream.index) : .lost
    }
    if stream.isSealed, fault != .appendsAfterSeal { return .refused }
    stream.number = position.number + 1
    stream.index = fault == .indexesByStream ? stream.index + 1 : nextIndex()
    stream.entries.append((.entry(index: stream.index, entry), openSegment))
    streams[position.stream] = stream
    return .stored(index: stream.index)
  }

  package func measure(_ slots: SlotMask) -> SlotSizes {
    var sizes = SlotSizes()
    load(slots, below: .max) { row in
      switch row {
      case .image(let slot, _, let bytes): sizes.bytes[Int(slot.rawValue)] += bytes.count
      case .entry(_, let bytes): sizes.journalBytes += bytes.count
      }
      return true
    }
    return sizes
  }

  package func load(_ slots: SlotMask, below end: UInt64, _ take: (JournalRow) -> Bool) {
    let entries: [JournalRow] = streams.sorted { $0.key < $1.key }.map(\.value)
      .filter { !$0.entries.isEmpty && !$0.slots.intersection(slots).isEmpty }
      .flatMap { stream in
        stream.entries.map(\.row).filter { loadsTrimmedEntries || $0.index > stream.trimmed }
      }
      .filter { $0.index < end }
    let stored: [JournalRow] = slots.slots.flatMap { images[$0] ?? [] }
    _ = (stored + entries.sorted { $0.index < $1.index }).allSatisfy(take)
  }

  package func checkpoint(_ given: [SlotImage], at position: StreamPosition) -> JournalOutcome {
    if hasLost(position) { return .lost }
    for (slot, parts) in Dictionary(grouping: given, by: \.slot)
    where images[slot]?.first?.index ?? 0 < position.index || fault == .keepsOlderImage {
      images[slot] = parts.map { .image(slot, index: position.index, $0.bytes) }
    }
    return .stored(index: position.index)
  }

  package func trim(_ slots: SlotMask, at position: StreamPosition, isWhole: Bool) -> JournalOutcome
  {
    if hasLost(position) { return .lost }
    if isWhole, let trimmed: UInt64 = streams[position.stream]?.trimmed {
      streams[position.stream]?.trimmed = max(trimmed, position.index)
    }
    for (id, stream) in streams where stream.isSealed && !stream.slots.isEmpty {
      guard stream.index <= position.index || fault == .trimsLaterStreams else { continue }
      streams[id]?.slots = stream.slots.subtracting(slots)
      if streams[id]?.slots.isEmpty == true { streams[id]?.entries = [] }
    }
    return .stored(index: position.index)
  }

  /// The bytes of all entries that it has, also of trimmed ones.
  package var entryBytes: Int {
    streams.values.flatMap(\.entries).reduce(0) { $0 + $1.row.byteCount }
  }

  /// Its segments are as many as needed, so it moves no entries.
  package func sweep(segmentBytes: Int, stepBytes: Int) -> JournalOutcome {
    var needed: Set<Int> = [openSegment]
    var openBytes: Int = 0
    for stream in streams.values {
      for (row, segment) in stream.entries {
        if row.index > stream.trimmed, fault != .emptiesNeededSegment { needed.insert(segment) }
        if segment == openSegment { openBytes += row.byteCount }
      }
    }
    for id in streams.keys { streams[id]?.entries.removeAll { !needed.contains($0.segment) } }
    if openBytes >= segmentBytes { openSegment += 1 }
    return .stored(index: 0)
  }
}
