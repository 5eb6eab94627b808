/// Changes of the schema that nodes of earlier releases keep working with.
///
/// Each raises the *revision*, which they don't look at, and leaves the *version*, which they do.
/// One that adds a table has to copy the grants, and one that adds a column would stop subscribers.
extension StoreSchema {
  /// Statements of PL/pgSQL that raise the revision by one.
  struct Migration {
    let statements: String
    /// What precedes and follows them in a schema that isn't new.
    var before: String = ""
    var after: String = ""
    /// Raises an error if it needs an administrator's decision.
    var hindrance: String = ""
  }

  /// That of a schema with all migrations.
  package static var revision: UInt64 { UInt64(migrations.count) + 1 }

  /// The key of the lock under which schemas are made and changed: "aloft".
  static let lockKey: UInt64 = 0x61_6c6f_6674

  /// For an administrator. It may be run at any time, and more than once.
  package var upgradeScript: String {
    let steps: [String] = upgrades { [$0.before, $0.statements, $0.after] }
    return (steps + ["set local search_path = \(quoted), pg_temp;\n\(Self.rebinding)"])
      .map { "begin;\n\($0)\ncommit;" }.joined(separator: "\n\n")
  }

  /// For a node, each in a transaction of its own.
  var unattendedUpgrades: [String] {
    upgrades { [$0.hindrance, $0.before, $0.statements, $0.after] }
  }

  /// Whether a row of `pg_proc` is one of the functions that have the schema's name as a setting.
  static let isBoundFunction: String = """
    proname || '/' || pronargs in ('confirm/1', 'unblock/0', 'skip_indexes/1', 'follow/3',
      'seize/7', 'propose/7', 'has_lost/2', 'lacks_image/2', 'open_stream/5', 'append/3',
      'put_images/4', 'store_images/8', 'trim_journal/7', 'load_slots/1')
    """

  private static let rebinding: String = """
    -- The functions of a schema that was renamed still have the former name.
    do $$ declare bound regprocedure; begin
    for bound in select oid from pg_proc
      where pronamespace = quote_ident(current_schema())::regnamespace and
      \(isBoundFunction)
    loop
      execute format('alter function %s set search_path from current', bound);
    end loop;
    end $$;
    """

  /// For each migration, what applies these of its parts if the schema lacks it; for a transaction.
  /// Running nodes queue behind its locks, so it gives up before their leases end.
  func upgrades(_ parts: (Migration) -> [String]) -> [String] {
    zip(2..., Self.migrations).map { revision, migration in
      """
      set local search_path = \(quoted), pg_temp;
      set local lock_timeout = '2s';
      select pg_advisory_xact_lock(\(Self.lockKey));
      set local lock_timeout = '100ms';
      do $migration$ begin
      if \(Self.revisionQuery(schema: "quote_ident(current_schema())")) >= \(revision)
      then return; end if;
      \(parts(migration).filter { !$0.isEmpty }.joined(separator: "\n\n"))
      create or replace function revision() returns int language sql as 'select \(revision)';
      end $migration$;
      """
    }
  }

  /// Reads the function's text, because the first revision has no such function to call.
  static func revisionQuery(schema: String) -> String {
    """
    coalesce((select substring(prosrc from '[0-9]+')::bigint from pg_proc
      where proname = 'revision' and pronargs = 0 and pronamespace = \(schema)::regnamespace), 1)
    """
  }

  /// In order. One that was released is never changed.
  private static let migrations: [Migration] = [Migration(statements: second), segmentsMigration]

  private static let second: String = """
    lock table cluster, heads, leader, log, snapshot in share row exclusive mode;

    -- A dump that is loaded over the schema must not add second rows.
    create unique index if not exists cluster_one_row on cluster ((true));
    create unique index if not exists leader_one_row on leader ((true));
    create unique index if not exists snapshot_one_row on snapshot ((true));

    -- For nodes of earlier releases, which don't check the sequence.
    create or replace function refuse_index() returns trigger language plpgsql as $$
    begin
      raise object_not_in_prerequisite_state using message =
        'the sequence is behind the stored indexes: a node of the latest release raises it';
    end $$;
    create or replace trigger ascending after update on heads
      for each row when (new.index < old.index) execute function refuse_index();
    create or replace trigger ascending after insert on log
      for each row when (new.index <= new.previous) execute function refuse_index();

    create or replace function begin_write() returns void language plpgsql as $$
    begin
      if current_setting('fsync') = 'off'
        and current_setting('aloft.replicated', true) is distinct from 'true' then
        raise 'fsync is off, so a crash would lose acknowledged writes: turn it on, %',
          'or declare with store-replicated that the provider keeps commits by other means';
      elsif current_setting('synchronous_commit') = 'off' then
        raise 'synchronous_commit is off, so a crash would lose acknowledged writes: %',
          format('alter role %I set synchronous_commit = on', session_user);
      elsif current_setting('transaction_isolation') <> 'read committed' then
        raise 'transactions must be read committed: %', format(
          'alter role %I set default_transaction_isolation = ''read committed''', session_user);
      end if;
      perform set_config('lock_timeout', '1s', true),
        set_config('client_min_messages', 'warning', true);
    end $$;
    """
}
