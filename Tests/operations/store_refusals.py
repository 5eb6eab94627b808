"""Scenarios of store.py in which the database is up, and refuses locks, space or connections."""

import shutil
import signal
import subprocess
import time

from harness import PATIENCE_S, until
from store_cluster import HUB, RELAXED, expect
from store_faults import stop_before_sync
from store_maintenance import open_transaction
from store_servers import FOLDER, Bouncer, Server, run, url
from store_sessions import Sessions, are_done, spread

# Longer than a node may stall before it isn't ready.
REFUSAL_S = 6


def expect_reads_beside(cluster, node, ids, reason):
    """The node's writes are refused. It says why, stays ready, and nobody is declared down."""
    client = Sessions(cluster, [node], patience_s=1)

    def is_reported():
        client.put(ids, b"a")
        return reason in node.page("/ready")[1]

    until("/ready has the reason", is_reported)
    time.sleep(REFUSAL_S)
    Sessions(cluster, [node]).verify(ids, b"a")
    status, text = node.page("/ready")
    expect(status == 200 and text.startswith("ready, but") and reason in text, f"/ready: {text}")
    expect(node.metric("aloft_log_stalled_seconds") > 5, "the alert doesn't see the wait")
    logs = "".join(each.log() for each in cluster.nodes)
    expect("declared a node down" not in logs, "a node was declared down")


def refused_writes(cluster):
    """The journal is locked while only a follower writes, and then the tables' disk is full."""
    server, disk = Server(), FOLDER / "disk"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=16m", "none", disk)
    shutil.chown(disk, "nobody")
    server.sql(f"create tablespace small owner aloft location '{disk}'")
    server.sql("alter role aloft set default_tablespace = small")
    cluster.start(url(server), RELAXED, count=2)
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    client = Sessions(cluster, [follower])
    ids = client.create(5, b"a")
    psql = open_transaction(server, "begin; lock table aloft.journal")
    expect_reads_beside(cluster, follower, ids, "lock timeout")
    psql.communicate(timeout=PATIENCE_S)
    client.write(ids, b"a")
    large = client.create(1)
    subprocess.run(["cp", "/dev/zero", disk / "filler"], capture_output=True)
    hasty = Sessions(cluster, [follower], patience_s=1)
    until("the disk is full", lambda: not are_done(hasty.put(large, bytes(100_000))))
    expect_reads_beside(cluster, follower, ids, "No space left")
    (disk / "filler").unlink()
    client.write(ids, b"b")
    until("the node is ready", lambda: follower.page("/ready") == (200, "ready"))


def lock_without_connections(cluster):
    """After a lock's time-out a node replaces its connection, unless it can't get another: from
    the server, or from a pooler, which accepts the login and then stays silent."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)

    def locks_out():
        node = cluster.nodes[0]
        client = Sessions(cluster, [node])
        ids, before = client.create(1), node.metric("aloft_store_failures_total")
        psql = open_transaction(server, "begin; lock table aloft.journal")
        Sessions(cluster, [node], patience_s=1).put(ids, b"a")
        until("two time-outs", lambda: node.metric("aloft_store_failures_total") >= before + 2)
        psql.communicate(timeout=PATIENCE_S)
        client.write(ids, b"b")

    first = set(server.backends())
    locks_out()
    until("a connection is replaced", lambda: first - set(server.backends()))
    until("the former one is closed", lambda: len(server.backends()) == 3)
    server.sql("alter role aloft connection limit 0")
    locks_out()
    server.sql("alter role aloft connection limit -1")
    cluster.stop_all()
    cluster.start(url(Bouncer(server, pool_mode="session", default_pool_size=3)), RELAXED, count=1)
    locks_out()
    expect("hasn't responded" not in cluster.nodes[0].log(), "a connection was given up")


def join_without_connections(cluster):
    """A pool has two connections left. A node takes no slots with them, and says why. One without
    a weight needs only one."""
    server = Server()
    pooler = Bouncer(server, pool_mode="session", default_pool_size=5)
    cluster.start(url(pooler), RELAXED, count=1)
    first, client = cluster.nodes[0], Sessions(cluster, cluster.nodes)
    ids = client.create(20, b"a")
    second = cluster.launch().says("needs three connections")
    expect(len(first.members()) == 1 and second.page("/ready")[0] == 503, "it has joined")
    client.verify(ids, b"a")
    # The last node's connections are enough for its successor.
    first.stop()
    Sessions(cluster, [second.serves()]).verify(ids, b"a")
    front = cluster.launch(*cluster.words, "--weight=0").serves()
    Sessions(cluster, [front]).verify(ids, b"a")


def join_limit_after_joining(cluster):
    """A node in C is between two incarnations when the limit of its first join passes."""
    server, limit_s = Server(), 20
    cluster.start(url(server), count=2)
    program = cluster.compile("Tests/operations/store-joined.c", "-Wall", "-Werror")
    words = [(FOLDER / "key").read_text(), url(server), f"{HUB}:7000", str(limit_s * 1000)]
    node = subprocess.Popen([program, *words], stdin=subprocess.PIPE)
    limit = time.monotonic() + limit_s

    def has_slots():
        expect(node.poll() is None, "the node in C has stopped")
        rows = cluster.nodes[0].members()
        return any(row["name"] == "joined" and row["slots"] != "0" for row in rows)

    until("it joins", has_slots)
    node.send_signal(signal.SIGSTOP)
    until("it is declared down", lambda: not has_slots())
    time.sleep(max(0, limit - 5 - time.monotonic()))
    # It can read of its death, but nobody can admit it.
    psql = open_transaction(server, "begin; lock table aloft.log in share mode")
    node.send_signal(signal.SIGCONT)
    time.sleep(max(0, limit + 3 - time.monotonic()))
    psql.communicate(timeout=PATIENCE_S)
    until("it serves again", has_slots)
    node.communicate(timeout=PATIENCE_S)


def locked_log(cluster):
    """Leases go on while the leader's proposals have to wait, and those take effect afterwards."""
    server = Server()
    cluster.start(url(server), RELAXED, count=2)
    ids, client = spread(cluster, 10), Sessions(cluster)
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    psql = open_transaction(server, "begin; lock table aloft.log")
    drain = subprocess.Popen([cluster.program, "drain", follower.name, follower.control])
    before = follower.metric("aloft_store_failures_total")
    until("time-outs", lambda: follower.metric("aloft_store_failures_total") >= before + 4)
    client.write(ids, b"a")
    client.verify(ids, b"a")
    expect([node.page("/ready")[0] for node in cluster.nodes] == [200, 200], "a node isn't ready")
    psql.communicate(timeout=PATIENCE_S)
    drain.wait(PATIENCE_S)
    cluster.wait_for_owners([leader])
    logs = leader.log() + follower.log()
    expect("declared a node down" not in logs, "a node was declared down")


def short_statements(cluster):
    """A `statement_timeout` ends the wait for a stopped client's lock. That client is ended."""
    server = Server()
    server.sql("alter role aloft set statement_timeout = '900ms'")
    cluster.start(url(server), RELAXED, count=1)
    ids = spread(cluster, 1)
    with stop_before_sync(server, "update aloft.heads set number = number"):
        until("the lock", lambda: server.backends(where="query ~ '^update aloft.heads'"))
        Sessions(cluster).write(ids, b"a")


ALL = [refused_writes, lock_without_connections, join_without_connections, join_limit_after_joining]
ALL += [locked_log, short_statements]
