"""Scenarios of store.py in which nodes, servers and the network fail."""

import shutil
import socket
import statistics
import struct
import subprocess
import time

from harness import PATIENCE_S, until
from store_cluster import HUB, expect
from store_servers import FOLDER, PASSWORD, Bouncer, Server, private_file, run, url

IN_SYNC_WAIT = "wait_event = 'SyncRep'"


def failovers(cluster):
    """The primary is killed, or vanishes; at times with commits that only it has. A third server
    follows the standby, so that the new primary has a synchronous standby at once."""
    primary = Server()
    standby = primary.add_standby(1)
    standby.set("synchronous_standby_names", "standby")
    third = Server(2, standby)
    cluster.start(url(third, primary, standby))
    waits = {}
    with cluster.load() as load, cluster.attached():
        for number in range(20 if cluster.is_long else 3):
            if number % 2 == 1:
                primary.hold_replication()
                until(
                    "a wait", lambda p=primary: p.backends("pg_cancel_backend(pid)", IN_SYNC_WAIT)
                )
            end = primary.vanish if number % 4 == 2 else primary.kill
            end()
            promoted_at = time.monotonic()
            standby.promote()
            load.goes_on()
            waits.setdefault(end.__name__, []).append(load.waits_since(promoted_at))
            primary, standby, third = standby, third, Server(primary.number, third)
    for kind, rounds in waits.items():
        for name, pick in ("the first write", min), ("every writer's", max):
            times = list(map(pick, rounds))
            figures = f"median {statistics.median(times):.2f} s, at most {max(times):.2f} s"
            print(f"  {len(times)} times {kind}, from pg_promote() to {name}: {figures}")


def standby_away(cluster):
    """Commits wait, for longer than clients have to return. No session expires, not even those of a
    node in a C program, and attempts don't use up the connections."""
    primary = Server()
    standby = primary.add_standby(1)
    cluster.start(url(primary))
    store, password = f"host={primary.host} user=aloft", private_file("password", PASSWORD)
    in_c = cluster.attached("node", (FOLDER / "key").read_text(), store, f"{HUB}:7000", password)
    with cluster.load() as load, cluster.attached(), in_c:
        standby.kill()
        cluster.says("synchronous standby")
        time.sleep(60 if cluster.is_long else 7)
        expect(len(primary.backends(where=IN_SYNC_WAIT)) <= 16, "abandoned commits pile up")
        cluster.nodes[0].stop()
        standby.start()
        load.goes_on()


def former_primary(cluster):
    """The standby is promoted while the primary still runs. Nothing is loaded from that one."""
    primary = Server()
    standby = primary.add_standby(1)
    cluster.start(url(primary, standby), "--store-replicated")
    with cluster.load() as load:
        standby.promote()
        load.goes_on()
        cluster.nodes[0].kill()
        load.goes_on()
        primary.kill()


def poolers(cluster):
    """Each server has a pgbouncer, which goes on describing it as it was before the failover."""
    primary = Server()
    standby = primary.add_standby(1)
    cluster.start(url(Bouncer(primary), Bouncer(standby)), "--store-replicated")
    with cluster.load():
        primary.kill()
        standby.promote()
    logs = "".join(node.log() for node in cluster.nodes)
    expect("prepared statement" not in logs, "a statement was prepared behind the pooler")


def lost_writes(cluster):
    """An asynchronous standby is promoted. Nodes report the loss, and no version is used again."""
    primary = Server()
    standby = primary.add_standby(1, is_synchronous=False)
    cluster.start(url(primary, standby), "--store-replicated", "--timing=relaxed", count=1)
    node = cluster.nodes[0]
    with cluster.connect() as client:
        for loses_member in False, True:
            session = client.create(b"a")
            standby.catch_up(primary)
            primary.hold_replication()
            seen = max(int(client.ask("append", session, "62")[1][1]) for _ in range(100))
            if loses_member:
                cluster.launch().serves().stop()
            # A busy node may change the log by itself, as when it needs a longer lease.
            primary.sql("alter role aloft nologin")
            primary.backends("pg_terminate_backend(pid, 60000)")
            logs = {each.sql("select last from aloft.leader") for each in (primary, standby)}
            primary.kill()
            standby.promote()
            if len(logs) == 1:
                client.create()
                node.says("has lost writes")
            else:
                expect(node.wait() != 0 and "start the node again" in node.log(), "no report")
                node = cluster.launch().serves()
            until("what is left", lambda s=session: client.read(s) == (0, b"a"))
            expect(int(client.ask("append", session, "63")[1][1]) > seen, "a version is used again")
            primary, standby = standby, standby.add_standby(primary.number, is_synchronous=False)


def lost_images(cluster):
    """A server that has all entries, and lacks images, is found out before its journal is cut."""
    server = Server()
    cluster.start(url(server), "--store-replicated", count=1)
    with cluster.connect() as client:
        # Enough for the node to store images by itself.
        session = client.create()
        for _ in range(1000):
            client.ask("put", session, "00" * 4000)
    until("images", lambda: server.sql("select slot from aloft.images"))
    server.sql("delete from aloft.images")
    cluster.launch()
    cluster.says("has lost writes")


def cut_leader(cluster):
    """The leader loses the database, and then one loses the other nodes. Those take over."""
    server = Server()
    cluster.start(url(server), "--store-replicated")
    with cluster.load() as load:
        for is_from_database in True, False:
            leader = cluster.leader()
            others = [node for node in cluster.nodes if node is not leader]
            for each in [server] if is_from_database else others:
                leader.ip("route", "add", "blackhole", each.host)
            cluster.wait_for_owners(others)
            load.goes_on()
            leader.ip("route", "flush", "type", "blackhole")
            cluster.wait_for_owners()


def stop_before_sync(server, statement):
    """Returns the connection of a client that has sent all of a statement but its last message."""

    def message(kind, body):
        return kind + struct.pack(">I", 4 + len(body)) + body

    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(PATIENCE_S)
    connection.connect(f"{FOLDER}/.s.PGSQL.{server.port}")
    messages = [(b"", b"\0\3\0\0user\0aloft\0\0"), (b"P", b"\0" + statement.encode() + bytes(3))]
    messages += [(b"B", bytes(8)), (b"E", bytes(5)), (b"H", b"")]
    connection.sendall(b"".join(message(*each) for each in messages))
    return connection


def errors(cluster):
    """Locks of stopped clients, rollbacks, restarts and a read-only server pass by themselves."""
    server = Server()
    cluster.start(url(server), "--store-replicated")
    with cluster.load() as load:
        for change in "leader set beats = beats", "heads set number = number":
            with stop_before_sync(server, f"update aloft.{change}") as connection:
                expect(b"57P01" in connection.makefile("rb").read(), "the blocker wasn't ended")
            load.goes_on()
        server.sql("""
            set role aloft; create sequence public.calls;
            create function fail() returns trigger language plpgsql as $$
            declare code text := (array['40001', '40P01', '55P03', '57014', '25006', '08006'])[
              nextval('public.calls')];
            begin
              if code is not null then raise 'injected %', code using errcode = code; end if;
              return null;
            end $$;
            create constraint trigger fail after update on aloft.heads initially deferred
            for each row execute function fail()""")
        cluster.says("injected 08006")
        load.goes_on()
        server.set("default_transaction_read_only", "on")
        cluster.says("read-only")
        server.set("default_transaction_read_only", "off")
        load.goes_on()
        server.kill()
        late = cluster.launch().says("the store has a fault")
        server.start()
        late.serves()


def limits(cluster):
    """A full disk and too many connections are reported, and pass. Held snapshots are borne."""
    server, disk = Server(), FOLDER / "disk"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=64m", "none", disk)
    shutil.chown(disk, "nobody")
    server.sql(f"create tablespace small owner aloft location '{disk}'")
    server.sql("alter role aloft set default_tablespace = small")
    cluster.start(url(server), "--store-replicated")
    with cluster.load() as load:
        subprocess.run(["cp", "/dev/zero", disk / "filler"], capture_output=True)
        cluster.says("No space left")
        until("the metric", lambda: any("disk_low 1" in n.ask("metrics") for n in cluster.nodes))
        (disk / "filler").unlink()
        load.goes_on()
        server.sql("alter role aloft connection limit 0")
        server.backends("pg_terminate_backend(pid)")
        cluster.says("too many connections")
        late = cluster.launch().says("too many connections")
        server.sql("alter role aloft connection limit -1")
        late.serves()
        hold = "begin isolation level repeatable read; table aloft.leader; select pg_sleep(3600)"
        subprocess.Popen([*server.psql(), "-c", hold], stdout=subprocess.DEVNULL)
        until("a snapshot", lambda: server.backends(where="wait_event = 'PgSleep'"))
        for _ in range(200 if cluster.is_long else 1):
            load.goes_on()


def churn(cluster):
    """Nodes with new names come and go, half of them killed; in the long form far more than there
    are numbers for members. The oldest go, so leaders are among them."""
    server = Server()
    cluster.start(url(server), "--store-replicated", count=2)
    count = 1000 if cluster.is_long else 12
    with cluster.load():
        for number in range(count // 2):
            for node in cluster.launch(), cluster.launch():
                node.serves()
            cluster.nodes[number % 2].kill()
            cluster.nodes[0].stop()
    until("no spent stream", lambda: server.sql("select count(*) from aloft.streams") == "2")
    print(f"  after {count} nodes, {len(cluster.nodes[0].members())} members are remembered")


ALL = [churn, failovers, standby_away, former_primary, poolers, cut_leader, errors, limits]
ALL += [lost_writes, lost_images]
