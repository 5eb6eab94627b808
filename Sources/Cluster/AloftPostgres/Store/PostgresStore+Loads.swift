import AloftMembership
package import AloftSession

/// Reads slots by statements whose sizes don't depend on the data.
extension PostgresStore {
  /// Of one statement, unless a single row has more.
  static var statementBytes: Int { 2 << 20 }
  static var statementRows: Int { 4_096 }
  /// A journal with more entries counts as larger than any images.
  private static var measuredEntriesMax: Int { 16_384 }
  /// Without it, a locked table would look like a server that doesn't answer this node.
  private static var loadLockTimeout: String { "set local lock_timeout = '5s';" }

  package func measure(_ slots: SlotMask) throws -> SlotSizes {
    var sizes = SlotSizes()
    try inSnapshot(Self.loadLockTimeout) {
      try forEachPage(of: "slot, length(bytes)", from: images(of: slots)) { page in
        for row in page {
          guard row[0].number < Slot.count else { throw PostgresError.malformed }
          sizes.bytes[Int(row[0].number)] += Int(row[1].number)
        }
        return true
      }
      guard let entries: String = try entries(of: slots) else { return }
      let found: PostgresConnection.Row = try connection.row(
        """
        select count(*), sum(length) from (
          select length(bytes) from \(entries) limit \(Self.measuredEntriesMax)) as entries
        """, columns: 2)
      sizes.journalBytes =
        found[0].number < Self.measuredEntriesMax ? Int(found[1].number) : 1 << 50
    }
    return sizes
  }

  package func load(_ slots: SlotMask, below end: UInt64, _ take: (JournalRow) -> Bool) throws {
    precondition(!connection.isInTransaction, "a load has to commit")
    var server: UInt64?
    try inSnapshot(Self.loadLockTimeout) {
      server = verification?.server
      if try readImages(of: slots, take) { try readEntries(of: slots, below: end, take: take) }
    }
    // A standby can't commit a write, nor can a former primary that still runs, and either may
    // lack entries.
    try call("confirm", [.bigint(mark)])
    guard verification?.server == server else { throw PostgresError.unverified }
  }

  /// Runs `body`, whose statements all see the same moment, or in the snapshot that is open.
  /// - Parameter limits: statements that precede the locks of a new snapshot.
  func inSnapshot(_ limits: String = "", _ body: () throws -> Void) throws {
    if connection.isInTransaction { return try body() }
    // A sort or a bitmap would read all rows for the first. The locks precede the snapshot, to
    // which a table that is rewritten later would look empty.
    let settings: String = """
      isolation level repeatable read; set local search_path = \(schema.quoted), pg_temp;
      \(limits) lock table streams, journal, images in access share mode;
      set local enable_sort = off; set local enable_seqscan = off; set local jit = off;
      set local enable_bitmapscan = off; \(Self.longTransaction(idle: "60s"))
      """
    try transaction(settings, body)
  }

  /// Statements that lift the role's limits for one transaction.
  static func longTransaction(idle: String) -> String {
    """
    set local idle_in_transaction_session_timeout = '\(idle)';
    select set_config('transaction_timeout', '0', true)
    where current_setting('transaction_timeout', true) is not null
    """
  }

  /// In a snapshot. Returns false if `take` has.
  package func readImages(of slots: SlotMask, _ take: (JournalRow) -> Bool) throws -> Bool {
    try read(images(of: slots)) { row in
      let slot = Slot(rawValue: UInt16(clamping: row[0].number))
      return take(.image(slot, index: row[1].number, row[2].bytes))
    }
  }

  /// In a snapshot.
  /// - Parameter isWanted: whether the entry with this index has to be read.
  package func readEntries(
    of slots: SlotMask, below end: UInt64 = .max, isWanted: (UInt64) -> Bool = { _ in true },
    take: (JournalRow) -> Bool
  ) throws {
    guard let source: String = try entries(of: slots, below: end) else { return }
    _ = try read(source, isWanted: isWanted) { take(.entry(index: $0[1].number, $0[2].bytes)) }
  }

  /// Nil without a stream. With a branch for each, the server merges them as it goes.
  private func entries(of slots: SlotMask, below end: UInt64 = .max) throws -> String? {
    let branches: [String] = try tails(of: slots).map {
      "(select 0 as slot, index, entry as bytes from journal where \($0.condition) "
        + "and index < \(Int64(clamping: end)) order by index)"
    }
    guard !branches.isEmpty else { return nil }
    return "(\(branches.joined(separator: " union all "))) as e order by index"
  }

  private func images(of slots: SlotMask) -> String {
    let numbers: String = slots.slots.map { String($0.rawValue) }.joined(separator: ",")
    return """
      images i (slot, part, index, bytes) where slot = any ('{\(numbers)}') and (
        part = 0 or index = (select index from images where slot = i.slot and part = 0))
      order by slot, part
      """
  }

  /// One cursor runs ahead with the rows' lengths, which say how many to fetch from the other.
  private func read(
    _ source: String, isWanted: (UInt64) -> Bool = { _ in true },
    _ take: (PostgresConnection.Row) -> Bool
  ) throws -> Bool {
    var goesOn: Bool = true
    let cursor: String =
      "declare contents no scroll cursor for select slot, index, bytes from \(source)"
    try forEachPage(of: "index, length(bytes)", from: source, after: cursor) { page in
      var rest: ArraySlice<PostgresConnection.Row> = page[...]
      while goesOn, let first: PostgresConnection.Row = rest.popFirst() {
        let isRead: Bool = isWanted(first[0].number)
        var bytes: UInt64 = first[1].number
        let more: Int = rest.prefix { row in
          bytes += row[1].number
          return isWanted(row[0].number) == isRead && (!isRead || bytes <= Self.statementBytes)
        }.count
        rest = rest.dropFirst(more)
        // The statement is over before its rows are taken, however long that takes.
        let sql: String = "\(isRead ? "fetch" : "move") \(1 + more) from contents"
        let rows: [PostgresConnection.Row] = try connection.rows(sql, columns: 3)
        guard rows.count == (isRead ? 1 + more : 0) else { throw PostgresError.malformed }
        goesOn = rows.allSatisfy(take)
      }
      return goesOn
    }
    return goesOn
  }

  /// Passes rows of two columns until `body` returns false.
  private func forEachPage(
    of columns: String, from source: String, after statement: String = "",
    _ body: ([PostgresConnection.Row]) throws -> Bool
  ) throws {
    precondition(connection.isInTransaction, "pages are read outside of a snapshot")
    try connection.execute(
      "close all; \(statement); declare sizes no scroll cursor for select \(columns) from \(source)"
    )
    var page: [PostgresConnection.Row]
    repeat {
      page = try connection.rows("fetch \(Self.statementRows) from sizes", columns: 2)
    } while try body(page) && page.count == Self.statementRows
  }
}
