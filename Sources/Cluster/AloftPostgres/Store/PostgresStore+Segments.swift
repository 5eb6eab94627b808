package import AloftSession

/// Empties the journal's segments in turn; docs/internals/STORE.md has the reasons for each step.
extension PostgresStore {
  /// A segment's needed entries are moved when they have at most this part of its bytes.
  private static var evacuatedPart: Int { 16 }

  /// Whether the schema has segments, and the role may empty them.
  func usesSegments() throws -> Bool {
    if try verify().usesSegments { return true }
    let names: String = (["journal"] + StoreSchema.segmentTables).joined(separator: ",")
    let found: PostgresConnection.Row = try connection.row(
      """
      select \(StoreSchema.hasSegments),
        has_column_privilege('pg_catalog.pg_class', 'relfrozenxid', 'select'),
        bool_and(has_table_privilege(to_regclass($1::text || '.' || name), privilege))
      from unnest('{\(names)}'::text[]) as name,
        unnest('{select,insert,update,delete,truncate}'::text[]) as privilege
      """, [.text(schema.quoted)], columns: 3)
    let isAllowed: Bool = found.allSatisfy { $0.number != 0 }
    if found[0].number != 0, !isAllowed {
      history.add(
        notice: "the role may not truncate the journal's tables, so they grow larger and writes "
          + "are slower: grant it all rights on the schema's tables, and SELECT on pg_class")
    }
    verification?.usesSegments = isAllowed
    return isAllowed
  }

  /// A dump on a standby can hold up the replay of a truncation, for which `remote_apply` waits.
  func mayTruncate() throws -> Bool {
    let awaitsReplay: String = "current_setting('synchronous_commit') = 'remote_apply'"
    return try usesSegments() && select(awaitsReplay)[0].number == 0
  }

  package func sweep(segmentBytes: Int, stepBytes: Int) throws -> JournalOutcome {
    guard try mayTruncate() else { return .stored(index: 0) }
    let table: String = "\(schema.quoted).journal_segments"
    if try survey().isVacuumDue {
      try connection.execute("vacuum (freeze, skip_locked) \(table)")
    }
    try execute(gated: Self.sweeping(segmentBytes: segmentBytes))
    let found: Survey = try survey()
    let isStuck: Bool = found.spent == 0 && found.used == StoreSchema.segments.count
    guard isStuck, found.openBytes >= segmentBytes else {
      evacuated = nil
      return found.spent == 0 ? .stored(index: 0) : .unfinished
    }
    let budget: Int = max(found.openBytes, found.oldestBytes) / Self.evacuatedPart
    let hasMoved: Bool = try evacuate(found.oldest, ifAtMost: budget, stepBytes: stepBytes)
    return hasMoved ? .unfinished : .stored(index: 0)
  }

  private struct Survey {
    let used: Int
    let spent: Int
    /// The owner of the table or of the database may vacuum it, and from PostgreSQL 17 on also a
    /// role with the right `MAINTAIN`. Other roles wait for autovacuum.
    let isVacuumDue: Bool
    let openBytes: Int
    /// Of the closed segments.
    let oldest: String
    let oldestBytes: Int
  }

  private func survey() throws -> Survey {
    let size: String = "pg_table_size(to_regclass($1::text || '.' || \(Self.segmentName)))"
    let table: String = "\(schema.quoted).journal_segments"
    let row: PostgresConnection.Row = try select(
      """
      (select count(*) from \(table)), (select count(spent) from \(table)),
      (select pg_has_role(relowner, 'usage') or pg_has_role('pg_database_owner', 'usage')
          or case when current_setting('server_version_num')::integer >= 170000
            then has_table_privilege(oid, 'maintain') else false end
        from pg_class where oid = to_regclass($1::text || '.journal_segments')),
      (select \(size) from \(table) where closed is null limit 1),
      (select number from \(table) order by closed limit 1),
      (select \(size) from \(table) where closed is not null order by closed limit 1)
      """, [.text(schema.quoted)], columns: 6)
    guard row[4].number < StoreSchema.segments.count else { throw PostgresError.malformed }
    return Survey(
      used: Int(row[0].number), spent: Int(row[1].number),
      isVacuumDue: row[1].number != 0 && row[2].number != 0, openBytes: Int(row[3].number),
      oldest: StoreSchema.segments[Int(row[4].number)], oldestBytes: Int(row[5].number))
  }

  private static var segmentName: String {
    "('{\(StoreSchema.segments.joined(separator: ","))}'::text[])[number + 1]"
  }

  /// Takes each segment one step further, and skips one that is locked.
  private static func sweeping(segmentBytes: Int) -> String {
    """
    declare segment record; is_needed boolean;
      needs text := 'select exists (select from streams s, lateral (
        select from only %s where stream = s.id
          and index > coalesce((select index from journal_trims where stream = s.id), 0)
        order by index limit 1) as entry)';
    begin
      lock table journal_segments in share update exclusive mode;
      delete from journal_trims where stream not in (select id from streams);
      insert into journal_segments (number)
      select 0 where not exists (select from journal_segments where closed is null)
      on conflict (number) do update set closed = null, spent = null, marked = null;
      set local lock_timeout = '10ms';
      for segment in
        select number, \(segmentName) as name, spent,
          age(now(), marked) - greatest('1s', marked - spent - '30s') as overdue,
          age(s.xmin) > age(relfrozenxid) as is_frozen
        from journal_segments s join pg_class c on c.oid = s.tableoid where closed is not null
      loop
        begin
          if segment.spent is null then
            execute format(needs, segment.name) into is_needed;
            continue when is_needed;
            execute format('lock table only %s in share mode nowait', segment.name);
            execute format(needs, segment.name) into is_needed;
            update journal_segments set spent = now(), marked = now()
            where number = segment.number and not is_needed;
          elsif segment.is_frozen and segment.overdue < '1s' then
            execute format('lock table only %s nowait', segment.name);
            execute format(needs, segment.name) into is_needed;
            if is_needed then
              update journal_segments set spent = null, marked = null where number = segment.number;
            else
              execute format('truncate only %s', segment.name);
              delete from journal_segments where number = segment.number;
            end if;
          elsif segment.overdue >= '0s' then
            update journal_segments set marked = now() where number = segment.number;
          end if;
        exception when lock_not_available then null;
        end;
      end loop;
      set local lock_timeout = '1s';
      with free as (
        select min(n) as number from generate_series(0, \(StoreSchema.segments.count - 1)) as n
        where n not in (select number from journal_segments)),
      filled as (
        update journal_segments set closed = now()
        where closed is null and (table free) is not null
          and pg_table_size(\(segmentName)::regclass) >= \(segmentBytes)
        returning number)
      insert into journal_segments (number) select number from free where exists (table filled);
    end
    """
  }

  /// Moves some of the needed entries to the open segment, so that an owner which has become idle
  /// doesn't keep this one. Returns whether there were any, and few enough.
  private func evacuate(_ segment: String, ifAtMost budget: Int, stepBytes: Int) throws -> Bool {
    let table: String = "only \(schema.quoted).\(segment)"
    let streams: [StreamTail] = try tails(of: nil)
    if evacuated != segment {
      guard try hasAtMost(budget, of: streams, in: table) else { return false }
      evacuated = segment
    }
    let path: String = "set_config('search_path', \(schema.literal) || ', pg_temp', true) <> ''"
    for tail in streams {
      let last: UInt64? = try deletePiece(
        of: tail, from: table, bytesMax: stepBytes, if: path,
        returning: "\(schema.quoted).add_entry(stream, index, entry)")
      if last ?? 0 > 0 { return true }
    }
    evacuated = nil
    return false
  }

  private func hasAtMost(_ budget: Int, of streams: [StreamTail], in table: String) throws -> Bool {
    var bytes: Int = 0
    for var tail in streams {
      while bytes <= budget {
        let page: PostgresConnection.Row = try connection.row(
          "select max(index), sum(length) from (\(Self.page(of: tail, in: table))) as page",
          columns: 2)
        if page[0].number == 0 { break }
        tail.after = page[0].number
        bytes += Int(page[1].number)
      }
    }
    return bytes <= budget
  }
}
