"""Scenarios of store.py about who learns of a node's end, and in which order. None has a clock."""

import re
import select
import signal
import socket

from harness import until
from store_cluster import RELAXED, expect
from store_links import inside
from store_servers import Server, url
from store_sessions import Sessions, are_done

CROWD = 1200


def sockets(node, match):
    """The descriptors of the node's sockets, by their two addresses."""
    text = inside(node, f"ss -HtanpO {match}")
    return {ends: int(fd) for ends, fd in re.findall(r"(\S+:\d+ +\S+) +users:.*fd=(\d+)", text)}


def links(node):
    found = sockets(node, "( sport = :7000 or dport = :7000 )")
    return {tuple(ends.split()): fd for ends, fd in found.items()}


def clients(node):
    return sockets(node, "state established sport = :7100")


def crowded_node_killed(cluster):
    """The links and their listener move above a crowd, go on working, and are closed first."""
    words = [RELAXED, f"--connections={2 * CROWD}"]
    victim = cluster.found("data0", *words).says("joined")
    other = cluster.launch("--data=data1", "--seeds=10.78.0.1:7000", *words).says("joined")
    until("a listener and two connections", lambda: len(links(victim)) == 3)
    crowd = [Sessions(cluster, [victim]) for _ in range(CROWD)]
    until("the crowd is connected", lambda: len(clients(victim)) == len(crowd))
    until(
        "the links are above the crowd",
        lambda: min(links(victim).values()) > max(clients(victim).values()),
    )
    cluster.launch("--data=data2", "--seeds=10.78.0.1:7000", *words).says("joined")
    cluster.wait_for_owners()
    expect("a node is dead" not in other.log(), "the move has cost a link")

    client = socket.create_connection((victim.host, 7100))
    until("the last client is accepted", lambda: len(clients(victim)) > len(crowd))
    victim.process.send_signal(signal.SIGSTOP)
    # It stays in the listener's queue, and so ends with the listener.
    peer = socket.create_connection((victim.host, 7000))
    with client, peer, select.epoll() as ends:
        ends.register(client, select.EPOLLRDHUP)
        ends.register(peer, select.EPOLLRDHUP)
        victim.kill()
        until("both have ended", lambda: len(ends.poll(0)) == 2)
        # epoll reports in the order of arrival.
        expect(ends.poll(0)[0][0] == peer.fileno(), "a client has learnt of the end before a peer")


def frozen_node(cluster):
    """A client that would bear an hour of silence follows the cluster's verdict."""
    cluster.start(url(Server()))
    client = Sessions(cluster, cluster.nodes, silence_s=3600)
    ids = client.create(20)
    frozen = next(node for node in cluster.nodes if clients(node))
    frozen.process.send_signal(signal.SIGSTOP)
    expect(are_done(client.append(ids, b"a")), "the client stays at the frozen node")
    expect(are_done(client.append(ids, b"b")), "the next writes fail")
    # It now reads the first writes, which were repeated elsewhere.
    frozen.process.send_signal(signal.SIGCONT)
    cluster.wait_for_owners()
    client.verify(ids, b"ab")


ALL = [crowded_node_killed, frozen_node]
