"""Scenarios of store.py about much data: shares, memory, and the server's time limits."""

import os
import re
import signal
import subprocess
import time
from pathlib import Path

from harness import PATIENCE_S, ROOT, member_rows, until
from store_cluster import RELAXED, expect
from store_embedded import WITNESS, EmbeddedNode
from store_servers import FOLDER, Relay, Server, run, spawn, url
from store_sessions import Sessions, are_done, spread


def wait_for_shares(cluster, count):
    """Until no node holds more than 1.25 times its share of so many sessions."""

    def are_even():
        held = [node.metric("aloft_store_sessions_held") for node in cluster.nodes]
        return sum(held) >= count and max(held) < 1.25 * count / len(held)

    until("each node holds its share", are_even)


def add_nodes(cluster):
    """Two nodes are added to a full one. They take their shares, and sessions can grow again."""
    cluster.start(url(Server()), "--session-memory=32MiB", RELAXED, count=1)
    ids = spread(cluster, 2050, bytes(16000))
    cluster.launch()
    cluster.launch()
    cluster.wait_for_owners()
    wait_for_shares(cluster, len(ids))
    Sessions(cluster).write(ids[::10], bytes(24000))


def backup_memory(cluster):
    """A backup of 229 MiB in few sessions isn't held in memory at once."""
    cluster.start(url(Server()), "--session-memory=1GiB", RELAXED, count=1)
    spread(cluster, 400, os.urandom(600_000))
    node = cluster.nodes[0]
    status = Path(f"/proc/{node.process.pid}/status")

    def peak_mib():
        return int(re.search(r"VmHWM:\s*(\d+)", status.read_text())[1]) >> 10

    before = peak_mib()
    run(cluster.program, "backup", "backup", node.control)
    expect(os.path.getsize("backup") > 400 * 600_000, "the backup lacks sessions")
    expect((more := peak_mib() - before) < 128, f"the backup takes {more} MiB more")


def ready_unserved(cluster):
    """A node that lacks the memory for its slots says so at /ready, until more nodes come."""
    cluster.start(url(Server()), RELAXED, count=1)
    ids = spread(cluster, 2000, bytes(8000))[::10]
    cluster.stop_all()
    node = cluster.launch(*cluster.words, "--session-memory=4MiB").serves()
    until("/ready names the memory", lambda: "memory" in node.page("/ready")[1])
    expect(not are_done(Sessions(cluster, patience_s=1).get(ids)), "all sessions are served")
    cluster.launch("--weight=900", *cluster.words).serves()
    Sessions(cluster).verify(ids, bytes(8000))
    until("the node is ready", lambda: node.page("/ready") == (200, "ready"))


def statement_timeout(cluster):
    """A dead node's 60 MB take three seconds to load, and a statement may take two."""
    server, state = Server(), os.urandom(60_000)
    server.sql("alter role aloft set statement_timeout = '2s'")
    link = Relay(server.host, server.port, rate=20e6)
    cluster.start(url(link), "--session-memory=1GiB", RELAXED, count=2)
    ids = spread(cluster, 1000, state)
    cluster.nodes[1].kill()
    Sessions(cluster, cluster.nodes, patience_s=3).verify(ids[::20], state)
    until("the survivor is ready", lambda: cluster.nodes[0].page("/ready") == (200, "ready"))


def slow_backup(cluster):
    """The reader of a backup pauses for longer than a transaction may be idle."""
    server = Server()
    server.sql("alter role aloft set idle_in_transaction_session_timeout = '1s'")
    cluster.start(url(server), RELAXED, count=1)
    spread(cluster, 600, os.urandom(50_000))
    command = ["timeout", str(PATIENCE_S), cluster.program, "backup", cluster.nodes[0].control]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as backup:
        size = len(backup.stdout.read(1_000_000))
        time.sleep(3)
        size += len(backup.stdout.read())
    expect(backup.returncode == 0 and size > 600 * 50_000, f"the backup ends at {size} bytes")


def writers(cluster):
    """Nodes come, write to each session and end, as in deploys. What the sessions remember of them
    counts as their memory."""
    store = url(Server())
    cluster.start(store, RELAXED, count=1)
    node, ids = cluster.nodes[0], spread(cluster, 2000 if cluster.is_long else 50, b"a small state")

    def sizes():
        run(cluster.program, "backup", "backup", node.control)
        return os.path.getsize("backup"), node.metric("aloft_session_memory_bytes")

    before, count = sizes(), 16 if cluster.is_long else 3
    for _ in range(count):
        writer = EmbeddedNode(cluster, store, role=WITNESS).joins()
        writer.write([each for each in ids for _ in range(2)], b"a small state")
        writer.stop()
    stored, counted = ((new - old) / len(ids) for old, new in zip(before, sizes(), strict=True))
    print(
        f"  {count} writers add {stored:.0f} bytes to a session's backup, and {counted:.0f} count"
    )
    expect(counted >= stored > 40 * count, "the writers don't count, or aren't stored")


def many_cores(cluster):
    """The nodes of POSTGRESQL.md's recipe share the sessions and writes, and survive a death."""
    page = (ROOT / "docs/operating/POSTGRESQL.md").read_text()
    recipe = re.search(r"with 16 cores.*?```sh\n(.*?)```", page, re.S)[1]
    store = f"'{url(Server())}' {RELAXED} --plaintext-off-loopback"
    recipe = recipe.replace("postgresql:///aloft", store)
    path = {"PATH": f"{cluster.programs}:{os.environ['PATH']}"}
    spawn("nodes", "bash", "-c", f"{recipe}echo $! >last; wait", env=os.environ | path)

    def ask(number, command):
        words = [cluster.program, command, f"--control={FOLDER}/node{number}.sock"]
        return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S).stdout

    def figures(name):
        return [int(re.search(rf"^{name} (\d+)", ask(n, "metrics"), re.M)[1]) for n in numbers]

    def has_shares(number):
        return [row["slots"] for row in member_rows(ask(number, "members"))].count("4096") == 4

    numbers = range(1, 5)
    until("four nodes share the slots", lambda: all(map(has_shares, numbers)))
    doors = [f"127.0.0.1:710{number}" for number in numbers]
    ids = [each for door in doors for each in Sessions(cluster, doors=[door]).create(200)]
    expect(max(figures("aloft_store_sessions_held")) < len(ids) / 2, "one node has most sessions")
    client, before = Sessions(cluster, doors=doors), figures("aloft_session_entries_total")
    client.write(ids, b"written")
    after = figures("aloft_session_entries_total")
    expect(all(map(int.__gt__, after, before)), "a node stores no writes")
    os.kill(int(Path("last").read_text()), signal.SIGKILL)
    client.verify(ids, b"written")


ALL = [
    statement_timeout,
    backup_memory,
    add_nodes,
    ready_unserved,
    slow_backup,
    writers,
    many_cores,
]
