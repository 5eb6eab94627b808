"""What format version 8 has added to entities: the makers of effects.py's archives.

They yield promises as in format5.py, with requests to EffectHost.swift. A promise's last word says
when it holds:

    stored     before any kind is hosted, so that no handler has run and no outbox has changed
    a number   in this order once the kinds are hosted, while a key from that time of day is kept
    settled    when all that is due has happened
    step       after that, in this order
    final      when all that those steps have caused has happened
"""

import random
import re
from collections.abc import Callable

import data
from format5 import Promises
from member import DAY_MS, must, now_ms
from servers import until

ROUNDS: tuple[str, str] = ("early", "late")
# Of each round: the running, the waiting and the two pausing effects.
ATTEMPTS_LEFT: int = 4
# A check begins at the archive's end, and reads the times within this much of their making.
SLACK_MS: int = 900_000


def shown(state: str = "-", *items: str) -> str:
    return " ".join(["0", state, "0", str(len(items)), *items])


def migrated(notes: str) -> str:
    return shown(f'v3_{{"from":2,"notes":"{notes}"}}')


def effects(ask: data.Sessions, _: random.Random, round: str) -> Promises:
    kind, ids = f"order-{round}", {}

    def perform(name: str, how: str, is_over: Callable[[str], bool]) -> None:
        must(ask("order", kind, name, f"note:placed;perform:{how}"))
        until(f"the effect of {name}", lambda: is_over(ask("show", kind, name)[4]))
        ids[name] = re.search(r"[0-9a-f]{32}|$", ask("show", kind, name)[4])[0]

    def holds(name: str, item: str) -> tuple[str, str]:
        return f"show {kind} {name}", shown('v2_{"notes":"placed."}', item)

    def effect(name: str, how: str, error: str = "-") -> tuple[str, str]:
        return holds(name, f'effect,{ids[name]},v2_{{"how":"{how}"}},{error}')

    def ended(name: str, result: str) -> tuple[str, str]:
        return f"show {kind} {name}", migrated(f"placed.{result.replace('ID', ids[name])}.")

    for name in "done", "given-up":
        perform(name, name, lambda item: item.startswith("message"))
    for name in "flaky", "doomed":
        perform(name, name, lambda item: not item.endswith(",-"))
    # The kind runs one effect at a time, so the second one waits.
    perform("running", "slow", lambda _: ask("hung")[1] == "1")
    perform("waiting", "slow", lambda _: True)
    for name in "running", "waiting":
        yield f"an effect that is {name}", *effect(name, "slow"), "stored"
        yield "it runs with its ID, and is migrated", *ended(name, "slow@2=ID#1@0"), "settled"
    output = 'message,done,-,done_v2_{"how":"done"}_v2_{"text":"stored"}'
    yield "an undelivered output", *holds("done", output), "stored"
    yield "it arrives once, and is migrated", *ended("done", "done@2=stored@2"), "settled"
    failure = f'message,given-up,-,failed_v2_{{"how":"given-up"}}_{ids["given-up"]}_not-yet'
    yield "an undelivered failure", *holds("given-up", failure), "stored"
    yield "it arrives once", *ended("given-up", "given-up@2!ID#not-yet"), "settled"
    for name, error in ("flaky", "not-yet"), ("doomed", "attempt-1"):
        for when in "stored", "settled":
            yield "an effect that pauses, with its error", *effect(name, name, error), when
        pause = f"0 {DAY_MS - SLACK_MS}..{DAY_MS * 5 // 4}"
        yield "its pause", f"due {kind} {name} 0", pause, "stored"
        yield "its pause can be ended", f"retry {kind} {name}", "0 true", "step"
    yield "it goes on as the second attempt", *ended("flaky", "flaky@2=ID#2@0"), "final"
    yield "its stored limit of attempts holds", *ended("doomed", "doomed@2!ID#attempt-2"), "final"
    yield "stuck effects and events are listed", f"overdue {kind}", "0 doomed,flaky,news", "settled"


def events(ask: data.Sessions, _: random.Random, round: str) -> Promises:
    """An event that is larger than its topic's history holds up the later ones."""
    box, kind, topic = f"box-{round}", f"order-{round}", f"small-{round}"
    must(ask("tell", topic, "-", "zero"))
    must(ask("history", topic, 1_000))
    must(ask("call", box, "news", "-", f"note:told;publish:{topic}:one"))
    until("an event is published", lambda: ask("events", topic)[1] == "2")
    for steps in f"publish-large:{topic}", f"publish:{topic}:three;publish:{topic}:four":
        must(ask("call", box, "news", "-", steps))
    waiting = [f"event,{topic},{event}" for event in ("2000-bytes", "three", "four")]
    for when in "stored", "settled":
        yield "unpublished events", f"show {box} news", shown("told.", *waiting), when
        yield "the events before them", f"events {topic}", "0 2 zero one", when
    yield "their topic's history grows", f"history {topic} 100000", "0", "step"
    published = "0 5 zero one 2000-bytes three four"
    yield "they are published once, in order", f"events {topic}", published, "final"
    yield "they leave their outbox", f"show {box} news", shown("told."), "final"

    topic = f"tiny-{round}"
    for request in f"tell {topic} - 0", f"history {topic} 2":
        must(ask(request))
    must(ask("order", kind, "news", f"publish:{topic}:typed"))
    waiting = shown("-", f'event,{topic},["typed"]')
    yield "a typed entity with nothing but an event", f"show {kind} news", waiting, "stored"
    yield "its topic's history grows", f"history {topic} 100", "0", "step"
    yield "it is published once", f"events {topic}", '0 2 0 ["typed"]', "final"
    yield "its entity is deleted", f"show {kind} news", "0 none", "final"


def timers(ask: data.Sessions, _: random.Random, round: str) -> Promises:
    box, kind = f"box-{round}", f"order-{round}"

    def call(name: str, *steps: str) -> str:
        return f"call {box} {name} - {';'.join(steps)}"

    def start(id: str, days: int, receiver: str = "timers") -> str:
        return f"timer:{id}:{days * DAY_MS}:{receiver}"

    def timer(id: str, receiver: str = "timers") -> str:
        return f"message,{receiver},{id},note:{id}"

    ids, other = ("replaced", "cancelled", "kept", "later"), timer("other", "far")
    must(ask(call("timers", "note:set", *(start(id, days) for days, id in enumerate(ids, 1)))))
    must(ask(call("timers", start("replaced", 5), "cancel:cancelled", start("other", 6, "far"))))
    waiting = shown("set.", timer("kept"), timer("later"), timer("replaced"), other)
    for when in "stored", "settled":
        yield "timers after a replacement and a cancellation", f"show {box} timers", waiting, when
    for place, days in enumerate((3, 4, 5, 6)):
        time = f"0 {days * DAY_MS - SLACK_MS}..{days * DAY_MS + SLACK_MS}"
        yield "a timer's time", f"due {box} timers {place}", time, "stored"
    yield "a stored timer is cancelled", call("timers", "cancel:later"), "0 set.", "step"
    yield "a stored timer is replaced", call("timers", start("kept", 0)), "0 set.", "step"
    left = shown("set.kept.", timer("replaced"), other)
    yield "only the replacement arrives", f"show {box} timers", left, "final"

    must(ask(call("deleted", "note:set", start("own", 1, "deleted"), start("other", 1, "far"))))
    yield "an entity with timers is deleted", call("deleted", "clear"), "0", "step"
    yield "that cancels only its own", f"show {box} deleted", shown("-", other), "final"

    must(ask("order", kind, "timer", "note:set;timer:due:refused"))
    overdue = shown('v2_{"notes":"set."}', 'message,timer,due,v2_{"steps":"refused"}')
    yield "an overdue timer of version 2", f"show {kind} timer", overdue, "stored"
    yield "it arrives once, migrated", f"show {kind} timer", migrated("set.request@2."), "settled"


def flushes(ask: data.Sessions, _: random.Random, round: str) -> Promises:
    """Each handler hangs after its flush, until its host leaves or is killed."""
    box, made, hung = f"box-{round}", now_ms(), int(ask("hung")[1])
    must(ask("call", box, "alarm", "-", "alarm"))
    for form in "resumable", "ending":
        must(ask("call", box, f"to-{form}", "-", f"send:{form}:{form};send:{form}:note:next"))
        must(ask("begin", box, f"call-{form}", "key", form))
    until("five handlers have flushed", lambda: int(ask("hung")[1]) == hung + 5)
    for name in "alarm", "resumable", "ending", "call-resumable", "call-ending":
        yield "what a handler has flushed", f"show {box} {name}", "0 begun.", "stored"
    for what, name, state in [
        ("an alarm is resumed once", "alarm", "begun.resumed."),
        ("a message is resumed once, before the next one", "resumable", "begun.resumed.next."),
        ("an ending flush has ended its message", "ending", "begun.next."),
    ]:
        yield what, f"show {box} {name}", shown(state), "settled"
    for form in "resumable", "ending":
        yield "flushed messages leave their outbox", f"show {box} to-{form}", "0 none", "settled"
    call = f"call {box} call-resumable key"
    yield "a flushed call's key with other bytes", f"{call} note:other", "exists", made
    for _ in range(2):
        yield "a call with a key is resumed once", f"{call} resumable", "0 begun.resumed.", made
    call = f"call {box} call-ending key ending"
    yield "a call is uncertain after an ending flush", call, "uncertain", made


def keys(ask: data.Sessions, _: random.Random, round: str) -> Promises:
    box, topic, made = f"box-{round}", f"keys-{round}", now_ms()
    for key in "first", "second":
        must(ask("call", box, "keys", key, f"note:{key}"))
        must(ask("tell", topic, key, key))
    call = f"call {box} keys first"
    yield "a call's key gives its first reply", f"{call} note:first", "0 first.", made
    yield "a call's key with other bytes", f"{call} note:other", "exists", made
    yield "no repetition changes the state", f"show {box} keys", shown("first.second."), "settled"
    yield "an event's key gives its first cursor", f"tell {topic} first first", "0 1", "step"
    yield "an event's key with other bytes", f"tell {topic} first other", "exists", "step"
    yield "no repetition adds an event", f"events {topic}", "0 2 first second", "final"


def profiles(ask: data.Sessions, _: random.Random, round: str) -> Promises:
    """The early host has the whole type. The late one and the check's lack some of its members."""
    made = now_ms()
    if round == "early":
        for name, key in ("ann", "-"), ("bo", "-"), ("cy", "-"), ("keys", "set"):
            must(ask("profile", name, key, "describe"))
        yield "a typed entity's value", "whole ann", "0 - 1 whole", "stored"
        yield "a type that lacks some members changes it", "profile ann - renamed", "0 2", "step"
        yield "the unknown members stay", "whole ann", "0 renamed 2 whole", "final"
        yield "a kind's first value is recorded", "host other-profile", "invalid", "stored"
        yield "a request with sets keeps its bytes", "profile keys set describe", "0 1", made
        return
    for request in "profile bo key renamed", "profile cy - clear", "host lift", "lift east 100":
        must(ask(request))
    yield "unknown members that a save has kept", "whole bo", "0 renamed 2 whole", "stored"
    kept = shown('{"changes":0,"name":"","nickname":"kept"}')
    yield "an entity that is stored only for an unknown member", "show profile cy", kept, "stored"
    yield "a typed entity's key gives its first reply", "profile bo key renamed", "0 2", made
    yield "its key with another request", "profile bo key other", "exists", made
    yield "a first value whose own types encode its sets", "host lift", "0", "step"
    yield "a stored value of that kind", "lift east 1000", "0 2266", "step"
