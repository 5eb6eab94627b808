import AloftMembership
package import AloftSession

extension PostgresStore: SessionJournal {
  /// Whether commits wait for a standby's disk.
  static var hasStandby: String {
    "current_setting('synchronous_standby_names') <> '' "
      + "and current_setting('synchronous_commit') in ('on', 'remote_apply')"
  }

  package func open(_ stream: StreamOpening) throws -> JournalOutcome {
    let outcome: JournalOutcome = try write(
      "open_stream",
      [
        .bigint(stream.id), .bigint(stream.epoch.rawValue), .bits(stream.slots.bytes),
        .bigint(stream.former?.stream ?? 0), .bigint(stream.former?.number ?? 0),
      ])
    try history.note(outcome, head: stream.slots.isEmpty ? nil : (stream.id, 0))
    return outcome
  }

  package func append(_ entry: [UInt8], after position: StreamPosition) throws -> JournalOutcome {
    precondition(!connection.isInTransaction, "an entry is acknowledged before its commit")
    let began: ContinuousClock.Instant = .now
    let row: PostgresConnection.Row = try select(
      "\(schema.quoted).append($1, $2, $3), \(Self.hasStandby)",
      [.bigint(position.stream), .bigint(position.number), .bytes(entry)], columns: 2)
    let took: Duration = .now - began
    quickestAppend = min(quickestAppend ?? .milliseconds(100), took)
    isLastEntryReplicated = location.isReplicated || row[1].number != 0
    // Commits that wait for a standby succeed without a word when it is taken out of the settings.
    if isLastEntryReplicated, !location.isReplicated, let quickestAppend,
      position.number == 0 || took > quickestAppend * 2 + .milliseconds(5)
    {
      isLastEntryReplicated = try select(Self.hasStandby)[0].number != 0
    }
    let outcome: JournalOutcome = Self.outcome(row[0].number)
    try history.note(outcome, head: (position.stream, position.number + 1))
    return outcome
  }

  package func checkpoint(
    _ images: [SlotImage], at position: StreamPosition
  ) throws -> JournalOutcome {
    precondition(images.first?.part == 0, "a checkpoint doesn't begin with a slot")
    let batches: [[SlotImage]] = Self.batches(images)
    func storeAll() throws -> JournalOutcome {
      for batch in batches
      where try writeAfterImages("store_images", position.values + Self.values(batch)) == .lost {
        return .lost
      }
      return .stored(index: position.index)
    }
    let outcome: JournalOutcome =
      batches.count == 1 ? try storeAll() : try transaction("", storeAll)
    if outcome != .lost, let last = images.last { lastImage = (last.slot.rawValue, position.index) }
    return outcome
  }

  /// An asynchronous standby may have all entries, and lack the images that replace them. To trim
  /// its journal would lose much more than its lag.
  private func writeAfterImages(_ function: String, _ arguments: [PostgresValue]) throws
    -> JournalOutcome
  {
    let outcome: JournalOutcome = try write(
      function, arguments + [.bigint(lastImage.slot), .bigint(lastImage.index)])
    if outcome == .lost { lastImage = (0, 0) }
    return outcome
  }

  private func write(_ function: String, _ arguments: [PostgresValue]) throws -> JournalOutcome {
    Self.outcome(try call(function, arguments))
  }

  private static func outcome(_ result: UInt64) -> JournalOutcome {
    switch result {
    case 0: .refused
    case .max: .lost
    case let index: .stored(index: index)
    }
  }

  static func batches(_ images: [SlotImage]) -> [[SlotImage]] {
    var batches: [[SlotImage]] = []
    var bytes: Int = statementBytes
    for image in images {
      if bytes >= statementBytes {
        batches.append([])
        bytes = 0
      }
      batches[batches.count - 1].append(image)
      bytes += image.bytes.count
    }
    return batches
  }

  static func values(_ images: [SlotImage]) -> [PostgresValue] {
    [
      .bigints(images.map { Int($0.slot.rawValue) }), .bigints(images.map(\.part)),
      .byteStrings(images.map(\.bytes)),
    ]
  }
}

extension StreamPosition {
  fileprivate var values: [PostgresValue] { [.bigint(stream), .bigint(number), .bigint(index)] }
}
