/// The journal's *segments*: `journal` and five tables that inherit from it. One takes the entries
/// of all owners, and a query of `journal` reads them all.
extension StoreSchema {
  /// By number.
  static let segments: [String] = ["journal"] + (1...5).map { "journal_\($0)" }
  /// Those that revision 3 adds.
  static let segmentTables: [String] = segments.dropFirst() + ["journal_segments", "journal_trims"]

  /// An expression: whether the schema, whose name with quotes is the first parameter, has them.
  static let hasSegments: String =
    "to_regprocedure($1::text || '.add_entry(bigint, bigint, bytea)') is not null"

  static let segmentsMigration = Migration(
    statements: [creations, vacuumSettings, appending, opening].joined(separator: "\n\n"),
    before: tablespace, after: rights, hindrance: publication)

  private static var tableNames: String { "'{\(segmentTables.joined(separator: ","))}'::text[]" }

  /// These locks block no node. The wait for them outlasts that for which autovacuum keeps its own.
  private static let tablespace: String = """
    set local lock_timeout = '2s';
    perform set_config('default_tablespace', coalesce((
      select spcname from pg_class c join pg_tablespace t on t.oid = reltablespace
      where c.oid = 'journal'::regclass), ''), true);
    """

  /// A segment without a row is free. The one that isn't `closed` takes entries. A `spent` one has
  /// none that is needed, and is emptied once a vacuum has frozen its row.
  private static var creations: String {
    let children: [String] = segments.dropFirst().map { name in
      """
      create table \(name) (primary key (stream, index)) inherits (journal) with (
        vacuum_truncate = false, toast.vacuum_truncate = false, toast_tuple_target = 8160);
      """
    }
    return """
      \(children.joined(separator: "\n"))
      create table journal_segments (
        number int primary key, closed timestamptz, spent timestamptz, marked timestamptz
      ) with (
        vacuum_truncate = false, autovacuum_freeze_min_age = 0, autovacuum_freeze_table_age = 0,
        autovacuum_vacuum_threshold = 0, autovacuum_vacuum_scale_factor = 0);
      create table journal_trims (stream bigint primary key, index bigint not null)
        with (vacuum_truncate = false);
      """
  }

  /// Inserts alone need no vacuum. Images, and entries that are deleted, leave more dead rows than
  /// the default budget cleans.
  private static var vacuumSettings: String {
    let budget: String =
      "autovacuum_vacuum_cost_limit = 2000, toast.autovacuum_vacuum_cost_limit = 2000"
    let settings: [String] = segments.map { name in
      """
      alter table \(name) set (
        autovacuum_vacuum_insert_threshold = -1, toast.autovacuum_vacuum_insert_threshold = -1,
        autovacuum_analyze_threshold = 2000000000, \(budget));
      """
    }
    return """
      \(settings.joined(separator: "\n"))
      alter table images set (\(budget));
      """
  }

  /// `add_entry` has its caller's search path, so a renamed schema needs no change of it.
  private static var appending: String {
    let branches: [String] = segments.enumerated().dropFirst().map { number, name in
      "  when \(number) then insert into \(name) values (own, at, bytes);"
    }
    return """
      create function add_entry(own bigint, at bigint, bytes bytea) returns void
      language plpgsql as $$
      declare target int := coalesce(
        (select min(number) from journal_segments where closed is null), 0);
      begin
        case target
      \(branches.joined(separator: "\n"))
        else insert into journal values (own, at, bytes);
        end case;
        if exists (select from journal_segments where number = target and spent is not null) then
          raise serialization_failure using message = 'the journal has moved on to another table';
        end if;
      end $$;

      create or replace function append(own bigint, n bigint, bytes bytea)
      returns bigint \(plpgsql) as $$
      declare result bigint; reached bigint;
      begin
        perform begin_write();
        update heads set number = n + 1, index = nextval('indexes')
        where stream = own and number = n and sealed is null returning index into result;
        if found then
          perform add_entry(own, result, bytes);
          return result;
        end if;
        update heads set number = number where stream = own
        returning number, index into reached, result;
        return case reached when n + 1 then result when n then 0 else -1 end;
      end $$;
      """
  }

  private static var opening: String {
    """
    -- A node of the former release doesn't know that it must wait for these tables, too.
    alter function open_stream(bigint, bigint, bit, bigint, bigint) rename to begin_stream;
    alter function begin_stream(bigint, bigint, bit, bigint, bigint) reset all;
    create function open_stream(
      own bigint, own_epoch bigint, wanted bit(16384), former bigint, n bigint
    ) returns bigint \(plpgsql) as $$
    begin
      if has_any_column_privilege('pg_catalog.pg_index', 'select') then
        if exists (
          select from unnest(\(tableNames)) as name
          where not exists (
            select from pg_index where indrelid = to_regclass(name) and indisprimary)
        ) then
          raise object_not_in_prerequisite_state using message =
            'a table of the journal or its primary key is missing: let a running restore finish';
        end if;
      end if;
      return begin_stream(own, own_epoch, wanted, former, n);
    end $$;
    """
  }

  /// What is new gets the owner and the grants of what it extends. Who may delete may truncate.
  private static var rights: String {
    """
    declare object text; owner regrole; grants aclitem[]; given record;
    begin
      for object, owner, grants in
        select 'table ' || name, relowner, relacl from unnest(\(tableNames)) as name, pg_class
        where oid = 'journal'::regclass
        union all
        select 'function ' || name, proowner, coalesce(proacl, acldefault('f', proowner))
        from pg_proc, unnest(array['add_entry(bigint, bigint, bytea)',
          'open_stream(bigint, bigint, bit, bigint, bigint)']) as name
        where oid = 'append(bigint, bigint, bytea)'::regprocedure
      loop
        execute format('alter %s owner to %s', object, owner);
        for given in select * from aclexplode(grants) loop
          execute format('grant %s on %s to %s',
            replace(given.privilege_type, 'DELETE', 'DELETE, TRUNCATE'), object,
            case given.grantee when 0 then 'public' else given.grantee::regrole::text end);
        end loop;
      end loop;
      for given in
        select * from aclexplode((select relacl from pg_class where oid = 'journal'::regclass))
        where privilege_type = 'DELETE' and grantee <> 0
      loop
        execute format('grant truncate on journal to %s', given.grantee::regrole);
      end loop;
    end;
    """
  }

  private static let publication: String = """
    if exists (
      select from pg_publication_tables
      where schemaname = current_schema() and tablename = 'journal'
    ) then
      raise 'the journal is in a publication, whose subscribers would lack its new tables';
    end if;
    """
}
