"""Scenarios of store.py about nodes that can't serve, not yet, or not their share."""

import http.client
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from harness import PATIENCE_S, ROOT, until
from store_cluster import RELAXED, expect
from store_servers import SECRET, Server, url
from store_sessions import Sessions, are_done, spread, tally


def ready_cause(cluster):
    """/ready has the server's reason, and /metrics all that the alert rules need of a store."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    node = cluster.nodes[0]
    rules = (ROOT / "packaging/prometheus/alerts.yml").read_text()
    names = set(re.findall(r"aloft_store_\w+", rules))
    expect(names and all(node.metric(name) >= 0 for name in names), "no rule is about the store")
    server.sql("alter role aloft connection limit 0")
    server.backends("pg_terminate_backend(pid)")
    until("/ready has the reason", lambda: "too many connections" in node.page("/ready")[1])
    status, text = node.page("/ready")
    expect(status == 503 and SECRET not in text, f"/ready answers {status} {text}")
    expect(node.metric("aloft_store_failures_total") > 0, "no failure is counted")
    server.sql("alter role aloft connection limit -1")
    until("the node is ready", lambda: node.page("/ready") == (200, "ready"))


def writes_at_newcomer(cluster):
    """A node that waits to take over has read the log, but knows nothing of later writes. It must
    not take a client's first write for one that may be older than those."""
    cluster.start(url(Server()), RELAXED, count=1)
    ids = spread(cluster, 5)
    # More writes than a session keeps keys.
    Sessions(cluster, cluster.nodes).write(ids * 20, b"x")
    cluster.nodes[0].kill()
    sessions = Sessions(cluster, [cluster.launch()])
    answers = sessions.append(ids, b"y")
    expect(are_done(answers), f"writes that waited for the take-over: {tally(answers)}")
    sessions.verify(ids, b"xy")


def uneven_closing(cluster):
    """All sessions of one node are closed. It gets half of the other's."""
    cluster.start(url(Server()), RELAXED, count=2)
    first, second = (Sessions(cluster, [node]) for node in cluster.nodes)
    kept, closed = [], []

    def held():
        return [node.metric("aloft_store_sessions_held") for node in cluster.nodes]

    def are_counted():
        counts = {node.metric("aloft_cluster_sessions") for node in cluster.nodes}
        return counts == {len(kept) + len(closed)}

    # In steps this small, each node creates the sessions in its own slots.
    for _ in range(8):
        kept += first.create(400, b"a")
        closed += second.create(400)
        until("both know the other's count", are_counted)
    epoch = cluster.nodes[0].metric("aloft_node_epoch")
    expect(are_done(second.call("close", [(each,) for each in closed])), "sessions stay open")
    until("each holds half", lambda: all(abs(count - len(kept) / 2) <= 100 for count in held()))
    expect(cluster.nodes[0].metric("aloft_node_epoch") > epoch, "no slot had to move")
    first.verify(kept, b"a")


def outage_texts(cluster):
    """All that a node and its clients say while the database is down is about the store: there is
    no majority to look for."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    node, ids = cluster.nodes[0], spread(cluster, 1)
    server.stop()
    node.says("not accepting")

    def command(*words):
        result = subprocess.run([cluster.program, *words, node.control], capture_output=True)
        expect(result.returncode > 0, f"{words} succeeds without a database")
        return result.stderr.decode()

    def live_state():
        connection = http.client.HTTPConnection(node.host, 9464, timeout=PATIENCE_S)
        connection.request("GET", "/events")
        return connection.getresponse().readline().decode()

    with ThreadPoolExecutor() as pool:
        errors = [
            pool.submit(command, *each) for each in (["backup", "file"], ["drain", node.name])
        ]
        client = Sessions(cluster, [node], patience_s=1)
        expect(not are_done(client.get(ids)), "a read succeeds without a database")
        texts = [node.page(path)[1] for path in ("/", "/health", "/ready", "/metrics")]
        texts += [node.ask("status"), node.ask("members"), state := live_state(), client.failure]
    texts += [each.result() for each in errors] + [node.log()]
    expect("not accepting: the store" in state, f"the live page has {state}")
    expect(all(texts), "a text is missing")
    wrong = re.findall(r".{0,60}(?:majority|quorum).{0,60}", "\n".join(texts))
    expect(not wrong, f"a user of PostgreSQL reads {wrong}")


ALL = [ready_cause, writes_at_newcomer, uneven_closing, outage_texts]
