package import AloftSession

/// Notes which entries aren't needed any more. Without segments it deletes them, in pieces. Any
/// part of that may be left undone: the next trim finishes it.
extension PostgresStore {
  /// A row's toasted chunks are deleted one by one, but nothing is sent.
  private static var deletedBytesMax: Int { 4 * statementBytes }

  package func trim(
    _ slots: SlotMask, at position: StreamPosition, isWhole: Bool
  ) throws -> JournalOutcome {
    let name: String = schema.quoted
    let own = Int64(bitPattern: position.stream)
    // An asynchronous standby may have all entries, and lack the images that replace them.
    let isIntact: String =
      "not (\(name).has_lost(\(own), \(position.number)) "
      + "or \(name).lacks_image(\(lastImage.slot), \(lastImage.index)))"
    // A sealed stream keeps the slots that still need it.
    var release: String = """
      released as (
        update \(name).streams set slots = slots & ~$1::varbit where (table allowed) and id in (
          select id from \(name).streams join \(name).heads on stream = id
          where sealed is not null and index <= \(position.index)
            and bit_count(slots & $1::varbit) > 0
          order by id for update of streams))
      """
    let deletes: Bool = try !mayTruncate()
    if isWhole, !deletes {
      release += """
        , trimmed as (
          insert into \(name).journal_trims as t select \(own), \(position.index)
          where (table allowed)
          on conflict (stream) do update set index = greatest(t.index, excluded.index))
        """
    }
    let trimmed = StreamTail(stream: own, through: position.index)
    guard try change(release, [.bits(slots.bytes)], if: isIntact) != nil,
      try !(isWhole && deletes) || deleteEntries(trimmed, if: isIntact)
    else {
      lastImage = (0, 0)
      return .lost
    }
    try deleteSpentStreams(withEntries: deletes)
    return .stored(index: position.index)
  }

  /// Their heads stay for a week, for an owner that has yet to learn what became of its last entry.
  private func deleteSpentStreams(withEntries: Bool) throws {
    let name: String = schema.quoted
    let spent: String = "select id from \(name).streams where bit_count(slots) = 0"
    for row in try connection.rows(spent, columns: 1) {
      let id = Int64(bitPattern: row[0].number)
      let isSpent: String = "exists (\(spent) and id = \(id) for update skip locked)"
      if withEntries, try !deleteEntries(StreamTail(stream: id), if: isSpent) { continue }
      try change(
        """
        spent as (delete from \(name).streams where (table allowed) and id = \(id)),
        old as (
          delete from \(name).heads where (table allowed) and sealed < now() - interval '7 days'
            and stream not in (select id from \(name).streams))
        """, if: isSpent)
    }
  }

  /// Returns false as soon as the condition doesn't hold.
  private func deleteEntries(_ tail: StreamTail, if condition: String) throws -> Bool {
    var rest: StreamTail = tail
    while rest.after < rest.through {
      guard
        let last: UInt64 = try deletePiece(
          of: rest, from: "\(schema.quoted).journal", bytesMax: Self.deletedBytesMax, if: condition)
      else { return false }
      if last <= rest.after { break }
      rest.after = last
    }
    return true
  }

  /// Deletes the first entries of a tail.
  /// - Parameter expression: is evaluated for each of them.
  /// - Returns: the last one's index, 0 without any, or nil if the condition doesn't hold.
  func deletePiece(
    of tail: StreamTail, from table: String, bytesMax: Int, if condition: String,
    returning expression: String = "0"
  ) throws -> UInt64? {
    let deletion: String = """
      page as (\(Self.page(of: tail, in: table))),
      piece as (
        select max(index)
        from (select index, sum(length) over (order by index) - length as before from page) as p
        where before < \(bytesMax)),
      deleted as (
        delete from \(table) where \(tail.condition) and index <= (table piece) and (table allowed)
        returning \(expression))
      """
    return try change(deletion, if: condition, returning: "(table piece)")
  }
}
