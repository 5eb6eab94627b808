"""Histories and readers at a small limit of memory, and a crowd of topics."""

from collections.abc import Callable

from board import GAP, Node, Stream, same
from harness import Wrong, until

LIMIT_MIB: int = 8
# Rule 4 of GUARANTEES.md: jobs and the work list get up to 16 ms of a turn each, and timers 2.
TURN_MS_MAX: int = 34


def readers_copy_only_what_they_need(a: Node, b: Node, _: Node) -> None:
    """Each history has 80 KiB."""
    names = [f"inbox:{number}" for number in range(30)]
    oldest = a.call("topic/cursor", name=names[0])
    for name in names:
        a.call("topic/publish", "x" * 20, name=name, count=4_095)
    streams, peak = [], 0
    for name in names:
        streams.append(Stream(b, "/calls/events", name=name))
        a.call("topic/publish", "new", name=name)
        same(streams[-1].next(), "new", "a reader's first event")
        peak = max(peak, b.call("node/statistics")["copies"])
    if peak > 1_000 * len(names):
        raise Wrong(f"{len(names)} readers of one event each have copies of {peak} bytes")

    def counts_a_replay() -> bool:
        Stream(b, "/calls/events", last=oldest, name=names[0]).through("new")
        return b.call("node/statistics")["copies"] > 80_000

    until("the copy of a whole history is counted", counts_a_replay)


def histories_give_way(*nodes: Node) -> None:
    """Then logins succeed, and so do publishes that each replace an event."""
    a, b, c = nodes
    full = {"name": "full", "history": 100}
    oldest = a.call("topic/cursor", name="room:0")
    for room in range(20 * LIMIT_MIB):
        a.call("topic/publish", "x" * 1_000, name=f"room:{room}", count=500)
        # On PostgreSQL each node has only its own topics.
        is_short = all(node.call("node/statistics")["evicted"] for node in nodes)
        if is_short and a.call("topic/info", name="room:0")["events"] < 500:
            break
    else:
        raise Wrong("no events give way at ten times the limit")
    a.call("topic/publish", "x" * 2_000, count=100, **full)
    for number in range(100):
        a.call("topic/publish", "x" * 100, name=f"small:{number}", count=10)
    cookies = [b.call("node/log-in", user=f"user{number}") for number in range(30)]
    for _ in range(20):
        b.call("topic/publish", "x" * 2_000, **full)
    same([c.ask("/me", cookie=cookie).status for cookie in cookies], [200] * 30, "the logins")
    same(Stream(c, "/calls/events", last=oldest, name="room:0").next(), GAP, "the oldest room")


def a_crowd_holds_no_loop(*nodes: Node) -> None:
    a, count = nodes[0], 100_000
    for node in nodes:
        node.call("node/crowd", count=0)
    a.call("node/hold", milliseconds=2 * TURN_MS_MAX)
    until("a long turn is seen", lambda: a.call("node/crowd")["longestTurnMs"] > TURN_MS_MAX)
    results = [a.call("node/crowd", count=count), *(node.call("node/crowd") for node in nodes[1:])]
    same(results[0]["outcomes"], {"done": count}, "the publishes")
    turns = [round(result["longestTurnMs"], 1) for result in results]
    print(f"  the nodes' longest turns take {turns} ms of processor time")
    if max(turns) > TURN_MS_MAX:
        raise Wrong(f"a turn takes more than {TURN_MS_MAX} ms")


STORIES: list[Callable[..., None]] = [readers_copy_only_what_they_need, histories_give_way]
