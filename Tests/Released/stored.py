"""What nodes of a release stored, in data directories and in PostgreSQL, and their backups.

stored.py make BUILT OUT.tar.xz          makes them with the aloft-node and the libAloftNodeC.so in
                                         BUILT; list.json says what is in them
stored.py check BUILT IN.tar.xz          opens, converts, restores and recovers copies, and compares
stored.py check-store BUILT IN.tar.xz    loads and restores copies into PostgreSQL, and compares
`make` and `check-store` run under script/parts/with-postgres.
Nodes listen on 127.83.0.1, ports 27101 to 27404; their addresses are part of the data.
"""

import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import archives
import data
import postgres

SIZES = ["three", "one"]
OWN = ["--log-engine", "aloft"]
# What is done, to which folder of an archive, and with which flags. libraft's directories are
# converted before they are opened, and recovered as they are.
WAYS_441FA10 = [
    *[("open", f"libraft-{size}", []) for size in SIZES],
    *[("open", f"aloft-{size}", OWN) for size in SIZES],
    ("restore", "libraft-three", OWN),
    ("restore", "aloft-three", []),
    ("recover", "libraft-three", []),
    ("recover", "aloft-three", OWN),
]
WAYS = [
    *[("open", f"aloft-{size}", []) for size in SIZES],
    ("recover", "aloft-three", []),
    ("restore", "aloft-three", []),
    ("restore", "store-three", []),
]
STORE_WAYS = [
    ("load", "store-three", []),
    ("restore into a store", "aloft-three", []),
    ("restore into a store", "store-three", []),
]


def use_ports(first: int) -> None:
    data.CLUSTERS = {"three": {"a": first, "b": first + 1, "c": first + 2}, "one": {"s": first + 3}}


def fill(nodes, ask, draw, cluster, principal):
    """Sessions of one principal, as they are listed."""
    command = [nodes.program, "token", "--principal", principal]
    token = subprocess.check_output([*command, "--key-file", f"{nodes.directory}/key"], text=True)
    ask("as", token.strip())
    while ask("create", f"probe-{principal}", int(cluster == "one"), 0, "-", 0)[0] != "0":
        time.sleep(0.05)
    sessions = data.fill(ask, draw, cluster, principal, 16)
    # A snapshot is made after 16,384 entries: ann's sessions are in it, bob's in the log behind it.
    if (cluster, principal) == ("one", "ann"):
        for _ in range(16_500):
            ask("put", sessions[0]["id"], "00")
        sessions[0]["is"] = (b"\0", *sessions[0]["is"][1:])
        time.sleep(2)
    # Likewise ann's sessions are in images, and one of them has an entry above its image.
    if isinstance(nodes, postgres.StoreNodes) and principal == "ann":
        nodes.age()
        time.sleep(4)
        ask("put", sessions[0]["id"], "00")
        sessions[0]["is"] = (b"\0", *sessions[0]["is"][1:])
    for session in sessions:
        session["expected"] = data.contents(ask, session["id"])
        if not data.agrees(session, session["expected"]):
            sys.exit(f"wrong from the start: {session}")
        del session["is"]
    return {"principal": principal, "token": token.strip(), "sessions": sessions}


def make_cluster(built, program, here, draw):
    kind, cluster = here.name.split("-")
    here.mkdir()
    archives.write_secret(here / "key", archives.KEY)
    nodes = (postgres.StoreNodes if kind == "store" else data.Nodes)(built, here, cluster)
    names = list(nodes.ports)
    for node in names:
        nodes.start(node, names[:1] if node != names[0] else ())
        nodes.wait(node)
    ask = data.Sessions(program, nodes.doors())
    principals = [fill(nodes, ask, draw, cluster, principal) for principal in ("ann", "bob")]
    ask.close()
    if cluster == "three":
        data.command(nodes.program, "backup", here / "backup", "--control", here / "a.sock")
    if kind == "store":
        nodes.dump_during_takeover(here / "dump.sql")
    for node in reversed(list(nodes.processes)):
        nodes.stop(node, signal.SIGKILL if node == "b" else signal.SIGTERM)
    for path in [*here.glob("*.log"), *here.glob("*.sock*")]:
        path.unlink()
    return principals


def make(built, out):
    draw, listed = random.Random(441), {}
    with tempfile.TemporaryDirectory() as tools, tempfile.TemporaryDirectory() as top:
        program = data.reader(built, tools)
        for name in "store-three", "aloft-three", "aloft-one":
            listed[name] = make_cluster(built, program, Path(top, name), draw)
        archives.pack(top, listed, out)


def difference(ask, session, is_new_cluster):
    """A sentence about what differs, if anything does."""
    expected, found = session["expected"], data.contents(ask, session["id"])
    if expected["status"] != 0:
        return f"the closed session {session['id']} is there" if found["status"] == 0 else None
    # In a restored cluster versions continue above the former ones.
    if is_new_cluster and found.get("version", 0) > expected["version"]:
        found["version"] = expected["version"]
    for key, value in expected.items():
        if found.get(key) != value:
            what = f"{session['kind']} {session['id']}"
            return f"{what}: {key} is {str(found.get(key))[:60]}, was {str(value)[:60]}"
    if session["kind"] == "named" and ask("find", session["name"])[1] != session["id"]:
        return f"the name {session['name']} is lost"
    return None


def compare(nodes, program, principals, is_new_cluster):
    ask, wrong = data.Sessions(program, nodes.doors()), []
    for principal in principals:
        ask("as", principal["token"])
        wrong += filter(None, (difference(ask, s, is_new_cluster) for s in principal["sessions"]))
        if is_new_cluster:
            continue  # one node doesn't take writes for three
        first = principal["sessions"][0]
        status, _, version, _ = ask("append", first["id"], "2a")
        if status != "0" or int(version) <= first["expected"]["version"]:
            wrong.append(f"a write afterwards was answered {status}")
    ask.close()
    return wrong


def prepare(nodes, here, way, flags):
    """Puts the copy in `here` where those nodes find it."""
    if way == "load":
        postgres.sql(nodes.store, (here / "dump.sql").read_text())
    elif way == "restore into a store":
        target = ["--store", nodes.store, "--cluster", "keep"]
        data.command(nodes.program, "restore", here / "backup", *target)
    elif way == "open":
        archives.convert(nodes.program, here)
    else:
        words = {
            "restore": ["restore", here / "backup", "--data-dir", here / "s", *flags],
            "recover": ["recover", "--data-dir", here / "b", "--into", here / "s", *flags],
        }
        data.command(nodes.program, *words[way])


def check_way(built, program, here, way, flags, principals):
    is_new = way in ("restore", "restore into a store", "recover")
    size = "one" if is_new else here.name.split("-")[1]
    if way in ("load", "restore into a store"):
        nodes = postgres.StoreNodes(built, here, size)
    else:
        nodes = data.Nodes(built, here, size, *flags)
    prepare(nodes, here, way, flags)
    with nodes.without_one():
        wrong = compare(nodes, program, principals, is_new)
    for node in list(nodes.processes):
        nodes.stop(node, signal.SIGKILL)
    return wrong


def check(built, archive, ways):
    seen, wrong = 0, []
    with tempfile.TemporaryDirectory() as tools:
        program = data.reader(built, tools)
        for way, name, flags in ways:
            with tempfile.TemporaryDirectory() as top:
                archives.unpack(archive, top, name, "list.json")
                principals = json.loads(Path(top, "list.json").read_text())[name]
                found = check_way(built, program, Path(top, name), way, flags, principals)
                wrong += [f"{way} {name}: {sentence}" for sentence in found]
                seen += sum(len(principal["sessions"]) for principal in principals)
    if wrong:
        sys.exit("\n".join(wrong[:20]))
    print(f"{seen} sessions are read as they were, in {len(ways)} ways")


def main(action: str, built: str, archive: str) -> None:
    is_441fa10 = Path(archive).parent.name == "441fa10"
    use_ports(27101 if is_441fa10 else 27301)
    if action == "make":
        make(built, archive)
    elif action == "check-store":
        check(built, archive, STORE_WAYS)
    else:
        check(built, archive, WAYS_441FA10 if is_441fa10 else WAYS)


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("make", "check", "check-store"):
        sys.exit(__doc__)
    main(sys.argv[1], *map(os.path.abspath, sys.argv[2:]))
