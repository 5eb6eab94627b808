"""What nodes store since format version 6: entities, and since 7 their messages.

entities.py check BUILT IN.tar.xz PART...   compares copies with the archive's list.json. It has the
                                            parts of logins.py, and runs under clock.py, too
aloft-node hosts no entities. So its nodes get a weight of 0, and member.c joins them to own all
slots. Nodes listen on 127.83.0.1, at the 130 ports from a release's first one on, which are part of
the data. The cluster held-one was held at the format version before its release's.
"""

import http.client
import json
import os
import re
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import archives
import clock
import data
import format5
import logins
import stored
from member import YEAR_MS, Fact, must, now_ms
from servers import PATIENCE_S, until

# By the folders of their archives.
RELEASES = {
    "a745d10": logins.Release(22701, 6),
    "784d9d7": logins.Release(21701, 7),
    "fa0cd23": logins.Release(20701, 8),
}
CLUSTERS = logins.CLUSTERS | {
    "held-one": {"s": 7},
    "libraft-one": {"s": 8},
    "libraft-three": {"a": 25, "b": 26, "c": 27},
}
WAYS = {
    "data": [
        ("open", "aloft-three"),
        ("open", "aloft-one"),
        ("open", "held-one"),
        ("recover", "aloft-three"),
        ("restore", "store-three"),
        ("open", "libraft-three"),
        ("open", "libraft-one"),
        ("recover", "libraft-three"),
    ],
    "store": [("load", "store-three"), ("restore into a store", "aloft-three")],
}
OLDEST_SERVED: int = 8
KINDS = ["early", "late-" + "k" * 43]
# Keys last for two minutes, of which the last seconds are left to the request.
KEYS_MS = 115_000

# The promises about keys that a slow machine has reached after their end.
outdated: list[list[str]] = []


def format_version(nodes: data.Nodes) -> int:
    control = f"{nodes.directory}/{min(nodes.ports)}.sock"
    status = logins.command(nodes, "status", "--control", control)
    return int(re.search(r"(?m)^format-version\W+(\d+)", status)[1])


def compare_held(nodes: data.Nodes) -> Iterator[Fact]:
    """With a limit it rises to the oldest format version that is served, and no further."""
    options = nodes.options
    nodes.options += ("--format-version-max", str(OLDEST_SERVED))
    nodes.start_all()
    # It says that it's a member a moment before it has raised the format version.
    until("the format version is raised", lambda: format_version(nodes) >= OLDEST_SERVED)
    yield format_version(nodes) != OLDEST_SERVED and "the limit doesn't hold the format version"
    nodes.stop("s")
    nodes.options = options


def compare_in_time(
    ask: data.Sessions, promises: list[list[str]], listed: dict, is_new: bool
) -> Iterator[Fact]:
    # The first login lives for 100 years, and was made just before the first key.
    end_ms = listed["logins"][0]["ends_ms"] - 100 * YEAR_MS + KEYS_MS
    for promise in promises:
        if "key" in promise[0] and now_ms() > end_ms:
            outdated.append(promise)
        else:
            yield from format5.compare(ask, [promise], is_new)


def stream(port: int, topic: str, cursor: str | None, last: int) -> list[str]:
    """What a browser gets after a cursor, up to the event with that number: `gap`, or ID:TEXT."""
    connection = http.client.HTTPConnection(data.IP, port, timeout=PATIENCE_S)
    items, fields = [], {}
    try:
        connection.request("GET", f"/{topic}", headers={"Last-Event-ID": cursor} if cursor else {})
        for line in connection.getresponse():
            if line != b"\n":
                name, _, value = line.decode().rstrip("\n").partition(": ")
                fields[name] = value
                continue
            if fields.get("event") == "gap":
                items.append("gap")
            elif "data" in fields:
                items.append(f"{fields['id']}:{fields['data']}")
                if int(fields["id"].split("-")[1]) >= last:
                    break
            fields = {}
    except OSError as reason:
        items.append(repr(reason))
    finally:
        connection.close()
    return items


def compare_proofs(port: int, topic: dict, has_new_epoch: bool) -> Iterator[Fact]:
    name, kept = topic["name"], topic["items"]
    cursors = [item.split(":")[0] for item in kept]
    items = stream(port, name, None, len(kept))
    epoch = "".join(items[:1]).split("-")[0]
    is_same = epoch == cursors[0].split("-")[0]
    yield is_same == has_new_epoch and f"{name}: its epoch is {epoch}, its first ID {cursors[0]}"
    expected = [epoch + item[item.index("-") :] for item in kept]
    yield items != expected and f"{name}: its events are {items[:2]}, were {kept[:2]}"
    anew = ["gap", *items]
    answers = {cursors[place]: anew if has_new_epoch else items[place + 1 :] for place in (2, 3)}
    # This one has another event's proof.
    answers[f"{epoch}-3-{cursors[3].split('-')[2]}"] = anew
    for cursor, expected in answers.items():
        found = stream(port, name, cursor, len(kept))
        yield found != expected and f"{name}: after {cursor} come {found[:2]}"


def compare(
    nodes: data.Nodes, programs: logins.Programs, listed: dict, is_new: bool
) -> Iterator[Fact]:
    member, client = logins.join(nodes, programs, 65535), data.Sessions(programs.member, [])
    messages = listed.get("messages", [])
    yield from format5.compare(member, [each for each in messages if "stored" in each], is_new)
    for kind in KINDS:
        must(member("host", kind))
    for kind in "box", "away":
        must(member("boxes", kind))
    must(member("as", listed["principal"]))
    must(client("client", listed["token"], nodes.doors()[0]))
    # A call may end in doubt while slots move. Each only reads or has a key, so it is repeated.
    entities = [[*promise, "soon"] for promise in listed["entities"]]
    # The keys come before all that has to be waited for.
    alarms = [promise for promise in entities if re.search("rung|overdue", promise[1])]
    others = [promise for promise in entities if promise not in alarms]
    yield from compare_in_time(member, others, listed, is_new)
    yield from compare_in_time(client, listed["at a client"], listed, is_new)
    # One node with a data directory takes no writes for three. A dump gives topics new epochs.
    has_store = hasattr(nodes, "store")
    writes, has_new_epochs = has_store or not is_new, has_store or is_new
    for login in listed["logins"]:
        yield from logins.compare_keys(member, login, is_new) if writes else ()
        yield logins.compare_login(member, login, is_new)
    yield from format5.compare(member, alarms, is_new)
    yield from format5.compare(member, [each for each in messages if "soon" in each], is_new)
    for topic in listed["topics"]:
        yield from logins.compare_topic(member, topic, has_new_epochs, writes)
    yield from format5.compare(member, listed["at a node"], has_new_epochs)
    port = int(must(member("serve"))[0])
    for topic in listed["proofs"]:
        yield from compare_proofs(port, topic, has_new_epochs)
    ask = data.Sessions(programs.sessions, nodes.doors())
    ask("as", listed["token"])
    yield from (stored.difference(ask, session, is_new) for session in listed["sessions"])
    newest = max(programs.release.format_version, OLDEST_SERVED)
    yield format_version(nodes) < newest and f"the cluster is below format version {newest}"
    for program in client, ask, member:
        program.process.kill()


def check_way(
    programs: logins.Programs, archive: str, compare: Callable, number: int, way: str, name: str
) -> list[Fact]:
    with tempfile.TemporaryDirectory() as top:
        archives.unpack(archive, top, name, "list.json")
        listed, here = json.loads(Path(top, "list.json").read_text())[name], Path(top, name)
        is_new = way not in ("load", "open")
        has_store = way in ("load", "restore into a store")
        ports = {"s": logins.FIRST_NEW_PORT + number} if is_new else CLUSTERS[name]
        nodes = logins.prepare_nodes(programs, here, ports, has_store)
        nodes.options += ("--weight", "0")
        try:
            stored.prepare(nodes, here, way, [])
            facts = list(compare_held(nodes)) if name == "held-one" else []
            with nodes.without_one():
                facts += compare(nodes, programs, listed, is_new)
        except SystemExit as reason:
            facts = [str(reason)]
        for node in list(nodes.processes):
            nodes.stop(node, signal.SIGKILL)
        return [fact and f"{way} {name}: {fact}" for fact in facts]


def check(programs: logins.Programs, archive: str, parts: list[str], compare: Callable) -> str:
    """Compares a copy for each way of these parts, and says how many facts hold."""
    clock.expect_set(archive)
    names = archives.listed(archive)
    chosen = (way for part in dict.fromkeys(parts) for way in WAYS[part])
    ways = list(enumerate(way for way in chosen if way[1] in names))
    lists = logins.together(
        lambda way: check_way(programs, archive, compare, way[0], *way[1]), ways
    )
    facts = [fact for found in lists for fact in found]
    if wrong := [fact for fact in facts if fact]:
        sys.exit("\n".join(wrong[:20]))
    late = f"; {len(outdated)} keys were too old to be tried" if outdated else ""
    return f"{len(facts)} facts of entities, sessions and topics hold, in {len(ways)} ways{late}"


def main(built: str, archive: str, parts: list[str]) -> None:
    with tempfile.TemporaryDirectory() as tools:
        programs = logins.compile_programs(RELEASES[Path(archive).parent.name], built, tools)
        print(check(programs, archive, parts, compare))


if __name__ == "__main__":
    if len(sys.argv) < 5 or sys.argv[1] != "check" or not set(sys.argv[4:]) <= set(WAYS):
        sys.exit(__doc__)
    main(*map(os.path.abspath, sys.argv[2:4]), sys.argv[4:])
