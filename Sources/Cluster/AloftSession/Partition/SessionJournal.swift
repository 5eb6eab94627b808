package import AloftMembership

/// Shared storage for sessions, to which each owner writes by itself.
///
/// An owner appends its entries to a *stream*, and now and then stores *images* of its slots. A
/// slot is its image and the operations with a higher index, in whichever streams. All indexes come
/// from one counter. Each call but `trim` and `sweep` is atomic, and all may be repeated when they
/// have thrown.
package protocol SessionJournal {
  /// Begins a stream, after sealing all that have one of its slots, and the owner's former one.
  /// Refused if one was opened in a later epoch.
  func open(_ stream: StreamOpening) throws -> JournalOutcome
  /// Refused if the stream is sealed.
  func append(_ entry: [UInt8], after position: StreamPosition) throws -> JournalOutcome
  /// Passes the slots' images, then by index the entries of all streams that are needed for them,
  /// as of one moment. Ends early when `take` returns false.
  /// - Parameter end: entries from this index on are left out.
  func load(_ slots: SlotMask, below end: UInt64, _ take: (JournalRow) -> Bool) throws
  /// About what a load of these slots would pass.
  func measure(_ slots: SlotMask) throws -> SlotSizes
  /// Replaces images that have a lower index.
  func checkpoint(_ images: [SlotImage], at position: StreamPosition) throws -> JournalOutcome
  /// Notes that the images of these slots have all operations up to a position, and deletes sealed
  /// streams that no slot needs any more.
  /// - Parameter isWhole: the stream has nothing of other slots, so its entries go, too.
  func trim(_ slots: SlotMask, at position: StreamPosition, isWhole: Bool) throws -> JournalOutcome
  /// Gives back the space of trimmed entries, which are kept in *segments* that all streams share.
  /// - Parameters:
  ///   - segmentBytes: from this size on, the open segment is closed.
  ///   - stepBytes: of the entries that it may move out of an old one.
  func sweep(segmentBytes: Int, stepBytes: Int) throws -> JournalOutcome
}

extension SessionJournal {
  /// A load with all entries.
  package func load(_ slots: SlotMask, _ take: (JournalRow) -> Bool) throws {
    try load(slots, below: .max, take)
  }
}

/// How far a stream has come.
package struct StreamPosition: Hashable, Sendable {
  package let stream: UInt64
  /// The number of its entries.
  package var number: UInt64
  /// That of its last entry, or of its opening.
  package var index: UInt64
}

/// The request for a new stream.
package struct StreamOpening: Hashable, Sendable {
  package let id: UInt64
  /// The state of the cluster in which its owner has these slots.
  package let epoch: Epoch
  package let slots: SlotMask
  package let former: StreamPosition?
}

/// The result of a call.
package enum JournalOutcome: Hashable, Sendable {
  case stored(index: UInt64)
  /// Certainly not done, now or later.
  case refused
  /// The storage lacks entries of the stream that it has acknowledged.
  case lost
  case measured(SlotSizes)
  /// A sweep has more to do a moment later.
  case unfinished
}

/// Sessions of one slot, as snapshots have them. Large slots have several parts.
package struct SlotImage: Hashable, Sendable {
  package let slot: Slot
  package let part: Int
  package let bytes: [UInt8]
}

/// A part of what a load returns.
package enum JournalRow: Hashable, Sendable {
  case image(Slot, index: UInt64, [UInt8])
  case entry(index: UInt64, [UInt8])

  package var index: UInt64 {
    switch self {
    case .image(_, let index, _), .entry(let index, _): index
    }
  }

  package var byteCount: Int {
    switch self {
    case .image(_, _, let bytes), .entry(_, let bytes): bytes.count
    }
  }
}

/// A call that a ``Partition`` wants to have made.
package enum JournalCall: Hashable, Sendable {
  case open(StreamOpening)
  case append([UInt8], after: StreamPosition)
  case measure(SlotMask)
  case load(SlotMask, below: UInt64)
  case checkpoint([SlotImage], at: StreamPosition)
  case trim(SlotMask, at: StreamPosition, isWhole: Bool)
  case sweep(segmentBytes: Int, stepBytes: Int)

  /// - Parameter take: gets the rows of a load.
  package func perform(
    on journal: some SessionJournal, _ take: (JournalRow) -> Bool = { _ in false }
  ) throws -> JournalOutcome {
    switch self {
    case .open(let stream): return try journal.open(stream)
    case .append(let entry, let position): return try journal.append(entry, after: position)
    case .checkpoint(let images, let position): return try journal.checkpoint(images, at: position)
    case .trim(let slots, let position, let isWhole):
      return try journal.trim(slots, at: position, isWhole: isWhole)
    case .sweep(let segmentBytes, let stepBytes):
      return try journal.sweep(segmentBytes: segmentBytes, stepBytes: stepBytes)
    case .measure(let slots): return .measured(try journal.measure(slots))
    case .load(let slots, let end):
      try journal.load(slots, below: end, take)
      return .stored(index: 0)
    }
  }
}
