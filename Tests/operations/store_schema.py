"""Scenarios of store.py about migrations, and about what changes behind an open connection."""

import contextlib
import re
import select
import socket
import ssl
import struct
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import PATIENCE_S, ROOT, Wrong, until
from store_cluster import HUB, expect
from store_servers import FOLDER, PASSWORD, SECRET, Server, private_file, run, url
from store_settings import PLAIN, refuses, works

FIRST_REVISION = ROOT / "Tests/Released/b6357e8/store-schema.sql"
RELAXED = "--timing=relaxed"
UNCERTAIN = -4016


def fails(server, statement, reason):
    try:
        server.sql(statement)
    except Wrong as error:
        return expect(reason in str(error), f"{statement}: {error}")
    raise Wrong(f"{statement} succeeds")


def migration(cluster):
    """A migration that can't finish leaves nothing. Nodes that start together apply it."""
    server = Server()
    server.sql(f"set role aloft; {FIRST_REVISION.read_text()}")
    server.sql("alter function aloft.begin_write owner to admin")
    works(cluster, url(server)).says("stays at revision 1").stop()
    expect(server.sql("select to_regclass('aloft.leader_one_row')") == "", "half a migration")
    server.sql("alter function aloft.begin_write owner to aloft")
    cluster.start(url(server), RELAXED)
    expect(server.sql("select version, aloft.revision() from aloft.cluster") == "1|3", "versions")
    for node in list(cluster.nodes):
        node.kill()
    for table in "cluster", "leader", "snapshot":
        fails(server, f"insert into aloft.{table} table aloft.{table}", "duplicate key")
    # The calls of the first release, on a sequence that wasn't copied.
    server.sql("insert into aloft.heads values (2, 0, 1000); select setval('aloft.indexes', 1)")
    fails(server, "select aloft.append(2, 0, '')", "is behind")
    proposal = "aloft.propose(holder, term, last, 1, 0, '{a}', '')"
    fails(server, f"select {proposal} from aloft.leader", "is behind")


def migration_by_owner(cluster):
    """A role that may not change the schema works before and after its owner's migration."""
    server = Server()
    server.sql(f"""
        {FIRST_REVISION.read_text()}
        grant usage on schema aloft to aloft; grant update on aloft.indexes to aloft;
        grant select, insert, update, delete on all tables in schema aloft to aloft""")
    cluster.start(url(server), "--store-replicated", count=1)
    cluster.says("store-schema --upgrade")
    script = run(cluster.program, "store-schema", "--upgrade").encode()
    with cluster.load():
        for _ in range(2):
            until(
                "the migration gets its locks",
                lambda: not subprocess.run(server.psql(), input=script, capture_output=True).stderr,
            )
    expect("revision" not in cluster.nodes[0].log(), "the schema isn't up to date")


def behind_the_connection(cluster):
    """The sequence is set back, and then the schema is swapped for an older copy. No connection
    ends, as behind a pooler."""
    server = Server()
    cluster.start(url(server), "--store-replicated", RELAXED, count=1)
    node = cluster.nodes[0]
    with cluster.connect() as client:
        session = client.create(b"a")
        server.sql("select setval('aloft.indexes', 1)")
        node.says("has raised it")
        until("a write", lambda: client.ask("put", session, "62")[0] == 0)
        dump = run(server.psql()[0].with_name("pg_dump"), *server.login, "aloft")
        until("a write", lambda: client.ask("put", session, "63")[0] == 0)
        server.sql(f"begin; alter schema aloft rename to former;\n{dump}\ncommit")
        until("the loss is reported", lambda: "has lost" in node.log())
        node.kill()
        cluster.launch().serves()
        until("what is left", lambda: client.read(session) == (0, b"b"))


def two_databases(cluster):
    """One member is pointed at a copy. It says so, and the other one keeps the lead."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    first = cluster.nodes[0]
    config = private_file("config", f"store = {url(server)}?application_name=second")
    second = cluster.launch(f"--config={config}", RELAXED)
    cluster.wait_for_owners()
    server.sql("create database copy owner aloft")
    server.sql(run(server.psql()[0].with_name("pg_dump"), *server.login, "aloft"), "copy")
    private_file("config", f"store = {url(server, database='copy')}")
    second.ask("reload")
    server.backends("pg_terminate_backend(pid)", "application_name = 'second'")
    # If the log has changed since the dump, it ends instead.
    until("a report", lambda: "another database" in second.log() or "lost changes" in second.log())
    second.kill()
    cluster.wait_for_owners([first])


def waiting_commit(cluster):
    """A commit that waits for the standby when that is taken out isn't acknowledged."""
    primary = Server()
    standby = primary.add_standby(1)
    cluster.start(url(primary), RELAXED, count=1)
    waits = "wait_event = 'SyncRep' and query like '%.append(%'"
    with cluster.connect() as client, ThreadPoolExecutor() as pool:
        session = client.create(b"a")
        # Heartbeats don't wait, so that the lease lasts however slow the test is.
        primary.sql("""
            create function hurry() returns trigger language plpgsql as $$
            begin set local synchronous_commit = local; return null; end $$;
            create constraint trigger hurry after update on aloft.leader initially deferred
            for each row execute function hurry()""")
        standby.kill()
        answer = pool.submit(client.ask, "append", session, "62")
        until("the commit waits", lambda: primary.backends(where=waits))
        primary.set("synchronous_standby_names", "")
        expect(answer.result(PATIENCE_S)[0] == UNCERTAIN, f"the answer is {answer.result()}")
    cluster.says("no synchronous standby")


def refusing_server(state):
    """The connection string of a server that refuses all logins, in German."""
    listener = socket.create_server((HUB, 0))
    fields = f"SSCHWERWIEGEND\0VFATAL\0C{state}\0Mabgelehnt\0\0".encode()

    def serve():
        while True:
            with listener.accept()[0] as connection, contextlib.suppress(OSError):
                connection.recv(4096)
                connection.sendall(b"E" + struct.pack(">I", 4 + len(fields)) + fields)

    threading.Thread(target=serve, daemon=True).start()
    return f"host={HUB} port={listener.getsockname()[1]} sslmode=disable gssencmode=disable"


def logins(cluster):
    """Refusals are judged by their SQLSTATE; passwords come from files, and may have `$(`."""
    refuses(cluster, "check the user", refusing_server("28P01"), PLAIN)
    cluster.launch(f"--store={refusing_server('53300')}").says("the store has a fault").kill()
    server = Server()
    login = f"host={server.host} user=aloft"
    refuses(cluster, "sslmode=verify-full", url(server), PLAIN, "--store-plaintext=no")
    refuses(cluster, "authentication", url(server, password=SECRET), "--store-plaintext=yes")
    for text in "", f"{SECRET}\n{SECRET}":
        file = f"--store-password-file={private_file('password', text)}"
        refuses(cluster, "one line", login, PLAIN, file)
    private_file("password", PASSWORD + "\r\n")
    works(cluster, login, file).stop()
    server.sql(f"alter role aloft password 'a$({SECRET}'")
    cluster.launch(RELAXED, ALOFT_NODE_STORE=f"{login} password=a$({SECRET}").serves()
    config = private_file("config", f"store = {login} password=$({SECRET})")
    refuses(cluster, "%24", login, f"--config={config}")


def key_rotation(cluster):
    """The stored check values follow `reload`, and can be deleted for a lost key."""
    server = Server()
    first, second = "a" * 32, "b" * 32
    private_file("key", first)
    cluster.start(url(server), count=1)
    for keys in [second, first], [second]:
        private_file("key", "\n".join(keys))
        cluster.nodes[0].ask("reload")
        until("new values", lambda k=keys: len(server.sql("table aloft.marks").split()) == len(k))
    cluster.replace_all()
    cluster.nodes[0].stop()
    private_file("key", first)
    refuses(cluster, "has another key", url(server), PLAIN)
    server.sql("delete from aloft.marks")
    cluster.launch().serves()


def tls_proxy(server):
    """The connection string of a proxy that sends each response whole, in the largest records."""
    key = ["-newkey", "ed25519", "-nodes", "-keyout", "proxy.key"]
    run("openssl", "req", "-x509", *key, "-out", "proxy.crt", "-subj", "/CN=proxy")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("proxy.crt", "proxy.key")
    listener = socket.create_server((HUB, 0))

    def carry(plain):
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as far:
            far.connect(f"{FOLDER}/.s.PGSQL.{server.port}")
            plain.recv(8)
            plain.sendall(b"S")
            near, response = context.wrap_socket(plain, server_side=True), b""
            while data := (source := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                if source is near:
                    far.sendall(data)
                elif (response := response + data)[-6:-1] == b"Z\0\0\0\5":
                    near.sendall(response)
                    response = b""

    def serve():
        while True:
            threading.Thread(target=carry, args=listener.accept()[:1], daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return f"postgresql://aloft@{HUB}:{listener.getsockname()[1]}/aloft?sslmode=require"


def large_tls_records(cluster):
    """A load ends although libpq before 15.19 holds its last bytes while the socket is silent."""
    server, state = Server(), b"a" * 6000
    cluster.start(url(server), "--store-replicated", count=1)
    with cluster.connect() as client:
        sessions = [client.create(state) for _ in range(5)]
        cluster.nodes[0].kill()
        cluster.launch(f"--store={tls_proxy(server)}")
        until("reads", lambda: all(client.read(each) == (0, state) for each in sessions))


def prepared_statements(cluster):
    """Appends are prepared. A node whose statement vanishes goes on without."""
    server = Server(log_statement="all")
    cluster.start(url(server), "--store-replicated", RELAXED, count=1)

    def names():
        log = (FOLDER / "postgres0.log").read_text()
        return re.findall(r'execute (\S+): select "aloft"\.append', log)

    with cluster.connect() as client:
        session = client.create(b"a")
        for _ in range(10):
            expect(client.ask("put", session, "62")[0] == 0, "a write has failed")
        used = set(names())
        expect(0 < len(used) < 5 and "<unnamed>" not in used, f"the statements are {used}")
        server.sql("""
            create function aloft.forget() returns trigger language plpgsql
            as $$ begin execute 'deallocate all'; return new; end $$;
            create trigger forget after update on aloft.heads execute function aloft.forget()""")
        expect(client.ask("put", session, "63")[0] == 0, "the last prepared write has failed")
        server.sql("drop function aloft.forget cascade")
        expect(client.ask("put", session, "64")[0] == 0, "the write wasn't repeated")
        expect(names()[-1] == "<unnamed>", "the node still prepares statements")
        expect(client.read(session) == (0, b"d"), "the write is lost")


ALL = [migration, migration_by_owner, behind_the_connection, two_databases, waiting_commit]
ALL += [logins, key_rotation, large_tls_records, prepared_statements]
