"""Scenarios of store.py in which an administrator renames, tunes or rewrites what is stored."""

import os
import subprocess
import time

from harness import PATIENCE_S, until
from store_cluster import RELAXED, expect
from store_servers import Server, run, url
from store_sessions import Sessions, spread
from store_settings import PLAIN, refuses


def open_transaction(server, statements):
    """A psql that has run these statements, and waits for more."""
    psql = subprocess.Popen(server.psql(), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    psql.stdin.write(f"{statements}; set application_name = 'held';\n".encode())
    psql.stdin.flush()
    until("the transaction", lambda: server.backends(where="application_name = 'held'"))
    return psql


def altered_schema(cluster):
    """A copy under another name must not write to the original. Tuning that would lose writes is
    refused. Each error's advice works."""
    server, name = Server(), '--cluster=Old, "copy"'
    cluster.start(url(server), RELAXED, count=1)
    ids = spread(cluster, 5, b"a")
    cluster.stop_all()
    dump, copy = server.tool("pg_dump", "aloft"), '"Old, ""copy"""'
    server.sql(f"alter schema aloft rename to {copy};\n{dump}")
    original = server.sql("table aloft.leader; table aloft.heads")
    refuses(cluster, "was renamed", url(server), PLAIN, name)
    server.sql(run(cluster.program, "store-schema", "--upgrade", name))
    for subject, harm, cure in [
        (f"alter table {copy}.journal", "set unlogged", "set logged"),
        (f"alter sequence {copy}.indexes", "cache 100", "cache 1"),
    ]:
        server.sql(f"{subject} {harm}")
        refuses(cluster, f"`{subject} {cure}`", url(server), PLAIN, name)
        server.sql(f"{subject} {cure}")
    cluster.start(url(server), RELAXED, name, count=1)
    Sessions(cluster).write(ids, b"b")
    cluster.stop_all()
    cluster.launch().serves()
    Sessions(cluster).verify(ids, b"b")
    expect(server.sql("table aloft.leader; table aloft.heads") == original, "the original changed")


def rewritten_table(cluster):
    """A table that ALTER TABLE has rewritten looks empty to earlier snapshots. A backup that has
    waited for that still has all sessions."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    # Sessions of the first second would get images, and not stay in the journal.
    time.sleep(2)
    spread(cluster, 20, os.urandom(5000))
    psql = open_transaction(server, "begin; lock table aloft.journal")
    backup = subprocess.Popen([cluster.program, "backup", "backup", cluster.nodes[0].control])
    waits = "wait_event = 'relation' and query ~ 'repeatable read|as entries'"
    until("the backup waits", lambda: server.backends(where=waits))
    rewrite = b"alter table aloft.journal alter entry type bytea using entry || ''; commit"
    psql.communicate(rewrite, PATIENCE_S)
    expect(psql.returncode == 0 and backup.wait(PATIENCE_S) == 0, "the rewrite or backup fails")
    expect((size := os.path.getsize("backup")) > 20 * 5000, f"the backup has {size} bytes")


def failed_backup(cluster):
    """A backup whose connection is ended midway has the database's reason, and the next works."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    spread(cluster, 400, os.urandom(50_000))
    command = [cluster.program, "backup", cluster.nodes[0].control]
    backup = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    until("the backup waits", lambda: server.backends(where="query = 'select'"))
    server.backends("pg_terminate_backend(pid, 60000)", "query = 'select'")
    begun, error = backup.communicate(timeout=PATIENCE_S)
    expect(begun and backup.returncode > 0, "the backup hasn't failed midway")
    expect(b"the store can't be read" in error and b"connection" in error, f"it says {error}")
    run(*command, "backup")


def dead_rows(cluster):
    """Heartbeats don't read the rows that an old snapshot keeps, and find a row that has moved."""
    server = Server(autovacuum="off")
    cluster.start(url(server), count=1)
    ids, node = spread(cluster, 5), cluster.nodes[0]
    psql = open_transaction(server, "begin isolation level repeatable read; select 1")
    server.sql("set synchronous_commit = off;" + "update aloft.leader set node = node;" * 1500)

    def counts():
        question = "select n_tup_upd, seq_scan from pg_stat_user_tables where relname = 'leader'"
        return [int(each) for each in server.sql(question).split("|")]

    def scans_are_rare():
        beats, scans = counts()
        later = until("heartbeats", lambda: (now := counts())[0] >= beats + 40 and now)
        return later[1] - scans < (later[0] - beats) / 4

    until("heartbeats scan no table", scans_are_rare)
    psql.communicate(timeout=PATIENCE_S)
    server.sql("vacuum full aloft.leader")
    beats = server.sql("select beats from aloft.leader")
    until("heartbeats", lambda: server.sql(f"select 1 from aloft.leader where beats > {beats} + 9"))
    Sessions(cluster, [node]).write(ids, b"a")


def foreign_objects(cluster):
    """An administrator keeps other things in the schema. They would fail each of the node's checks
    if they were its own."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    ids = spread(cluster, 5, b"a")
    server.sql("""
        create unlogged table aloft.images_before as table aloft.images;
        create view aloft.terms as select term from aloft.leader;
        create sequence aloft.tickets cache 100;
        create function aloft.append(text) returns int set search_path = public return 1;
        create function aloft.revision(int) returns int language sql as 'select 99';
        create subscription feed connection '' publication feed with (connect = false);
        insert into pg_subscription_rel
        select oid, 'aloft.images_before'::regclass, 'i' from pg_subscription""")
    server.backends("pg_terminate_backend(pid, 60000)")
    Sessions(cluster, [cluster.launch().serves()]).verify(ids, b"a")
    server.sql(run(cluster.program, "store-schema", "--upgrade"))
    settings = server.sql(
        "select proconfig from pg_proc where oid = 'aloft.append(text)'::regprocedure"
    )
    expect(
        settings == "{search_path=public}", f"the upgrade has set {settings} for another function"
    )


def locked_tables(cluster):
    """Tables that writes don't need are locked, as by VACUUM FULL. Then the nodes' connections are
    replaced, as a proxy does. They serve what they have."""
    server = Server()
    cluster.start(url(server), RELAXED, count=2)
    ids, client = spread(cluster, 10), Sessions(cluster, cluster.nodes)
    for tables in "images", "images, streams, cluster":
        client.write(ids, b"a")
        psql = open_transaction(server, f"begin; set local search_path = aloft; lock {tables}")
        server.backends("pg_terminate_backend(pid, 60000)")
        client.write(ids, tables.encode())
        client.verify(ids, tables.encode())
        psql.communicate(timeout=PATIENCE_S)


ALL = [altered_schema, rewritten_table, failed_backup, dead_rows, foreign_objects, locked_tables]
