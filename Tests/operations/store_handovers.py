"""Scenarios of store.py about a cluster between two states: no healthy node ends, and a position
that one node has given is valid at all. Two of them need the embedded log, and slow links."""

import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from ctypes import CFUNCTYPE, c_int, c_size_t, c_uint64, c_void_p
from types import SimpleNamespace

from harness import PATIENCE_S, ROOT, until
from store_cluster import HUB, RELAXED, expect
from store_embedded import EmbeddedNode, callbacks, function
from store_servers import FOLDER, Relay, Server, run, url
from store_sessions import REPLICATED, Sessions, are_done, spread

# A reader is at the next node long before the news of its last event.
ROUND_TRIP_S = 0.4
ON_EVENT = CFUNCTYPE(None, c_uint64, c_void_p, c_size_t, c_size_t)
ON_ENDED = CFUNCTYPE(None, c_int, c_size_t)
# The tag of an entry in the table `log`, and its value for a report of service.
COMMAND, SERVED = "'tag' || encode(substr(entry, 19, 1), 'hex')", "tag0d"


def deadline(cluster):
    """Requests reach their deadlines while they wait for an owner that lacks the memory for its
    slots. They fail, and the node that holds them lives, though its clock is slow to read."""
    clock = FOLDER / "slow-clock.so"
    source = ROOT / "Tests/operations/store-slow-clock.c"
    run("cc", "-shared", "-fPIC", "-Wall", "-Werror", "-o", clock, source, "-ldl")
    cluster.words = [f"--store={url(Server())}", RELAXED, "--loops=1"]
    node = cluster.launch(LD_PRELOAD=str(clock)).serves()
    ids = spread(cluster, 300, bytes(30_000))
    small = cluster.launch(*cluster.words, "--session-memory=1MiB", "--weight=5000").serves()
    until("the small node leaves slots unserved", lambda: "memory" in small.page("/ready")[1])
    hurried, failed = Sessions(cluster, [node], patience_s=0.025), 0
    for _ in range(1000 if cluster.is_long else 30):
        failed += sum(answer.status != 0 for answer in hurried.get(ids))
        cluster.check_alive()
    expect(failed and node.metric("aloft_session_requests_out_total"), "no request has waited")


def short_lag(cluster):
    """A promoted asynchronous standby lacks only reports of service, which the nodes write for
    sessions with an idle time-out. No node ends."""
    primary = Server()
    standby = primary.add_standby(1, is_synchronous=False)
    cluster.start(url(primary, standby), RELAXED)
    ids = spread(cluster, 10, b"kept", idle_s=60)

    def lacked():
        last = standby.sql("select last from aloft.leader")
        return primary.sql(f"select {COMMAND} from aloft.log where index > {last}").split()

    def lacks_only_reports():
        """A busy node may also ask for a longer lease, whose loss rightly ends the nodes."""
        standby.catch_up(primary)
        primary.hold_replication()
        until("two entries", lambda: time.sleep(0.5) or len(lacked()) >= 2)
        primary.sql("alter role aloft nologin")
        primary.backends("pg_terminate_backend(pid, 60000)")
        if set(lacked()) == {SERVED}:
            return True
        primary.sql("alter role aloft login")
        for pid in primary.backends(where="backend_type = 'walsender'"):
            os.kill(int(pid), signal.SIGCONT)
        return False

    reports = f"select from aloft.log where {COMMAND} = '{SERVED}'"
    until("a report", lambda: time.sleep(1) or primary.sql(f"select exists ({reports})") == "t")
    until("the standby lacks only reports", lacks_only_reports)
    primary.kill()
    standby.promote()
    for node in cluster.nodes:
        until(f"{node.name} is ready", lambda n=node: n.page("/ready")[0] == 200)
        Sessions(cluster, [node]).verify(ids, b"kept")


def launch_far(cluster, seed=None):
    """A node on the embedded log, which the others reach by a slow link."""
    place = len(cluster.nodes) + 1
    relay = Relay(f"10.78.0.{place}", 7000, at=(HUB, 8000 + place), round_trip_s=ROUND_TRIP_S)
    words = [f"--advertise={HUB}:{relay.port}", RELAXED, "--loops=1"]
    if seed:
        node = cluster.launch(f"--data=data{place}", f"--seeds={seed}", *words)
    else:
        node = cluster.found(f"data{place}", *words)
    return node.says("joined the cluster")


def wait_for_three_owners(node):
    def are_settled():
        time.sleep(0.3)
        shares = [int(row["slots"]) for row in node.members() if row["voter"] == "yes"]
        return len(shares) == 3 and min(shares) > 5000 and node.page("/ready")[0] == 200

    until("three voters share the slots", are_settled)


def subscriber_resumes(cluster):
    """The leader delivers events before their owner has heard of them, and dies. Its client
    resumes at another node, and gets each event once."""
    launch_far(cluster)
    for _ in range(2):
        launch_far(cluster, seed=f"{HUB}:8001")
    for node in cluster.nodes:
        wait_for_three_owners(node)
    leader = cluster.leader()
    other = next(node for node in cluster.nodes if node is not leader)
    writer = Sessions(cluster, [other])
    ids = writer.create(12, durability=REPLICATED)
    client = Sessions(cluster, [leader, SimpleNamespace(host=HUB)])
    numbers, ends, has_event = [[] for _ in ids], [], threading.Event()
    told = callbacks(
        function(ON_EVENT, lambda number, _, __, at: numbers[at].append(number) or has_event.set()),
        function(ON_ENDED, lambda status, _: ends.append(status)),
        count=2,
    )
    attached = client.call("attach", [(each, c_uint64(1), told) for each in ids], last=[None])
    expect(are_done(attached), "the client isn't attached")
    # Its second address answers only now, so it has attached at the leader.
    Relay(other.host, 7100, at=(HUB, 7100))

    def publish():
        return are_done(writer.call("publish", [(each, b"x", c_size_t(1)) for each in ids]))

    with ThreadPoolExecutor() as pool:
        first = pool.submit(publish)
        expect(has_event.wait(PATIENCE_S), "no event arrives")
        leader.kill()
    expect(first.result() and publish(), "events aren't published")
    until("the second events", lambda: ends or all(2 in each for each in numbers))
    expect(not ends, f"subscriptions have ended with {ends}")
    expect(all(each == [1, 2] for each in numbers), f"the client has got {numbers}")


def reader_resumes(cluster):
    """Readers of topics go on at another node with the cursor that the leader has just given them.
    They get no gap, and no event twice."""
    first = EmbeddedNode(cluster, round_trip_s=ROUND_TRIP_S).joins()
    second = EmbeddedNode(cluster, seed=first.address, round_trip_s=ROUND_TRIP_S)
    wait_for_three_owners(launch_far(cluster, seed=first.address))
    topics = [b"room %d" % number for number in range(24)]
    before, after = ({topic: [] for topic in topics} for _ in range(2))

    def follow(topic):
        def take(cursor):
            before[topic].append(cursor and cursor.number)
            if cursor and cursor.number == 2:
                second.read(
                    topic, lambda later: after[topic].append(later and later.number), cursor
                )

        first.read(topic, take)

    for topic in topics:
        follow(topic)
    for number in 1, 2, 3:
        for topic in topics:
            first.publish(topic)
        until(f"event {number}", lambda n=number: all(n in each for each in before.values()))
    until("event 3 at the second node", lambda: all(3 in each for each in after.values()))
    wrong = {topic: got for topic, got in after.items() if got != [3]}
    expect(not wrong, f"after event 2, readers have got (None for a gap): {wrong}")


def early_cursor(cluster):
    """The cursors that a node is asked for while it joins have their topic's epoch."""
    server, topics, answers = Server(), [b"room %d" % number for number in range(200)], []

    def ask(node, topic):
        node.find_cursor(topic, lambda status, epoch: answers.append((topic, status, epoch)))

    first = EmbeddedNode(cluster, url(server)).joins()
    for topic in topics:
        ask(first, topic)
    until("the first cursors", lambda: len(answers) == len(topics))
    right, asked = set(answers), len(answers)
    # A distant database makes each step of joining last for several questions.
    node = EmbeddedNode(cluster, url(Relay(server.host, server.port, round_trip_s=0.1)))
    while not node.has_joined.wait(0.02) and asked < 50 * PATIENCE_S:
        ask(node, topics[asked % len(topics)])
        asked += 1
    until("all cursors", lambda: len(answers) == asked)
    expect(asked > len(topics) and not any(status for _, status, _ in right), "nothing to compare")
    expect(not (wrong := set(answers) - right), f"{len(wrong)} cursors are wrong: {wrong}")


ALL = [short_lag, subscriber_resumes, reader_resumes, early_cursor]
BUSY = [deadline]
