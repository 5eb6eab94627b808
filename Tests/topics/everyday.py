"""Keys, logins, states and names. These stories run side by side on one cluster."""

import json
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from board import GAP, Node, Stream, same
from harness import Wrong, until


def a_key_serves_two_kinds_of_writes(a: Node, b: Node, c: Node) -> None:
    a.call("session/patch", "paid", name="order", key="request")
    numbers = [n.call("session/publish", "receipt", name="order", key="request") for n in (b, c)]
    same(numbers, [1, 1], "the numbers of a publish and its repetition")
    same(a.call("session/outbox", name="order"), ["receipt"], "the outbox")


def a_key_outlasts_other_writes(a: Node, b: Node, c: Node) -> None:
    version = a.call("session/append", "X", name="list", key="first")
    for _ in range(40):
        b.call("session/append", ".", name="list")
    same(c.call("session/append", "X", name="list", key="first"), version, "the repeated version")
    same(a.call("session/state", name="list"), "X" + "." * 40, "the state")


def a_topics_key_names_one_write(a: Node, b: Node, c: Node) -> None:
    room, cookie = {"name": "room:keys", "history": 2}, a.call("node/log-in", user="kim")
    first = a.call("topic/publish", "first", key="k", **room)
    last = [b.call("topic/publish", "other", **room) for _ in range(40)][-1]
    same(c.call("topic/publish", "first", key="k", **room), first, "a repetition's cursor")
    changed = c.ask("/calls/topic/publish", "changed", key="k", **room)
    same(changed.failure, "exists", "other bytes under a used key")
    card = c.ask("/card", "text", cookie=cookie, key="k", room="keys", card="one")
    same(card.failure, "exists", "a change of the state under the key of a publish")
    same(a.call("topic/cursor", **room), last, "the cursor after writes without effect")


def each_vote_counts_once(*nodes: Node) -> None:
    cookie = nodes[0].call("node/log-in", user="val")

    def vote(node: Node) -> None:
        for number in range(10):
            for key in (f"all-{number}", f"{node.number}-{number}"):
                node.succeed("/vote", cookie=cookie, key=key)

    stream = Stream(nodes[0], "/calls/events", name="poll")
    with ThreadPoolExecutor() as pool:
        list(pool.map(vote, nodes))
    same(nodes[1].call("topic/state", name="poll"), "40", "the votes")
    events = [f'{{"votes":{count}}}' for count in range(1, 41)]
    same(stream.through(events[-1]), events, "the events")


def a_stream_keeps_no_login_alive(a: Node, b: Node, c: Node) -> None:
    cookie = a.call("node/log-in", user="ida")
    same(Stream(b, "/events", cookie=cookie).status, 200, "the status of a valid login's stream")
    a.succeed("/idle", cookie=cookie, seconds=3)

    def is_refused() -> bool:
        stream = Stream(c, "/events", cookie=cookie)
        time.sleep(0.5)  # Then a proxy ends it, and the browser returns.
        stream.close()
        return stream.status == 403

    until("the login ends", is_refused)
    same(a.ask("/me", cookie=cookie).status, 401, "the status afterwards")


def a_visitor_gets_a_new_id(a: Node, b: Node, c: Node) -> None:
    began = time.time()
    before = a.succeed("/").cookie
    cookie = b.succeed("/sign-in", cookie=before, user="lea").cookie
    same(c.succeed("/me", cookie=cookie).text, "lea", "the user")
    for wrong in (before, before[:32] + "lea", cookie + "m"):
        same(c.ask("/sign-in", cookie=wrong, user="lea").status, 401, f"the status of {wrong}")
        same(Stream(c, "/events", cookie=wrong).status, 403, f"the stream of {wrong}")
    (login,) = a.call("node/logins", user="lea")
    is_recent = began - 60 < login["created"] <= login["used"] + 1 < time.time() + 60
    if not is_recent or not 29 < login["left"] / 86_400 <= 30:
        raise Wrong(f"a login of {began} has the times {login}")


def a_page_shows_what_is_stored(*nodes: Node) -> None:
    """It is rendered while three users set the same cards at once."""
    cookie, count = nodes[0].call("node/log-in", user="pia"), 60

    def edit(node: Node, card: int) -> None:
        node.succeed("/card", f"{node.number}", cookie=cookie, room="race", card=card)

    with ThreadPoolExecutor(3) as pool:
        edits = [pool.submit(edit, node, card) for card in range(count) for node in nodes]
        edits[count].result()
        page = nodes[1].succeed("/", cookie=cookie, room="race").text
    for each in edits:
        each.result()
    nodes[0].succeed("/card", "", cookie=cookie, room="race", card="end")
    shown = json.loads(re.search("json>(.*?)</script>", page)[1])["cards"]
    after = re.search("cursorOfThePage = '(.*?)'", page)[1]
    stream = Stream(nodes[2], "/events", cookie=cookie, room="race", after=after)
    for item in stream.through('{"cards":{"end":""}}'):
        same(item == GAP, False, "a gap")
        shown |= json.loads(item)["cards"]
    same(shown, nodes[0].call("topic/fields", name="room:race"), "the page's cards")
    same(len(shown), count + 1, "their number")


def no_session_takes_a_topics_name(a: Node, b: Node, c: Node) -> None:
    a.call("node/open-as-client", name="topic/inbox:ned")
    cookie = a.call("node/log-in", user="ned")
    stream = Stream(b, "/events", cookie=cookie, room="names")
    c.succeed("/tell", "hello", cookie=cookie, user="ned")
    same(stream.next(), '{"note":"hello"}', "the first event")


def a_stream_has_16_topics_at_most(a: Node, *_: Node) -> None:
    names = [f"many:{number}" for number in range(17)]
    same(Stream(a, "/calls/events", name=",".join(names[:16])).status, 200, "the status of 16")
    answer = a.ask("/calls/events", name=",".join(names))
    same((answer.status, "16 topics, not 17" in answer.text), (400, True), answer.text)


def a_topic_is_changed_and_deleted(a: Node, b: Node, c: Node) -> None:
    name = {"name": "kept:one"}
    same(a.call("topic/info", **name), None, "a topic that wasn't used")
    oldest = a.call("topic/publish", "old", **name)
    latest = a.call("topic/publish", "old", count=9, **name)
    b.call("topic/set-history", history=3, **name)
    b.call("topic/set-idle", seconds=3_600, **name)
    same(c.call("topic/info", **name), {"history": 3, "events": 3, "idle": 3_600}, "its options")
    same(c.call("topic/list", name="kept:"), ["kept:one"], "the list")
    same(c.call("topic/find", **name), True, "its session")
    a.call("topic/publish", "new", **name)
    same(Stream(c, "/calls/events", last=oldest, **name).next(), GAP, "behind a dropped event")
    same(Stream(c, "/calls/events", last=latest, **name).next(), "new", "behind a kept one")
    same(a.call("topic/delete", name="kept:none"), False, "deleting what isn't there")
    b.call("topic/publish", "old", name="gone")
    same(a.call("topic/delete", name="gone"), True, "deleting a topic")
    same(c.call("topic/list", name="gone"), [], "the list afterwards")


def the_first_sample_reads_its_event(a: Node, *_: Node) -> None:
    printed = re.sub(r"\w+-(\d+)-\w{6}", r"\1", a.call("node/first-sample"))
    same(printed, f"[1, {list(b'hello')}]", "what it prints")


STORIES: list[Callable[..., None]] = [
    a_stream_keeps_no_login_alive,
    a_key_serves_two_kinds_of_writes,
    a_key_outlasts_other_writes,
    a_topics_key_names_one_write,
    each_vote_counts_once,
    a_visitor_gets_a_new_id,
    a_page_shows_what_is_stored,
    no_session_takes_a_topics_name,
    a_stream_has_16_topics_at_most,
    a_topic_is_changed_and_deleted,
    the_first_sample_reads_its_event,
]
