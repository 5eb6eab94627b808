"""What format version 5 has added to the archives of logins.py: keys, times and states of topics.

Each maker stores something, and yields promises about it, which are worked out and not read. A
promise is a sentence, a request to member.c, and the words that its answer begins with:

    *  any word      a|b  either      1..9  a range      ~7  a version or an epoch, which a restore
                                                             changes

One that ends with "same" holds only in the cluster itself, and one with "soon" may take a moment.
"""

import random
import re
import sys
import time
from collections.abc import Callable, Iterator

import data
from member import DAY_MS, ENDED, NEVER, YEAR_MS, Fact, must, now_ms

ENOENT, EACCES, EEXIST, ESTALE, EUNDECIDED = -2, -13, -17, -4009, -4016
GONE = "|".join(ENDED)
# More than a session keeps results of.
MANY_KEYS = 8_300
# A topic's default limits of events and bytes.
LIMITS = "4096 1048576"
SOON_S = 20
# What archives promise for an option that is gone, and what holds without it.
CHANGED = {"a strict publish with other bytes": "0 * 3"}

Promises = Iterator[tuple]
Maker = Callable[[data.Sessions, random.Random, str], Promises]


# Sessions


def keys_of_each_kind(ask: data.Sessions, draw: random.Random, _: str) -> Promises:
    kinds = ("patch", "put", "append", "publish")
    id = must(ask("make", "-", 0, 0, 0, "-"))[0]
    values = {kind: draw.randbytes(6).hex() for kind in (*kinds, "update")}
    results = {kind: must(ask("key", kind, id, "same", values[kind])) for kind in kinds}
    state = values["put"] + values["append"] + values["update"]
    updated = must(ask("key", "update", id, "own", state, results["append"][1]))[1]
    must(ask("keys", id, 40))  # More than `keys_max` later keys.
    for kind in kinds:
        _, version, number, _ = results[kind]
        first = f"0 * * {number}" if kind == "publish" else f"0 * ~{version}"
        write = f"key {kind} {id} same"
        yield f"a key of {kind} gives its first result", f"{write} {values[kind]}", first
        yield f"a key of {kind} with other bytes", f"{write} ff", EEXIST
    yield "an update's key is found", f"key updated {id} own -", f"0 * ~{updated} 1"
    yield "an unused key isn't found", f"key updated {id} unused -", "0 * 0 0"
    yield "no repetition has changed the state", f"peek {id}", f"0 * * 0 {state}{'01' * 40}"
    yield "no repetition has added an event", f"key publish {id} new 2a", "0 * * 2"


def thousands_of_keys(ask: data.Sessions, _: random.Random, principal: str) -> Promises:
    if principal == "first":
        return  # So many keys stay for two minutes only.
    id = must(ask("make", "-", 0, 0, 0, "-"))[0]
    last = must(ask("keys", id, MANY_KEYS))[1]
    write = f"key append {id}"
    yield "a key whose result is displaced", f"{write} 0 01", f"0|{EUNDECIDED}"
    yield "the last of thousands of keys", f"{write} {MANY_KEYS - 1} 01", f"0 * ~{last}"
    yield "none of thousands of keys is taken twice", f"peek {id}", f"0 * * 0 {'01' * MANY_KEYS}"


def used_names(ask: data.Sessions, draw: random.Random, principal: str) -> Promises:
    for kind in "reused", "retired":
        name = f"{kind}-{principal}"
        id = must(ask("make", name, 0, 0, 0, "2a"))[0]
        for number in range(5):
            must(ask("key", "publish", id, number, draw.randbytes(4).hex()))
        must(ask("close", id))
        if kind == "reused":
            must(ask("make", name, 0, 0, 0, "2b"))
        else:
            yield "a retired name has no session", f"peek {id}", GONE
            yield "a retired name is free", f"make {name} 0 0 0 2b", f"0 {id}"
        yield f"a {kind} name continues its event numbers", f"key publish {id} new 2a", "0 * * 6"
        yield f"a {kind} name has the new state", f"peek {id}", "0 * * 0 2b"


def logins_with_times(ask: data.Sessions, draw: random.Random, principal: str) -> Promises:
    def timed(*request: object) -> tuple[str, int, int]:
        """The ID in an answer, and the times between which the request took effect."""
        began = now_ms()
        return must(ask(*request))[0], began - 1_000, now_ms() + 1_000

    state = draw.randbytes(9).hex()
    id, born, born_by = timed("make", "-", 500_000, 0, 0, state)
    time.sleep(4)
    _, used, used_by = timed("key", "append", id, "use", "01")
    # The last use is stored with the idle mark, for which only the first principal's login waits.
    times = f"{born}..{born_by} {used if principal == 'first' else born}..{used_by}"
    yield "a login's creation and last use", f"details {id}", f"0 {times} 0 500000 {state}01"
    must(ask("as", "visitor"))
    idle, life = 14 * DAY_MS, 30 * DAY_MS
    former = must(ask("make", "-", idle, life, 0, state))[0]
    id, born, born_by = timed("renew", former, principal)
    must(ask("as", principal))
    times = f"{born}..{born_by} * {life - 3_600_000}..{life} {idle}"
    yield "a regenerated login", f"details {id}", f"0 {times} {state}"
    yield "the ID from before has ended", f"peek {former}", f"{GONE}|{EACCES}"


# Topics


def fill(
    ask: data.Sessions, draw: random.Random, name: str, count: int, age_ms: int = 0
) -> tuple[str, list[str]]:
    """Publishes events with keys, and returns the topic's epoch and those events."""
    must(ask("options", 0, age_ms, 0))
    events = [draw.randbytes(8).hex() for _ in range(count)]
    for place, event in enumerate(events):
        epoch, _ = must(ask("tell", name, f"key-{place}", event))
    must(ask("options", 0, 0, 0))
    return epoch, events


def items(epoch: str, events: list[str], first: int = 1) -> str:
    return " ".join(f"~{epoch}-{number}:{event}" for number, event in enumerate(events, first))


def topics_with_states(ask: data.Sessions, draw: random.Random, principal: str) -> Promises:
    name, state = f"{principal}/value", draw.randbytes(20).hex()
    epoch, _ = must(ask("write", "value", name, "set", "01", "aa"))
    must(ask("write", "update", name, "vote", "02", state, epoch, 1))
    must(ask("tell", name, "note", "03"))
    cursor, update = f"0 ~{epoch} 3", f"write update {name}"
    yield "a topic's state and its cursor", f"state {name}", f"{cursor} {state}"
    yield "a topic with a state never ends", f"info {name}", f"{cursor} {LIMITS} 0 1 {NEVER} 3 3 20"
    yield "the events of a state", f"read {name} 0 0 3", f"0 {items(epoch, ['01', '02', '03'])}"
    yield "a repeated write of a state", f"write value {name} set 01 aa", f"0 ~{epoch} 1"
    yield "its key with another state", f"write value {name} set 01 bb", EEXIST
    yield "its key with a plain publish", f"tell {name} set 01", EEXIST
    yield "the key of a topic's update", f"updated {name} vote", f"0 ~{epoch} 2"
    yield "a condition from before the last change", f"{update} late 04 cc {epoch} 1", ESTALE
    yield "a condition from after it", f"{update} timely 04 cc {epoch} 2", f"0 {epoch} 4", "same"
    session = must(ask("make", f"topic/{name}", 0, 0, 0, "2c"))[0]
    yield "a session with the name of a topic", f"peek {session}", "0 * * 0 2c"

    name = f"{principal}/fields"
    for field in "left", "right":
        epoch, _ = must(ask("write", "field", name, field, "05", draw.randbytes(7).hex()))
    yield "a topic's fields", f"state {name}", f"0 ~{epoch} 2 {must(ask('state', name))[2]}"


def topics_with_ages(ask: data.Sessions, draw: random.Random, principal: str) -> Promises:
    name = f"{principal}/ageing"
    epoch, events = fill(ask, draw, name, 6, YEAR_MS)
    yield "events below their topic's age", f"read {name} 0 0 6", f"0 {items(epoch, events)}"
    yield "a topic's age", f"info {name}", f"0 ~{epoch} 6 {LIMITS} {YEAR_MS} 1 {DAY_MS} 6 48 0"
    yield "a publish with the same bytes", f"tell {name} key-2 {events[2]}", f"0 ~{epoch} 3"
    yield "a publish with other bytes", f"tell {name} key-2 ff", EEXIST

    name = f"{principal}/aged"
    epoch, _ = fill(ask, draw, name, 6, 60_000)
    empty = f"0 ~{epoch} 6 {LIMITS} 60000 1 {DAY_MS} 0 0 0"
    yield "events beyond their topic's age", f"info {name}", empty, "soon"


def administered_topics(ask: data.Sessions, draw: random.Random, principal: str) -> Promises:
    name = f"{principal}/changed"
    epoch, events = fill(ask, draw, name, 12)
    must(ask("options", 5, 30 * DAY_MS, 0))
    must(ask("history", name))
    must(ask("timeout", name, 7 * DAY_MS))
    options = f"5 1048576 {30 * DAY_MS} 1 {7 * DAY_MS}"
    yield "a topic's changed options", f"info {name}", f"0 ~{epoch} 12 {options} 5 40 0"
    yield "what is left of its history", f"read {name} 0 0 12", f"0 {items(epoch, events[7:], 8)}"
    yield "the key of a dropped event", f"tell {name} key-0 {events[0]}", f"0 ~{epoch} 1"

    name = f"{principal}/revoked"
    epoch, events = fill(ask, draw, name, 1)
    must(ask("revoke", name, principal))
    must(ask("tell", name, "-", "06"))
    read = f"0 {items(epoch, events)} {items(epoch, ['06'], 3)}"
    yield "readers skip the end of a user's streams", f"read {name} 0 0 3", read

    name = f"{principal}/again"
    former, _ = fill(ask, draw, name, 3)
    must(ask("delete", name))
    epoch, events = fill(ask, draw, name, 2)
    last = int(must(ask("cursor", name))[1])
    read = f"0 gap {items(epoch, events, last - 1)}"
    yield "a cursor of an earlier topic of the name", f"read {name} {former} 1 {last}", read

    name = f"{principal}/deleted"
    fill(ask, draw, name, 2)
    must(ask("delete", name))
    yield "a deleted topic", f"info {name}", ENOENT
    kinds = "aged", "ageing", "again", "changed", "fields", "revoked", "value"
    names = sorted(f"{principal}/{kind}" for kind in kinds)
    yield "the list of topics", f"topics {principal}/", f"0 {' '.join(names)}"


# Keys last for minutes only, so they are made apart from the rest, and as late as possible.
KEYS = [keys_of_each_kind, thousands_of_keys]
SESSIONS = [logins_with_times, used_names]
TOPICS = [topics_with_states, topics_with_ages, administered_topics]


def make(makers: list[Maker], ask: data.Sessions, draw: random.Random, principal: str) -> list:
    promises = (promise for maker in makers for promise in maker(ask, draw, principal))
    return [[str(part) for part in promise] for promise in promises]


# Comparing


def fits(word: str, wanted: str, is_new: bool) -> bool:
    if wanted.startswith("~"):
        changed = r"^\d+" if is_new else "^"
        return re.sub(changed, "", word) == re.sub(changed, "", wanted[1:])
    if ".." in wanted:
        low, high = map(int, wanted.split(".."))
        return word.isdigit() and low <= int(word) <= high
    return wanted == "*" or word in wanted.split("|")


def is_kept(request: str, answer: list[str], promised: str, is_new: bool) -> bool:
    wanted, kind = promised.split(), request.split()[0]
    if kind == "topics":
        answer = answer[:1] + sorted(answer[1:])
    # A list must be whole.
    words = answer if kind in ("read", "topics") else answer[: len(wanted)]
    pairs = zip(words, wanted, strict=False)
    return len(words) == len(wanted) and all(fits(*pair, is_new) for pair in pairs)


def check_twins() -> None:
    """The comparison has to see each kind of wrong answer."""
    for request, answer, promised, is_new, is_right in [
        ("peek", "0 id 7 more", "0 * ~7", False, True),
        ("peek", "0 id 8", "0 * ~7", False, False),
        ("peek", "0 id", "0 * ~7", True, False),
        ("peek", "-17", "-2|-4001", False, False),
        ("details", "0 10", "0 1..9", False, False),
        ("read", "0 8-1:aa", "0 ~7-1:aa", True, True),
        ("read", "0 8-1:ab", "0 ~7-1:aa", True, False),
        ("read", "0 7-1:aa 7-2:bb", "0 ~7-1:aa", False, False),
    ]:
        if is_kept(request, answer.split(), promised, is_new) != is_right:
            sys.exit(f"the comparison misjudges the seeded answer {answer} to {promised}")


def compare(ask: data.Sessions, promises: list[list[str]], is_new: bool) -> Iterator[Fact]:
    for what, request, promised, *marks in promises:
        if "same" in marks and is_new:
            continue
        promised = CHANGED.get(what, promised)
        end = time.monotonic() + (SOON_S if "soon" in marks else 0)
        answer = ask(*request.split())
        while not is_kept(request, answer, promised, is_new) and time.monotonic() < end:
            time.sleep(0.5)
            answer = ask(*request.split())
        said = f"`{request[:70]}` was answered {' '.join(answer)[:120]}, not {promised[:120]}"
        yield not is_kept(request, answer, promised, is_new) and f"{what}: {said}"
