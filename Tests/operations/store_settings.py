"""Scenarios of store.py about connection strings, rights and the server's settings."""

import http.client
import os
import shutil
import subprocess

from harness import PATIENCE_S, until
from store_cluster import expect
from store_servers import FOLDER, PASSWORD, SECRET, Bouncer, Server, private_file, run, url

PLAIN = "--plaintext-off-loopback"


def refuses(cluster, advice, store, *words):
    """The node ends at once, says why in one line, and shows no secret."""
    command = [cluster.program, "run", "--key-file=key", f"--control={FOLDER}/refused.sock"]
    command += ["--join-within=10m", f"--store={store}", *words]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
    output = result.stdout + result.stderr
    lines = [line for line in output.splitlines() if line.startswith("Error: ")]
    is_right = result.returncode > 0 and len(lines) == 1 and advice in lines[0]
    is_right = is_right and SECRET not in output
    expect(is_right, f"wanted one error with `{advice}`: {output}")


def works(cluster, store, *words, **environment):
    node = cluster.launch(f"--store={store}", "--store-replicated", *words, **environment).serves()
    with cluster.connect() as client:
        session = client.create(b"a")
        until("a read", lambda: client.read(session) == (0, b"a"))
    return node


def refusals(cluster):
    server = Server()
    good, host = url(server), server.host
    for each in server, Bouncer(server):
        refuses(cluster, "authentication failed", url(each, password=SECRET), PLAIN)
        refuses(cluster, "missing", url(each, database="missing"), PLAIN)
    refuses(cluster, "sslmode=verify-full", good)
    refuses(cluster, "invalid sslmode", f"{good}?sslmode=yes")
    refuses(cluster, "service", "service=missing")
    for mistake in (
        f"postgresql://aloft:{PASSWORD}@{host}/aloft",
        f"postgresql://aloft@{host}/aloft&password={SECRET}",
        f"postgresql://{host}:{SECRET}/aloft",
        f"jdbc:postgresql://{host}/aloft?password={SECRET}",
        f"host={host};Password={SECRET}",
        f"host={host} user= password={SECRET}",
        f"host={host} dbname={good}",
    ):
        refuses(cluster, "isn't shown", mistake, PLAIN)
    refuses(cluster, "isn't shown", f"host={host}", f"password={SECRET}")
    for name, bad, usual in (
        ("fsync", "off", "on"),
        ("synchronous_commit", "off", "on"),
        ("default_transaction_isolation", "serializable", "read committed"),
    ):
        server.set(name, bad)
        refuses(cluster, name, good, PLAIN)
        server.set(name, usual)
    server.sql("set role aloft; create schema other; create table other.log ()")
    refuses(cluster, "another program", good, PLAIN, "--cluster=other")

    # Without a standby, sessions can be durable and not replicated.
    node = cluster.launch(f"--store={good}").serves()
    with cluster.connect() as client:
        until("a durable session", lambda: client.ask("create", "-", 1, 0, "-", 0)[0] == 0)
        expect(client.ask("create", "-", 0, 0, "-", 0)[0] != 0, "replicated without a standby")
    node.stop()
    server.sql("update aloft.cluster set version = version + 1")
    refuses(cluster, "run the release that made it", good, PLAIN)
    (FOLDER / "libpq.so.5").touch()
    os.environ["LD_LIBRARY_PATH"] = str(FOLDER)
    refuses(cluster, "libpq5", good, PLAIN)
    cluster.found("embedded").says("joined the cluster")


def rights(cluster):
    """An administrator makes the schema, whose name stays data, for a role without CREATE.
    Each missing right gets the advice that fits it."""
    server, name = Server(), "--cluster=A\"$$;'b"
    schema, store = '"A""$$;\'b"', url(server, user="plain")
    server.sql(f"create role plain login password '{PASSWORD}'")
    refuses(cluster, "CREATE on the database", store, PLAIN, name)
    server.sql(run(cluster.program, "store-schema", name))
    for right in (
        "usage on",
        "select, insert, update, delete on all tables in",
        "all on all sequences in",
    ):
        refuses(cluster, "grant the role USAGE", store, PLAIN, name)
        server.sql(f"grant {right} schema {schema} to plain")
    works(cluster, store, name).stop()
    server.sql(f"revoke execute on all functions in schema {schema} from public")
    refuses(cluster, "and the functions", store, PLAIN, name)
    server.sql(f"grant all on all functions in schema {schema} to plain")

    # Hardened servers hide catalogs.
    server.sql("revoke select on pg_subscription_rel from public")
    works(cluster, store, name).says("may not read pg_subscription_rel").stop()
    catalogs = "pg_class, pg_index, pg_locks, pg_proc, pg_sequence, pg_subscription"
    server.sql(f"revoke select on {catalogs} from public")
    works(cluster, store, name).says(f"may not read {catalogs}").stop()
    server.sql("revoke select on pg_tables from public")
    refuses(cluster, "pg_tables: grant the role the use of that", store, PLAIN, name)


def neighbours(cluster):
    """What others set on a shared server: change data capture, and an end to idle connections."""
    server = Server()
    server.sql("create publication everything for all tables")
    server.sql("alter role aloft set idle_session_timeout = '2s'")
    node = works(cluster, url(server))
    until("idle connections are gone", lambda: len(server.backends()) <= 1)
    with cluster.connect() as client:
        client.create()
    expect("aloft_store_failures_total 0" in node.ask("metrics"), "an idle connection is a fault")


def forms(cluster):
    server = Server()
    host, login = server.host, f"host={server.host} user=aloft"
    node = works(cluster, url(server), "--metrics-listen=10.78.0.1:7200")
    texts = [node.ask(command) for command in ("status", "members", "metrics")]
    for path in "/", "/metrics", "/health", "/ready", "/events":
        connection = http.client.HTTPConnection(node.host, 7200, timeout=PATIENCE_S)
        connection.request("GET", path)
        response = connection.getresponse()
        texts.append(str(response.read(2000 if path == "/events" else None)))
    config = private_file("config", f"store = {url(server)}\nkey-file = key\n")
    texts.append(run(cluster.program, "check-config", PLAIN, f"--config={config}"))
    expect(host in texts[-1] and SECRET not in "".join(texts), "an output has the password")
    node.stop()
    passwords = private_file("passwords", f"{host}:*:*:aloft:{PASSWORD}\n")
    services = private_file(
        "services", f"[ours]\nhost={host},{host}\nport=1,5432\nuser=aloft\npassword={PASSWORD}\n"
    )
    for store, environment in (
        (f"{login} password='{PASSWORD}'", {}),
        (f"postgres://aloft@/aloft?host={FOLDER}", {}),
        ("postgresql://", {"PGHOST": host, "PGUSER": "aloft", "PGPASSWORD": PASSWORD}),
        (f"postgresql://aloft@{host}:1,{host}", {"PGPASSFILE": passwords}),
        ("service=ours", {"PGSERVICEFILE": services}),
    ):
        works(cluster, store, **environment).stop()

    for name in "other", "server":
        words = ["-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", "/CN=database"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *words, cwd=server.data)
    shutil.chown(server.data / "server.key", "nobody")
    server.set("ssl", "on")
    secure = f"hostaddr={host} user=aloft password='{PASSWORD}' sslmode=verify-full"
    secure += f" sslrootcert={server.data}"
    refuses(cluster, "verify failed", f"{secure}/other.crt host=database")
    refuses(cluster, "does not match", f"{secure}/server.crt host=another")
    works(cluster, f"{secure}/server.crt host=database").stop()


ALL = [refusals, rights, neighbours, forms]
