import AloftMembership
package import AloftSession

extension PostgresStore: SessionJournal {
  /// Of images in one statement; a message has at most 1 GB.
  private static var statementBytes: Int { 16 << 20 }

  package func open(_ stream: StreamOpening) throws -> JournalOutcome {
    try write(
      "open_stream",
      [
        .bigint(stream.id), .bigint(stream.epoch.rawValue), .bits(stream.slots.bytes),
        .bigint(stream.former?.stream ?? 0), .bigint(stream.former?.number ?? 0),
      ])
  }

  package func append(_ entry: [UInt8], after position: StreamPosition) throws -> JournalOutcome {
    try write("append", [.bigint(position.stream), .bigint(position.number), .bytes(entry)])
  }

  package func load(_ slots: SlotMask, _ take: (JournalRow) -> Bool) throws {
    var sql: String = "select * from \(schema.quoted).load_slots($1)"
    var arguments: [PostgresValue] = [.bits(slots.bytes)]
    // Except in a backup, a write follows the rows. A standby can't commit that, nor can a former
    // primary that still runs, and either may lack entries.
    if !connection.isInTransaction {
      sql += " union all select null, null, null from \(schema.quoted).confirm($2)"
      arguments.append(.bigint(mark))
    }
    try query(sql, arguments, columns: 3) { row in
      if row[0].bytes.isEmpty { return true }
      guard let slot: UInt16 = UInt16(exactly: row[0].number) else {
        return take(.entry(index: row[1].number, row[2].bytes))
      }
      return take(.image(Slot(rawValue: slot), index: row[1].number, row[2].bytes))
    }
  }

  package func checkpoint(
    _ images: [SlotImage], at position: StreamPosition
  ) throws -> JournalOutcome {
    let batches: [[SlotImage]] = Self.batches(images)
    func storeAll() throws -> JournalOutcome {
      for batch in batches
      where try writeAfterImages("store_images", position.values + Self.values(batch)) == .lost {
        return .lost
      }
      return .stored(index: position.index)
    }
    let outcome: JournalOutcome =
      batches.count == 1 ? try storeAll() : try connection.transaction("", storeAll)
    if outcome != .lost, let last = images.last { lastImage = (last.slot.rawValue, position.index) }
    return outcome
  }

  package func trim(
    _ slots: SlotMask, at position: StreamPosition, isWhole: Bool
  ) throws -> JournalOutcome {
    try writeAfterImages("trim_journal", position.values + [.bits(slots.bytes), .boolean(isWhole)])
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
    switch try call(function, arguments) {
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
