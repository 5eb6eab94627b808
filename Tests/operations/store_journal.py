"""Scenarios of store.py about the journal's segments, which are truncated in turn."""

import os
import subprocess

from harness import PATIENCE_S, until
from store_cluster import RELAXED, expect
from store_maintenance import open_transaction
from store_schema import FIRST_REVISION, fails
from store_servers import Bouncer, Server, private_file, program, run, url
from store_sessions import Sessions, spread
from store_settings import works

MIB = 1 << 20
SEGMENTS = "schemaname = 'aloft' and relname ~ '^journal(_[0-9])?$'"
STATE_BYTES = 50_000


def journal_mib(server):
    sizes = f"select sum(pg_table_size(relid)) from pg_stat_user_tables where {SEGMENTS}"
    return int(server.sql(sizes)) / MIB


class Churn:
    """Writes a few sessions again and again, so that nearly all entries get trimmed."""

    def __init__(self, cluster, nodes=(), ids=None):
        self.client = Sessions(cluster, nodes)
        self.ids, self.state = ids or self.client.create(4), b""

    def write(self, mib):
        for _ in range(mib * MIB // (len(self.ids) * STATE_BYTES)):
            self.state = os.urandom(STATE_BYTES)
            self.client.write(self.ids, self.state)

    def until_short(self, server, mib=16):
        until(
            f"the journal has under {mib} MiB", lambda: self.write(1) or journal_mib(server) < mib
        )


def await_first_trim(server, owners=1):
    """Later writes stay in the journal until it has 4 MiB."""
    count = "select count(*) from aloft.journal_trims join aloft.heads using (stream)"
    until("a trim", lambda: server.sql(f"{count} where sealed is null") == str(owners))


def journal_levels_off(cluster):
    """Without autovacuum, behind a pooler and with a standby, a trim logs and leaves nothing."""
    server = Server(autovacuum="off")
    server.add_standby(1)
    cluster.start(url(Bouncer(server)), RELAXED, count=1)
    churn = Churn(cluster)
    churn.write(5)
    before = server.sql("select pg_current_wal_lsn()")
    for _ in range(12):
        churn.write(3)
        server.sql("checkpoint")
    cost = float(server.sql(f"select pg_current_wal_lsn() - '{before}'")) / (36 * MIB)
    expect(cost < 1.4, f"a written byte costs {cost:.2f} in the write-ahead log")
    churn.until_short(server)
    cluster.replace_all()
    Sessions(cluster).verify(churn.ids, churn.state)


def export_snapshot(server):
    """A psql that holds a snapshot and no lock, as pg_dump does at first, and its name."""
    psql = subprocess.Popen(server.psql(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    psql.stdin.write("begin isolation level repeatable read; select pg_export_snapshot();\n")
    psql.stdin.flush()
    return psql, psql.stdout.readline().strip()


def older_snapshots(cluster):
    """TRUNCATE would empty a table for them. Their dumps are whole, also on a standby."""
    server = Server(wal_receiver_status_interval="1s")
    standby = Server(1, server, hot_standby_feedback="on", wal_receiver_status_interval="1s")
    cluster.start(url(server), RELAXED, count=1)
    churn, client = Churn(cluster), Sessions(cluster)
    ids = client.create(20)
    await_first_trim(server)
    for name, source in ("primary", server), ("standby", standby):
        client.write(ids, name.encode())
        standby.catch_up(server)
        psql, snapshot = export_snapshot(source)
        churn.write(24)
        spent = "select 1 from aloft.journal_segments where marked > spent"
        until("a segment waits for the snapshot", lambda q=spent: server.sql(q))
        dump = source.tool("pg_dump", f"--snapshot={snapshot}", "aloft")
        psql.communicate(timeout=PATIENCE_S)
        server.sql(f"create database {name}_copy owner aloft")
        server.sql(dump, f"{name}_copy")
        churn.until_short(server)
    cluster.stop_all()
    for name in "primary", "standby":
        cluster.start(url(server, database=f"{name}_copy"), RELAXED, count=1)
        Sessions(cluster).verify(ids, name.encode())
        cluster.stop_all()


def dump_under_way(cluster):
    """While pg_dump has its locks, writes and loads go on. Then the space comes back."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    churn = Churn(cluster)
    churn.write(2)
    dump = [program("pg_dump"), *server.login, "aloft"]
    with subprocess.Popen(dump, stdout=subprocess.PIPE) as unread:
        until("the dump waits", lambda: server.backends(where="wait_event = 'ClientWrite'"))
        churn.write(24)
        cluster.launch()
        cluster.wait_for_owners()
        churn.client.verify(churn.ids, churn.state)
        expect(journal_mib(server) > 24, "entries have gone under the dump")
        unread.communicate(timeout=PATIENCE_S)
    expect(unread.returncode == 0, "the dump has failed")
    expect("has a fault" not in "".join(node.log() for node in cluster.nodes), "a call has failed")
    churn.until_short(server, 24)


def locked_vacuum(cluster):
    """A vacuum that skips a locked table is no fault of the store."""
    server = Server(autovacuum="off")
    cluster.start(url(server), RELAXED, count=1)
    psql, _ = export_snapshot(server)
    churn = Churn(cluster)
    spent = "select 1 from aloft.journal_segments where spent is not null"
    until("a segment waits for the snapshot", lambda: churn.write(2) or server.sql(spent))
    lock = "begin; lock aloft.journal_segments in share update exclusive mode; select pg_sleep(0.5)"
    log = server.data.with_suffix(".log")
    until("a vacuum is skipped", lambda: server.sql(lock) or "skipping vacuum" in log.read_text())
    psql.communicate(timeout=PATIENCE_S)
    churn.until_short(server)
    expect("vacuum" not in cluster.nodes[0].log(), "the node has reported the skipped vacuum")


def maintained_journal(cluster):
    """From PostgreSQL 17 on, a role with all rights on the tables needs no autovacuum."""
    server = Server(autovacuum="off")
    if int(server.sql("show server_version_num")) < 170_000:
        return
    server.sql(f"""
        {run(cluster.program, "store-schema")}
        grant usage on schema aloft to aloft; grant all on all tables in schema aloft to aloft;
        grant all on all sequences in schema aloft to aloft; alter database aloft owner to admin""")
    cluster.start(url(server), RELAXED, count=1)
    churn = Churn(cluster)
    churn.write(24)
    churn.until_short(server)


def quiet_owner(cluster):
    """An owner that writes too little to trim has entries in each segment. They are moved."""
    server = Server()
    cluster.start(url(server), RELAXED, count=2)
    busy, quiet = cluster.nodes
    churn, client = Churn(cluster, [busy]), Sessions(cluster, [quiet])
    ids = client.create(3)
    await_first_trim(server, owners=2)
    written = 0

    def are_moved():
        nonlocal written
        written += 1
        expect(all(each.status == 0 for each in client.append(ids, b"a")), "an append has failed")
        churn.write(2)
        return written > 28 and journal_mib(server) < 44

    until("segments are emptied beside its entries", are_moved)
    cluster.replace_all()
    Sessions(cluster).verify(ids, b"a" * written)


def awaited_replay(cluster):
    """With remote_apply, a standby's lock on the journal holds up no commit."""
    server = Server(synchronous_commit="remote_apply")
    standby = server.add_standby(1)
    standby.set("max_standby_streaming_delay", "-1")
    cluster.start(url(server), RELAXED, count=1)
    churn = Churn(cluster)
    psql = open_transaction(standby, "begin; lock aloft.journal in access share mode")
    churn.write(24)
    psql.communicate(timeout=PATIENCE_S)
    expect(psql.returncode == 0, "the standby has ended its transaction")
    churn.client.verify(churn.ids, churn.state)


def aged_journal(cluster):
    """The owner's migration waits for a decision about subscribers, and copies the grants. The
    space that deletions have left comes back, also for a role that may not vacuum."""
    server = Server(autovacuum_naptime="1s", wal_level="logical")
    server.sql(f"""
        {FIRST_REVISION.read_text()}
        create role reader; grant usage on schema aloft to aloft, reader;
        grant update on aloft.indexes to aloft; grant select on aloft.journal to reader;
        grant select, insert, update, delete on all tables in schema aloft to aloft;
        alter database aloft owner to admin;
        alter table aloft.journal set (toast.autovacuum_enabled = false)""")
    cluster.start(url(server), RELAXED, count=1)
    churn = Churn(cluster)
    churn.write(24)
    expect(journal_mib(server) > 20, "the journal hasn't aged")
    script = run(cluster.program, "store-schema", "--upgrade").encode()
    until(
        "the migration gets its locks",
        lambda: not subprocess.run(server.psql(), input=script, capture_output=True).stderr,
    )
    server.sql("set role reader; table aloft.journal_5")
    fails(server, "set role reader; truncate aloft.journal_5", "permission denied")
    churn.until_short(server)
    cluster.replace_all()
    Sessions(cluster).verify(churn.ids, churn.state)


def published_journal(cluster):
    """A node adds no tables of which a subscriber would know nothing."""
    server = Server(wal_level="logical")
    server.sql(f"set role aloft; {FIRST_REVISION.read_text()}")
    server.sql("create publication move for all tables")
    works(cluster, url(server)).says("stays at revision 2").says("publication").stop()
    server.sql("drop publication move")
    works(cluster, url(server)).stop()
    expect(server.sql("select aloft.revision()") == "3", "the schema isn't up to date")


def half_restored_journal(cluster):
    """While pg_restore fills a segment, no stream is opened: also not by the former release."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    churn = Churn(cluster)
    churn.write(6)
    ids = spread(cluster, 20, b"a")
    cluster.nodes[0].kill()
    server.tool("pg_dump", "-Fc", "-f", "dump", "aloft")
    server.sql("create database new owner aloft")
    items = run(program("pg_restore"), "-l", "dump").splitlines()
    late = [each for each in items if "journal_1" in each and " TABLE aloft " not in each]

    def restore(chosen):
        listed = private_file("list", "\n".join(chosen))
        run(program("pg_restore"), *server.login, "-dnew", "-L", listed, "dump")

    restore(each for each in items if each not in late)
    node = cluster.launch(f"--store={url(server, database='new')}", RELAXED).says("journal_1")
    opening = "select aloft.open_stream(1, 1 << 30, 0::bit(16384), 0, 0)"
    refused = subprocess.run([*server.psql("new"), "-c", opening], capture_output=True, text=True)
    expect("running restore" in refused.stderr, f"a stream is opened: {refused.stdout}")
    restore(late)
    Sessions(cluster, [node.serves()]).verify(ids, b"a")


BUSY = [journal_levels_off, older_snapshots, dump_under_way, quiet_owner, aged_journal]
ALL = [published_journal, half_restored_journal, awaited_replay, locked_vacuum, maintained_journal]
