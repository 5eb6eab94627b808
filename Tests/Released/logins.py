"""What nodes store since format version 4: sessions, logins, topics and balanced slots.

logins.py make BUILT OUT.tar.xz           makes them with the aloft-node and the libAloftNodeC.so in
                                          BUILT, in some ten minutes; list.json says what is in them
logins.py check BUILT IN.tar.xz PART...   compares copies with that list. The part `data` opens,
                                          restores and recovers directories; `store` loads and
                                          restores databases
`make` and `store` run under script/parts/with-postgres, and `check` with its database under
clock.py. Each copy must be watched for 20 s, so all run at the same time. format5.py has what
archives contain since 5ab896f. Nodes listen on 127.83.0.1, at the 130 ports from a release's first
one on, which are part of the data.
"""

import hashlib
import json
import os
import random
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import archives
import clock
import data
import format5
import postgres
import stored
from member import DAY_MS, ENDED, NEVER, YEAR_MS, Fact, must, now_ms
from servers import PATIENCE_S, until

HERE = Path(__file__).resolve().parent
# The ports of the nodes, counted from the first one of their release.
CLUSTERS = {
    "store-three": {"a": 4, "b": 5, "c": 6},
    "aloft-three": {"a": 0, "b": 1, "c": 2},
    "aloft-one": {"s": 3},
}
# A restored or recovered cluster has one node, at this port plus the number of its way.
FIRST_NEW_PORT = 9
WAYS = {"data": stored.WAYS, "store": stored.STORE_WAYS}
LONG_IDLE_MS, SHORT_IDLE_MS, SHORT_LIFE_MS = 600_000, 20_000, 60_000
# Keys that are stored from format version 8 on refuse other bytes.
EXACT = {"compares_contents": True}
# A node reports no more of a lifetime: 139 years.
LEFT_MAX_MS = 1 << 42
SMALL_SESSIONS = 2_400
# The kinds of login, each with its first idle time-out and lifetime.
LOGINS = {
    "firm": (0, 100 * YEAR_MS),
    "life changed": (0, SHORT_LIFE_MS),
    "life removed": (0, SHORT_LIFE_MS),
    "idle": (LONG_IDLE_MS, 0),
    "idle for weeks": (45 * DAY_MS, 0),
    "idle removed": (SHORT_IDLE_MS, 0),
    "keys": (0, 0),
    "burst": (0, 0),
}


class Release(NamedTuple):
    """That which an archive's nodes were of."""

    first_port: int
    format_version: int

    def ports(self, offsets: dict[str, int]) -> dict[str, int]:
        return {node: self.first_port + offset for node, offset in offsets.items()}


# By the folders of their archives. `make` writes those of the last one.
RELEASES = {
    "30ea678": Release(24701, 4),
    "5ab896f": Release(28701, 5),
}


class Programs(NamedTuple):
    release: Release
    built: str
    sessions: str
    member: str


def compile_programs(release: Release, built: str, folder: str) -> Programs:
    member = f"{folder}/member"
    sources = [HERE / "member.c", "-I", HERE / "../../include", f"{built}/libAloftNodeC.so"]
    subprocess.run(["gcc", "-o", member, *sources, f"-Wl,-rpath,{built}", "-lpthread"], check=True)
    return Programs(release, built, data.reader(built, folder), member)


def prepare_nodes(programs: Programs, here: Path, ports: dict, has_store: bool) -> data.Nodes:
    nodes = (postgres.StoreNodes if has_store else data.Nodes)(programs.built, here, "one")
    nodes.ports = programs.release.ports(ports)
    # All copies replay their logs at the same time, which takes long on a busy machine.
    nodes.options += ("--loops", "2", "--connections", "1000", "--join-within", f"{PATIENCE_S}s")
    return nodes


def join(nodes: data.Nodes, programs: Programs, weight: int = 0) -> data.Sessions:
    """A further node, which makes the calls that a client doesn't have. Weight 0 is the default."""
    ask, name = data.Sessions(programs.member, []), f"member-{secrets.token_hex(4)}"
    seed, store = f"{data.IP}:{min(nodes.ports.values())}", getattr(nodes, "store", "-")
    must(ask("node", name, archives.KEY.strip(), f"{nodes.directory}/{name}", seed, store, weight))
    return ask


def command(nodes: data.Nodes, *words: str | Path) -> str:
    return subprocess.check_output([nodes.program, *words], text=True).strip()


def digest(ids: list[str]) -> str:
    return f"{len(ids)} {hashlib.sha256(' '.join(sorted(ids)).encode()).hexdigest()}"


def together(work: Callable, inputs: Iterable) -> list:
    with ThreadPoolExecutor(16) as pool:
        try:
            return list(pool.map(work, inputs))
        except BaseException:
            data.end_all()
            raise


# Making


def make_login(ask: data.Sessions, draw: random.Random, durability: int, kind: str) -> dict:
    """What it holds is worked out here, and not read."""
    (idle, life), state, keys, events = LOGINS[kind], draw.randbytes(12), {}, {}
    session, version, *_ = must(ask("create", durability, idle, life, int(life > 0), state.hex()))
    if kind.startswith("life"):
        life = 250 * YEAR_MS if kind == "life changed" else 0
        version = must(ask("life", session, life, 0))[1]
    elif kind == "idle removed":
        version = must(ask("idle", session, 0))[1]
    elif kind == "burst":
        version, state = must(ask("burst", session, 6))[1], state + bytes(range(6))
    elif kind == "keys":
        for key in "k1", "k2", "k3":
            state += (more := draw.randbytes(5))
            version = keys[key] = must(ask("once", session, key, more.hex()))[1]
            events[f"e-{key}"] = must(ask("event", session, f"e-{key}", more.hex()))[2]
    login = {"kind": kind, "id": session, "version": int(version), "state": state.hex()}
    return login | {"ends_ms": life and now_ms() + life, "keys": keys, "events": events} | EXACT


def make_topics(ask: data.Sessions, draw: random.Random, durability: int, owner: str) -> list[dict]:
    topics = []
    for kind, room, idle, count in ("whole", 4096, NEVER, 12), ("overrun", 16, 0, 40):
        name, events = f"{kind}-{owner}", []
        for place in range(count):
            key = "-" if place % 4 == 1 else f"key-{place}"
            event = draw.randbytes(draw.randrange(1, 40)).hex()
            epoch, number = must(ask("publish", name, room, durability, idle, key, event))
            events.append({"key": key, "number": int(number), "bytes": event})
        topics.append({"name": name, "epoch": epoch, "events": events[-room:]} | EXACT)
    return topics


def make_principal(
    nodes: data.Nodes, programs: Programs, draw: random.Random, name: str, in_step: Callable
) -> dict:
    """All that the first principal has goes into images, or into a snapshot."""
    is_one, is_first = len(nodes.ports) == 1, name == "first"
    ask = data.Sessions(programs.sessions, nodes.doors())
    listed = stored.fill(nodes, ask, draw, "one" if is_one else "three", name)
    ask.close()
    member = join(nodes, programs)
    must(member("as", name))
    in_step()
    listed["logins"] = [make_login(member, draw, int(is_one), kind) for kind in LOGINS]
    sessions = format5.make(format5.SESSIONS, member, draw, name)
    # An idle session gets its mark after a fifth of its time-out.
    marked = time.monotonic() + LONG_IDLE_MS / 5000 + 5
    listed["topics"] = make_topics(member, draw, int(is_one), name)
    listed["at a node"] = format5.make(format5.TOPICS, member, draw, name)
    if is_first:
        time.sleep(max(0, marked - time.monotonic()))
    in_step()
    listed["at a client"] = format5.make(format5.KEYS, member, draw, name) + sessions
    if is_first and is_one:
        ballast = must(member("make", "-", 0, 0, 0, "-"))[0]
        must(member("bulk", ballast, 300))
        must(member("close", ballast))
        until("a snapshot", lambda: any(Path(nodes.directory).glob("s/**/snapshot*")))
    must(member("leave"))
    member.close()
    if is_first and hasattr(nodes, "store"):
        nodes.age()
        time.sleep(4)
    return listed


def make_cluster(programs: Programs, here: Path, in_step: Callable) -> dict:
    here.mkdir()
    archives.write_secret(here / "key", archives.KEY)
    has_store, draw = here.name == "store-three", random.Random(here.name)
    nodes = prepare_nodes(programs, here, CLUSTERS[here.name], has_store)
    first, *others = nodes.ports
    # The first node has many sessions before the others join, so that slots move by their load.
    nodes.start(first)
    nodes.wait(first)
    token = command(nodes, "token", "--principal", "many", "--key-file", here / "key")
    client = data.Sessions(programs.member, [])
    must(client("client", token, nodes.doors()[0]))
    must(client("crowd", SMALL_SESSIONS))
    many = digest(must(client("list")))
    for node in others:
        nodes.start(node, [first])
        nodes.wait(node)
    # The first time takes long, and nothing that lasts for minutes must wait for it.
    if has_store:
        nodes.age()
    principals = [make_principal(nodes, programs, draw, n, in_step) for n in ("first", "second")]
    in_step()
    short = {
        "idle": must(client("create", 1, SHORT_IDLE_MS, 0, 0, "2a"))[0],
        "firm": must(client("create", 1, 0, SHORT_LIFE_MS, 1, "2a"))[0],
    }
    client.close()
    time.sleep(SHORT_IDLE_MS / 5000 + 2)
    if others:
        command(nodes, "backup", here / "backup", "--control", here / "a.sock")
    if has_store:
        nodes.dump_during_takeover(here / "dump.sql")
    for node in reversed(list(nodes.processes)):
        nodes.stop(node, signal.SIGKILL if node == "b" else signal.SIGTERM)
    for path in [*here.glob("*.log"), *here.glob("*.sock*")]:
        path.unlink()
    for path in here.glob("member-*"):
        shutil.rmtree(path)
    listed = {"token": token, "many": many, "principals": principals, "short": short}
    return listed | {"ended_ms": now_ms()}


def make(built: str, archive: str) -> None:
    # One time of day has to fit all three clusters, so they wait for each other.
    barrier = threading.Barrier(len(CLUSTERS))

    def make_in_step(name: str) -> dict:
        try:
            return make_cluster(programs, Path(top, name), barrier.wait)
        except BaseException as reason:
            print(f"{name}: {reason!r}", file=sys.stderr)
            barrier.abort()
            raise

    with tempfile.TemporaryDirectory() as tools, tempfile.TemporaryDirectory() as top:
        programs = compile_programs([*RELEASES.values()][-1], built, tools)
        lists = together(make_in_step, CLUSTERS)
        archives.pack(top, dict(zip(CLUSTERS, lists, strict=True)), archive)


# Comparing


def compare_keys(ask: data.Sessions, login: dict, is_new: bool) -> Iterator[Fact]:
    """A repeated write gets its first result."""
    what = f"{login['kind']} {login['id']}"
    if login.get("compares_contents"):
        for verb, keys in ("once", login["keys"]), ("event", login["events"]):
            for key in keys:
                answer = ask(verb, login["id"], key, "ff")
                yield answer[0] != str(format5.EEXIST) and f"{what}: other bytes got {answer}"
        return
    for key, version in login["keys"].items():
        answer = ask("once", login["id"], key, "ff")
        is_same = answer[0] == "0" and (is_new or answer[2] == version)
        yield not is_same and f"{what}: a repeated write got {answer}, at first {version}"
    for key, number in login["events"].items():
        answer = ask("event", login["id"], key, "ff")
        is_same = answer[0] == "0" and answer[3] == number
        yield not is_same and f"{what}: a repeated event got {answer}, at first {number}"


def compare_login(ask: data.Sessions, login: dict, is_new: bool) -> Fact:
    what, answer = f"{login['kind']} {login['id']}", ask("peek", login["id"])
    if answer[0] != "0" or answer[4] != login["state"]:
        return f"{what}: a read was answered {answer}"
    version, left = int(answer[2]), min(int(answer[3]), LEFT_MAX_MS)
    if version != login["version"] and not (is_new and version > login["version"]):
        return f"{what}: the version is {version}, was {login['version']}"
    expected = min(max(login["ends_ms"] - now_ms(), 0), LEFT_MAX_MS)
    return abs(left - expected) > PATIENCE_S * 1000 and f"{what}: {left} ms of its life are left"


def compare_topic(ask: data.Sessions, topic: dict, is_new: bool, writes: bool) -> Iterator[Fact]:
    name, events = topic["name"], topic["events"]
    last, (status, epoch, number) = events[-1]["number"], ask("cursor", name)
    if status != "0" or int(number) != last or (epoch == topic["epoch"]) == is_new:
        yield f"{name}: its cursor is {epoch}-{number} ({status}), was {topic['epoch']}-{last}"
        return
    items = [f"{epoch}-{event['number']}:{event['bytes']}" for event in events]
    # A cursor from before a restore gives a gap, as does one that is older than the history.
    cursors = {(0, 0): items}
    cursors[topic["epoch"], events[4]["number"]] = ["gap", *items] if is_new else items[5:]
    if events[0]["number"] > 2:
        cursors[topic["epoch"], 1] = ["gap", *items]
    for cursor, expected in cursors.items():
        found = ask("read", name, *cursor, last)[1:]
        yield found != expected and f"{name}: after {cursor} come {len(found)}, from {found[:1]}"
    keyed = [event for event in events if event["key"] != "-"]
    for event in [*keyed, {"key": "a-new-key", "number": last + 1}] if writes else ():
        key, place = event["key"], event["number"]
        # A key from below format version 8 accepts any bytes.
        other = event.get("bytes", "ff") if topic.get("compares_contents") else "ff"
        found = ask("publish", name, 0, 0, 0, key, other)
        yield found != ["0", epoch, str(place)] and f"{name}: {key} got {found}, not {place}"
    for event in keyed if writes and topic.get("compares_contents") else ():
        status = ask("publish", name, 0, 0, 0, event["key"], "ff")[0]
        yield status != str(format5.EEXIST) and f"{name}: {event['key']} takes other bytes"


def compare_shares(nodes: data.Nodes) -> Fact:
    """Of sessions in a store, and otherwise of slots."""
    metric = "aloft_store_sessions_held" if hasattr(nodes, "store") else "aloft_node_slots"
    end = time.monotonic() + PATIENCE_S
    while time.monotonic() < end:
        sockets = [f"{nodes.directory}/{node}.sock" for node in nodes.ports]
        pages = [command(nodes, "metrics", "--control", path) for path in sockets]
        shares = [float(re.search(rf"(?m)^{metric}(?:{{.*}})? (\S+)", page)[1]) for page in pages]
        if max(shares) <= 1.25 * sum(shares) / len(shares):
            return None
        time.sleep(0.5)
    return f"the shares of the nodes are {shares}"


def compare_at_client(
    nodes: data.Nodes, programs: Programs, listed: dict, is_new: bool
) -> Iterator[Fact]:
    """What format version 5 has added to sessions."""
    client = data.Sessions(programs.member, [])
    # The second principal's keys may go a minute after the start.
    for principal in reversed(listed["principals"]):
        must(client("client", principal["token"], nodes.doors()[0]))
        yield from format5.compare(client, principal["at a client"], is_new)
    session = must(client("make", "-", 0, 0, 0, "-"))[0]
    off_s = (int(must(client("details", session))[0]) - now_ms()) // 1000
    yield abs(off_s) > 60 and f"the cluster's clock is {off_s} s off the one that clock.py has set"
    client.process.kill()


def compare(nodes: data.Nodes, programs: Programs, listed: dict, is_new: bool) -> Iterator[Fact]:
    client, short = data.Sessions(programs.member, []), listed["short"]
    must(client("client", listed["token"], nodes.doors()[0]))
    yield client("peek", short["idle"])[0] != "0" and "the time without nodes has counted as idle"
    yield client("peek", short["firm"])[0] not in ENDED and "a session has outlived its lifetime"
    end = time.monotonic() + 4 * SHORT_IDLE_MS / 1000
    is_format_5 = programs.release.format_version >= 5
    if is_format_5:
        yield from compare_at_client(nodes, programs, listed, is_new)
    ask = data.Sessions(programs.sessions, nodes.doors())
    for principal in listed["principals"]:
        ask("as", principal["token"])
        yield from (stored.difference(ask, session, is_new) for session in principal["sessions"])
    found = digest([session for session in client("list")[1:] if session not in short.values()])
    yield found != listed["many"] and f"the small sessions are {found}, were {listed['many']}"
    yield compare_shares(nodes)
    # One node with a data directory takes no writes for three.
    member, writes = join(nodes, programs), hasattr(nodes, "store") or not is_new
    # Since format version 5, a dump in another database gives all topics new epochs, too.
    has_new_epochs = is_new or is_format_5 and hasattr(nodes, "store")
    for principal in listed["principals"]:
        member("as", principal["principal"])
        for login in principal["logins"]:
            yield from compare_keys(member, login, is_new) if writes else ()
            yield compare_login(member, login, is_new)
        for topic in principal["topics"]:
            yield from compare_topic(member, topic, has_new_epochs, writes)
        if is_format_5:
            yield from format5.compare(member, principal["at a node"], has_new_epochs)
    while (status := client("peek", short["idle"])[0]) not in ENDED and time.monotonic() < end:
        time.sleep(0.5)
    yield status not in ENDED and "a session has outlived its idle time-out"
    # Those whose short time-out was removed are still there.
    for principal in listed["principals"]:
        member("as", principal["principal"])
        yield from (compare_login(member, login, is_new) for login in principal["logins"])
    for program in client, ask, member:
        program.process.kill()


def check_way(programs: Programs, archive: str, number: int, way: str, name: str) -> list[Fact]:
    with tempfile.TemporaryDirectory() as top:
        archives.unpack(archive, top, name, "list.json")
        listed, here = json.loads(Path(top, "list.json").read_text())[name], Path(top, name)
        is_new, has_store = way not in ("load", "open"), way in ("load", "restore into a store")
        ports = {"s": FIRST_NEW_PORT + number} if is_new else CLUSTERS[name]
        nodes = prepare_nodes(programs, here, ports, has_store)
        try:
            stored.prepare(nodes, here, way, [])
            with nodes.without_one():
                facts = list(compare(nodes, programs, listed, is_new))
        except SystemExit as reason:
            facts = [str(reason)]
        for node in list(nodes.processes):
            nodes.stop(node, signal.SIGKILL)
        return [fact and f"{way} {name}: {fact}" for fact in facts]


def check(built: str, archive: str, parts: list[str]) -> None:
    release = RELEASES[Path(archive).parent.name]
    if release.format_version >= 5:
        format5.check_twins()
        clock.expect_set(archive)
    ways = list(enumerate(way[:2] for part in dict.fromkeys(parts) for way in WAYS[part]))
    with tempfile.TemporaryDirectory() as tools:
        programs = compile_programs(release, built, tools)
        lists = together(lambda way: check_way(programs, archive, way[0], *way[1]), ways)
    facts = [fact for found in lists for fact in found]
    if wrong := [fact for fact in facts if fact]:
        sys.exit("\n".join(wrong[:20]))
    print(f"{len(facts)} facts of sessions, logins and topics hold, in {len(ways)} ways")


if __name__ == "__main__":
    paths = map(os.path.abspath, sys.argv[2:4])
    if len(sys.argv) == 4 and sys.argv[1] == "make":
        make(*paths)
    elif len(sys.argv) > 4 and sys.argv[1] == "check" and set(sys.argv[4:]) <= set(WAYS):
        check(*paths, sys.argv[4:])
    else:
        sys.exit(__doc__)
