/// The tables and functions of one cluster; docs/internals/STORE.md explains them.
package struct StoreSchema: Sendable {
  package static let version: UInt64 = 1

  package let name: String
  /// The name as an identifier. It is never within a function's body, which it could end.
  let quoted: String
  /// That identifier as a string constant.
  let literal: String

  package init(_ name: String) throws(PostgresError) {
    guard (1...63).contains(name.utf8.count), !name.utf8.contains(where: { $0 < 0x20 }),
      !name.hasPrefix("pg_"), name != "$user"
    else {
      throw PostgresError(
        "the cluster's name is that of its schema, so it must have 1 to 63 bytes without control "
          + "characters, and not begin with pg_: choose another than \(name.debugDescription)",
        isLasting: true)
    }
    self.name = name
    quoted = "\"" + name.unicodeScalars.map { $0 == "\"" ? "\"\"" : String($0) }.joined() + "\""
    let escaped: [String] = quoted.unicodeScalars.map {
      String(repeating: String($0), count: $0 == "'" || $0 == "\\" ? 2 : 1)
    }
    literal = "E'\(escaped.joined())'"
  }

  /// Everything, as a script for an administrator.
  package var script: String {
    "begin;\ncreate schema if not exists \(quoted);\n\(contents)\ncommit;"
  }

  /// What is in the schema; for a transaction.
  var contents: String {
    [
      "set local search_path = \(quoted), pg_temp;", Self.tables, Self.sharedFunctions,
      Self.logFunctions, Self.journalFunctions,
      upgrades { [$0.statements] }.joined(separator: "\n\n"),
    ].joined(separator: "\n\n")
  }

  /// Tables that are mostly empty must not be planned for as if they stayed so.
  static let plpgsql: String =
    "language plpgsql set search_path from current set enable_seqscan = off set jit = off"

  private static let tables: String = """
    create sequence indexes cache 1;
    create table cluster (version bigint not null, epoch bigint not null);
    insert into cluster values (\(version), 0);
    create table leader (
      term bigint not null, beats bigint not null, last bigint not null, holder bigint not null,
      node bigint not null, peers bigint not null, address text not null);
    insert into leader values (0, 0, 0, 0, 0, 0, '');
    create table log (index bigint primary key, previous bigint not null, entry bytea not null);
    create table snapshot (index bigint not null, state bytea not null);
    insert into snapshot values (0, '');
    create table marks (client bigint not null) with (vacuum_truncate = false);
    create table heads (
      stream bigint primary key, number bigint not null, index bigint not null, sealed timestamptz
    ) with (fillfactor = 10, vacuum_truncate = false);
    create table streams (id bigint primary key, slots bit(16384) not null);
    create table journal (
      stream bigint, index bigint, entry bytea not null, primary key (stream, index)
    ) with (vacuum_truncate = false, toast.vacuum_truncate = false, toast_tuple_target = 8160);
    create table images (
      slot int, part int, index bigint not null, image bytea not null, primary key (slot, part)
    ) with (vacuum_truncate = false, toast.vacuum_truncate = false);
    alter table journal alter entry set storage external;
    alter table images alter image set storage external;
    -- Under a publication for all tables, those without a key can't be changed otherwise.
    alter table cluster replica identity full;
    alter table leader replica identity full;
    alter table snapshot replica identity full;
    alter table marks replica identity full;
    """

  private static let sharedFunctions: String = """
    -- Begins each write. The settings last until the commit has returned.
    create function begin_write() returns void language plpgsql as $$
    begin
      if current_setting('fsync') = 'off' then
        raise 'fsync is off, so a crash would lose acknowledged writes: turn it on';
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

    -- Writes something, so that the commit waits until the standby has all that was read. The lock
    -- keeps a client's repeated attempts from using up the connections while the standby is away.
    create function confirm(own bigint) returns void \(plpgsql) as $$
    declare mark tid;
    begin
      perform begin_write();
      perform pg_advisory_xact_lock(own);
      insert into marks values (own) returning ctid into mark;
      delete from marks where ctid = mark;
    end $$;

    -- Ends the connections of nodes that have stopped in the middle of a write, with its locks.
    create function unblock() returns bigint \(plpgsql) as $$
    begin
      return (
        select count(pg_terminate_backend(pid)) from pg_stat_activity
        where usename = session_user and datname = current_database()
          and wait_event in ('ClientRead', 'ClientWrite') and state_change < now() - interval '1s'
          and pid in (
            select pid from pg_locks where mode = 'RowExclusiveLock' and relation = any (
              array['cluster', 'leader', 'marks', 'heads', 'streams', 'images']::regclass[]))
          and pid not in ( -- a restore
            select pid from pg_locks
            where mode = 'ExclusiveLock' and relation = 'leader'::regclass));
    end $$;

    -- After a loss of data: no index that a client may have seen is given out again.
    create function skip_indexes(known bigint) returns bigint \(plpgsql) as $$
    begin
      perform begin_write();
      update cluster set epoch = epoch;
      return setval('indexes', greatest(known, nextval('indexes')) + (1 << 24));
    end $$;
    """
}
