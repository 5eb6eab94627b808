"""Scenarios of store.py that run the runbooks of POSTGRESQL.md, from the page.

Upgrades lead from the system's PostgreSQL to that of ALOFT_POSTGRES_BIN, or else to the same one.
"""

import shutil
from pathlib import Path

from harness import until
from runbooks import Page
from store_capacity import wait_for_shares
from store_cluster import RELAXED, expect
from store_servers import FOLDER, NOBODY, PASSWORD, Server, private_file, program, run, url
from store_sessions import Sessions, spread

PAGE = Page("POSTGRESQL.md", "Runbooks")
REPLICATED = "--store-replicated"


def former_programs():
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    return (found[0] if found else program("initdb")).parent


def blocks(title):
    """The commands of a section. Its scenario unpacks them, so none is left out unnoticed."""
    sections = PAGE.text.split("\n### ")[1:]
    expect(len(sections) == len(ALL), f"a section of {PAGE.name} has no scenario")
    (section,) = [each for each in sections if each.startswith(title)]
    return [block for block in PAGE.blocks if block in section]


def variables(server, prefix=""):
    login = f"host={FOLDER} port={server.port} user=admin dbname=aloft"
    return {f"{prefix}DB": login, f"{prefix}BIN": server.programs, f"{prefix}DATA": server.data}


def shell(commands, given, **user):
    path = f"{program('psql').parent}:/usr/bin:/bin"
    return run("/bin/bash", "-euo", "pipefail", "-c", commands, env={"PATH": path} | given, **user)


def on_node(node, commands, **given):
    given["ALOFT_NODE_CONTROL"] = node.control.partition("=")[2]
    shell(commands, given | {"PATH": f"{node.cluster.programs}:/usr/bin:/bin"})


def launch(cluster, command, **given):
    """Runs a line `aloft-node run ...` at a place of the network."""
    words = shell(f"printf '%s\\n' {command}", given).splitlines()
    expect(words[:2] == ["aloft-node", "run"], f"this starts no node: {command}")
    return cluster.launch(*words[2:], REPLICATED, RELAXED).serves()


def keep_address(server, data):
    """For pg_ctl, which doesn't know the command line of `Server.start`."""
    with open(data / "postgresql.conf", "a") as file:
        file.write(f"listen_addresses = '{server.host}'\nport = {server.port}\n")
        file.write(f"unix_socket_directories = '{FOLDER}'\ndynamic_shared_memory_type = mmap\n")


def runbook_pg_upgrade(cluster):
    (commands,) = blocks("A major upgrade with pg_upgrade")
    server, data = Server(programs=former_programs()), FOLDER / "upgraded"
    run(program("initdb"), data, "-Uadmin", "-EUTF8", "--no-locale", "--data-checksums", **NOBODY)
    if server.sql("show data_checksums") == "off":
        run(program("pg_checksums"), "--disable", data, **NOBODY)
    keep_address(server, data)
    shutil.copyfile(server.data / "pg_hba.conf", data / "pg_hba.conf")
    new = {"NEW_BIN": program("initdb").parent, "NEW_DATA": data, "PGUSER": "admin"}
    cluster.start(url(server), REPLICATED, RELAXED, count=2)
    with cluster.load(), cluster.attached():
        shell(commands, variables(server) | new, **NOBODY)
    expect(server.sql("show data_directory") == str(data), "the former server still runs")


def runbook_logical(cluster):
    copy, switch = blocks("A major upgrade by logical replication")
    old, new = Server(programs=former_programs(), wal_level="logical"), Server(1)
    hosts = FOLDER / "hosts"
    hosts.write_text(f"{old.host} db\n")
    run("mount", "--bind", hosts, "/etc/hosts")
    store = url(old, new).replace(old.host, "db").replace(new.host, "db")
    cluster.start(store, REPLICATED, RELAXED, count=2)
    with cluster.load(), cluster.attached():
        shell(copy + switch, variables(old) | variables(new, "NEW_"), **NOBODY)
        hosts.write_text(f"{new.host} db\n")
        old.stop()


def runbook_restore(cluster):
    (commands,) = blocks("A point-in-time restore")
    archive = FOLDER / "archive"
    run("mkdir", archive, **NOBODY)
    server = Server(archive_mode="on", archive_command=f"cp %p {archive}/%f")
    keep_address(server, server.data)
    cluster.start(url(server), RELAXED, count=2)
    ids, nodes = spread(cluster, 15), list(cluster.nodes)
    given = variables(server) | {"BASE": server.base_backup(), "ARCHIVE": archive}
    sessions = Sessions(cluster, patience_s=2)
    sessions.write(ids, b"kept")
    given["TIME"] = server.sql("select now()")
    lost = sessions.write(ids, b"lost")
    shell(commands, given, **NOBODY)
    for node in nodes:
        until(f"{node.name} reports the loss", lambda n=node: "has lost" in n.log())
    until("what is left", lambda: cluster.restart_ended() or sessions.have(ids, b"kept"))
    expect(min(sessions.write(ids, b"new")) > max(lost), "a version is used again")
    cluster.replace_all()
    sessions.verify(ids, b"new")


def runbook_clone(cluster):
    copy, start = blocks("A clone for staging")
    server = Server()
    server.sql("create database staging owner aloft")
    staging = f"host={FOLDER} user=aloft dbname=staging"
    cluster.start(url(server), RELAXED, count=1)
    ids, original = spread(cluster, 30, b"a"), cluster.nodes[0]
    shell(copy, variables(server) | {"STAGING": staging})
    clone = launch(cluster, start, STAGING=staging)
    token = run(cluster.program, "token", "--principal=writer", "--key-file=staging.key")
    sessions = Sessions(cluster, [clone], token=token)
    sessions.verify(ids, b"a")
    sessions.write(ids, b"b")
    expect(not Sessions(cluster, [clone], 1).have(ids, b"b"), "the original's token is accepted")
    Sessions(cluster, [original]).verify(ids, b"a")
    expect(len(original.members()) == 1, "the original has admitted the clone's node")


def runbook_password(cluster):
    (commands,) = blocks("A new password")
    server, file = Server(), private_file("password", f"{PASSWORD}\n")
    store = f"host={server.host} user=aloft"
    cluster.start(store, f"--store-password-file={file}", REPLICATED, RELAXED, count=2)
    with cluster.load() as load:
        shell(commands, variables(server))
        expect(PASSWORD not in file.read_text(), "the password is the same")
        load.goes_on()
        server.backends("pg_terminate_backend(pid, 60000)")


def runbook_scaling(cluster):
    out, leave, to_zero = blocks("Scaling")
    store = url(Server())
    cluster.start(store, REPLICATED, RELAXED, count=1)
    ids = spread(cluster, 3000, b"a")
    with cluster.load() as load:
        for _ in range(2):
            launch(cluster, out, STORE=store)
        wait_for_shares(cluster, len(ids))
        for commands in leave, leave, to_zero:
            load.goes_on()
            node = cluster.nodes[0]
            on_node(node, commands, PID=str(node.process.pid))
            expect(node.wait() == 0, f"{node.name} hasn't stopped cleanly")
        launch(cluster, out, STORE=store)
    Sessions(cluster).verify(ids, b"a")


ALL = [runbook_pg_upgrade, runbook_logical, runbook_restore, runbook_clone, runbook_password]
ALL += [runbook_scaling]
