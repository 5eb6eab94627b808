"""Makes an archive with entities and their messages, which entities.py checks.

format7.py BUILT OUT.tar.xz    makes it with the aloft-node and the libAloftNodeC.so in BUILT, under
                               script/parts/with-postgres, for the release that OUT's folder names
The makers yield promises as in format5.py. Those about messages have a last word: `stored` ones
hold before any kind is hosted, and `soon` ones once the messages that are due have arrived.
"""

import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterable
from pathlib import Path

import archives
import data
import entities
import format5
import logins
import stored
from format5 import ENOENT, EUNDECIDED, Promises
from member import DAY_MS, YEAR_MS, must, now_ms
from servers import until

HOUR_MS = 3_600_000


def weighted_sum(values: Iterable[int]) -> int:
    return sum(value * place for place, value in enumerate(values, 1))


def pattern(length: int) -> bytes:
    return bytes(place % 251 for place in range(length))


# Entities


def holds(kind: str, name: str, state: bytes, has_alarm: int = 0) -> tuple[str, str]:
    answer = f"0 {has_alarm} {len(state)} {weighted_sum(state)} {state[:64].hex()}"
    return f"entity {kind} {name} - get", answer


def states_and_alarms(ask: data.Sessions, draw: random.Random, kind: str) -> Promises:
    def call(name: str, *steps: str) -> None:
        for step in steps:
            must(ask("entity", kind, name, "-", step))

    for name in "plain", "é/" * 66 + "nn":
        call(name, f"append {(state := draw.randbytes(20)).hex()}")
        yield "an entity's state", *holds(kind, name, state)
    call("large", f"fill {512 << 10}")
    yield "the largest state", *holds(kind, "large", pattern(512 << 10))
    call("deleted", "append 01", "fill 0")
    yield "a deleted entity", *holds(kind, "deleted", b"")
    call("again", "append 01", "fill 0", "append 02")
    yield "an entity that was made again", *holds(kind, "again", b"\2")
    call("waits", f"alarm {YEAR_MS}")
    yield "an alarm without a state", *holds(kind, "waits", b"", 1)
    call("disarmed", "append 03", f"alarm {DAY_MS}", "disarm")
    yield "a removed alarm", *holds(kind, "disarmed", b"\3")


def keys(ask: data.Sessions, kind: str) -> Promises:
    must(ask("entity", kind, "keys", "first", "append", "04"))
    yield "a key gives its first reply", f"entity {kind} keys first append 04", "0 04"
    yield "a key with another message", f"entity {kind} keys first append ff", format5.EEXIST
    yield "a repeated key has changed nothing", *holds(kind, "keys", b"\4")
    for key in range(260):
        must(ask("entity", kind, "many", key, "echo", key))
    for key in 4, 259:
        yield "one of the last 256 keys", f"entity {kind} many {key} echo {key}", f"0 {key}"
    yield "a key from before the last 256", f"entity {kind} many 0 echo 0", EUNDECIDED


# Messages


def shown(state: str = "-", outbox: Iterable[bytes] = (), senders: str = "0") -> str:
    sums = [weighted_sum(message) for message in outbox]
    return f"0 {senders} 0 {state} {len(sums)} {weighted_sum(sums)}"


def outboxes(ask: data.Sessions, draw: random.Random, name: str) -> Promises:
    """Only the check hosts the kind `away`, so none of these messages is delivered."""
    largest = pattern(64 << 10)
    steps = [f"send away,{name},0,note,first", f"fill away,{name},{len(largest)}"]
    steps += [f"fill away,{name},0", f"send away,{name},2000,note,last"]
    for step in steps:
        must(ask("entity", "box", f"orders-{name}", "-", step))
    waiting = shown(outbox=[b"note first\0", largest, b"", b"note last\0"])
    yield "an entity with nothing but an outbox", f"show box orders-{name}", waiting, "stored"
    noted = shown(f"first.{len(largest)}/{weighted_sum(largest)}.0/0.last.", senders="*")
    yield "its messages arrive once each, in order", f"show away {name}", noted, "soon"
    yield "then it is deleted", f"show box orders-{name}", ENOENT, "soon"

    # An outbox of this size is a journal, to which later steps and the removal are appended.
    timers, delays = f"timers-{name}", draw.sample(range(DAY_MS, 400 * DAY_MS, HOUR_MS), 80)
    for delay in delays:
        must(ask("entity", "box", timers, "-", f"send away,far,{delay},note,{delay}"))
    must(ask("withdraw", "box", timers, must(ask("message", "box", timers, 7))[0]))
    delays.sort()
    del delays[7]
    waiting = shown(outbox=[b"note %d\0" % delay for delay in delays])
    for mark in "stored", "soon":
        yield "delayed messages, without a removed one", f"show box {timers}", waiting, mark
    for place in 0, 7, 78:
        request, delay = f"message box {timers} {place}", delays[place]
        answer = f"0 {must(ask(request))[0]} away/far {delay - HOUR_MS // 2}..{delay}"
        yield "a delayed message's ID and time", request, answer, "stored"
    yield "no delayed message arrives early", "show away far", ENOENT, "soon"


def unfinished_steps(ask: data.Sessions, *_: object) -> Promises:
    """Three steps are left hanging, for the death of their host."""
    must(ask("hang"))
    for message in "note,one", "hold,two", "note,three":
        must(ask("entity", "box", "to-midway", "-", f"send box,midway,0,{message}"))
    yield "a stored message's change", "show box midway", shown("one.two.", senders="1"), "stored"
    noted = shown("one.two.three.", senders="*")
    yield "it isn't delivered again, and the next one is", "show box midway", noted, "soon"
    yield "they leave their outbox", "show box to-midway", ENOENT, "soon"
    must(ask("entity", "box", "to-lost", "-", "send box,lost,0,lose,once"))
    waiting = shown(outbox=[b"lose once\0"])
    yield "a message whose run was lost", "show box to-lost", waiting, "stored"
    yield "it arrives once", "show box lost", shown("once.", senders="*"), "soon"
    must(ask("entity", "box", "clock", "-", "alarm 100"))
    yield "an alarm whose run was lost", "show box clock", "0 0 1 - 0", "stored"
    yield "it rings once", "show box clock", shown("rung."), "soon"
    until("three steps hang", lambda: must(ask("hang")) == ["3"])


# Clusters


class Maker:
    """The steps in which the data of one cluster is made. `listed` gets what is in it."""

    def __init__(self, programs: logins.Programs, here: Path) -> None:
        here.mkdir()
        archives.write_secret(here / "key", archives.KEY)
        self.programs, self.here, self.draw = programs, here, random.Random(here.name)
        self.has_store, self.is_one = here.name == "store-three", here.name.endswith("one")
        self.format_version = programs.release.format_version
        ports = entities.CLUSTERS[here.name]
        self.nodes = nodes = logins.prepare_nodes(programs, here, ports, self.has_store)
        # The member that hosts entities has the greatest weight, and so gets all slots.
        nodes.options += ("--weight", "1")
        first = min(ports)
        for node in ports:
            nodes.start(node, [first] if node != first else [])
            nodes.wait(node)
        ask = data.Sessions(programs.sessions, nodes.doors())
        size = "one" if self.is_one else "three"
        self.listed = stored.fill(nodes, ask, self.draw, size, "first")
        self.listed |= {"entities": [], "proofs": [], "messages": []}
        ask.close()

    def promises(self, ask: data.Sessions, given: str, *makers: format5.Maker) -> list:
        return format5.make(list(makers), ask, self.draw, given)

    def make_round(self, kind: str) -> data.Sessions:
        """Returns the member that hosts the entities."""
        member, name = logins.join(self.nodes, self.programs, 65535), kind.split("-")[0]
        for request in "as first", f"host {kind}", "boxes box":
            must(member(request))
        self.listed["entities"] += self.promises(member, kind, states_and_alarms)
        self.listed["messages"] += self.promises(member, name, outboxes)
        for place in range(6):
            event = self.draw.randbytes(6).hex().encode().hex()
            must(member("tell", f"proofs-{name}", f"key-{place}" if place % 2 else "-", event))
        items = entities.stream(int(must(member("serve"))[0]), f"proofs-{name}", None, 6)
        self.listed["proofs"].append({"name": f"proofs-{name}", "items": items})
        return member

    def make_snapshot(self, ask: data.Sessions) -> None:
        ballast = must(ask("make", "-", 0, 0, 0, "-"))[0]
        must(ask(f"bulk {ballast} 300"))
        must(ask("close", ballast))
        until("a snapshot", lambda: any(self.here.glob("s/**/snapshot*")))

    def make_early_round(self) -> None:
        """This goes into images, or into a snapshot."""
        member = self.make_round(entities.KINDS[0])
        self.listed["topics"] = logins.make_topics(member, self.draw, int(self.is_one), "first")
        self.listed["at a node"] = self.promises(member, "first", format5.topics_with_states)
        if self.is_one:
            self.make_snapshot(member)
        must(member("leave"))
        member.close()
        self.remove("member-*")
        if self.has_store:
            self.nodes.age()

    def make_keys(self, member: data.Sessions) -> None:
        durability, listed = int(self.is_one), self.listed
        listed["logins"] = [
            logins.make_login(member, self.draw, durability, kind) for kind in logins.LOGINS
        ]
        makers = format5.keys_of_each_kind, format5.used_names
        listed["at a client"] = self.promises(member, "first", *makers)
        made = keys(member, entities.KINDS[1])
        listed["entities"] += [[str(part) for part in promise] for promise in made]

    def kill(self, member: data.Sessions) -> None:
        """aloft-node delivers no messages, so they stay as the member has left them."""
        nodes, control = self.nodes, self.here / f"{min(self.nodes.ports)}.sock"
        if not self.is_one:
            logins.command(nodes, "backup", self.here / "backup", "--control", control)
        if entities.format_version(nodes) != self.format_version:
            sys.exit(f"the format version is {entities.format_version(nodes)}")
        member.process.kill()
        if self.has_store:
            nodes.dump_during_takeover(self.here / "dump.sql")
            return
        (folder,) = self.here.glob("member-*")
        forget = [nodes.program, "forget", folder.name, "--control", control]
        until("it is forgotten", lambda: not subprocess.run(forget, capture_output=True).returncode)

    def remove(self, *patterns: str) -> None:
        for path in [path for each in patterns for path in self.here.glob(each)]:
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    def make(self, in_step: Callable) -> dict:
        self.make_early_round()
        member = self.make_round(entities.KINDS[1])
        # Keys last for two minutes, and one time of day has to fit all clusters.
        in_step()
        self.make_keys(member)
        self.listed["messages"] += self.promises(member, "", unfinished_steps)
        self.kill(member)
        return self.end()

    def end(self) -> dict:
        for node in reversed(list(self.nodes.processes)):
            self.nodes.stop(node, signal.SIGKILL if node == "b" else signal.SIGTERM)
        self.remove("*.log", "*.sock*", "member-*")
        return self.listed | {"ended_ms": now_ms()}


def make(maker: type[Maker], programs: logins.Programs, archive: str) -> None:
    names = [name for name in entities.CLUSTERS if name.startswith(("aloft", "store"))]
    barrier = threading.Barrier(len(names))

    def make_in_step(name: str) -> dict:
        try:
            return maker(programs, Path(top, name)).make(barrier.wait)
        except BaseException as reason:
            print(f"{name}: {reason!r}", file=sys.stderr)
            barrier.abort()
            raise

    with tempfile.TemporaryDirectory() as top:
        lists = logins.together(make_in_step, names)
        archives.pack(top, dict(zip(names, lists, strict=True)), archive)


def main(built: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as tools:
        release = entities.RELEASES[Path(archive).parent.name]
        make(Maker, logins.compile_programs(release, built, tools), archive)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*map(os.path.abspath, sys.argv[1:]))
