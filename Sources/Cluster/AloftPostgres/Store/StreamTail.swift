import AloftSession

/// A stream's entries between two indexes.
struct StreamTail {
  let stream: Int64
  var after: UInt64 = 0
  var through: UInt64 = .max

  /// For a row of the journal.
  var condition: String {
    "stream = \(stream) and index > \(after) and index <= \(Int64(clamping: through))"
  }
}

extension PostgresStore {
  /// What isn't trimmed of the streams that have one of these slots, or of all streams.
  func tails(of slots: SlotMask?) throws -> [StreamTail] {
    let name: String = schema.quoted
    let trimmed: String =
      try usesSegments() ? "(select index from \(name).journal_trims where stream = id)" : "0"
    let rows: [PostgresConnection.Row] = try connection.rows(
      "select id, \(trimmed) from \(name).streams"
        + (slots == nil ? "" : " where bit_count(slots & $1) > 0"),
      slots.map { [.bits($0.bytes)] } ?? [], columns: 2)
    return rows.map { StreamTail(stream: Int64(bitPattern: $0[0].number), after: $0[1].number) }
  }

  /// A query for the indexes and lengths of its first entries.
  static func page(of tail: StreamTail, in table: String) -> String {
    """
    select index, length(entry) from \(table) where \(tail.condition)
    order by index limit \(statementRows)
    """
  }
}
