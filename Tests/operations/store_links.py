"""Scenarios of store.py about connections that lose packets while heartbeats arrive.

Most have the default timing, and those of links run on the embedded log, too. Only `--long`, which
runs one scenario at a time, holds them to the promised times.
"""

import functools
import re
import signal
import threading
import time

from harness import until
from store_cluster import RELAXED, expect
from store_servers import Server, in_background, run, url
from store_sessions import Sessions, are_done, spread

REPLACED_S, CONTAINED_S = 3, 10
LARGE = "-m length --length 1451:65535"
ALL = []


def inside(node, command):
    return run("ip", "netns", "exec", node.space, *command.split())


def lose(source, node, match=""):
    inside(node, f"iptables -A INPUT -s {source.host} {match} -j DROP")


def flows(node, host):
    """The bytes that each connection with that host has brought, by its two ports."""
    text = inside(node, f"ss -HtniO state established dst {host}")
    found = re.findall(r":(\d+) +[\d.]+:(\d+) .*bytes_received:(\d+)", text)
    return {(own, far): int(count) for own, far, count in found}


def lose_data_flow(cluster, one, other):
    ids = Sessions(cluster, [other]).create(4, bytes(60000))
    Sessions(cluster, [one]).verify(ids * 5, bytes(60000))
    found = until("a link", lambda: flows(one, other.host))
    own, far = max(found, key=found.get)
    lose(other, one, f"-p tcp --dport {own} --sport {far}")
    lose(one, other, f"-p tcp --dport {far} --sport {own}")


def expect_service(cluster, ids, within_s, unready=0):
    """Soon all nodes but `unready` are ready, and each of those writes and reads all sessions."""
    began = time.monotonic()
    clients = {node: Sessions(cluster, [node], patience_s=0.5) for node in cluster.nodes}

    def serves():
        ready = [client for node, client in clients.items() if node.page("/ready")[0] == 200]
        return len(ready) == len(clients) - unready and all(
            each.have(ids, b"x") and are_done(each.put(ids, b"x")) for each in ready
        )

    until("the ready nodes serve all sessions", serves)
    expect_in_time(cluster, began, within_s)


def expect_in_time(cluster, began, within_s):
    took = time.monotonic() - began
    print(f"  served after {took:.1f} s")
    expect(took <= within_s or not cluster.is_long, f"that is more than {within_s} s")


def expect_named(one, other, metric, words):
    def names(node, peer):
        sample = re.search(rf'{metric}{{.*member="{peer.name}".*}} [1-9]', node.page("/metrics")[1])
        return sample and re.search(f"{words}.* member={peer.name}", node.log())

    until("a log and a metric name the link", lambda: names(one, other) or names(other, one))


def expect_contained(cluster, ids, one, other):
    expect_service(cluster, ids, CONTAINED_S, unready=1)
    expect_named(one, other, "aloft_link_broken", "a link doesn't work")
    for node in one, other:
        inside(node, "iptables -F")
    cluster.wait_for_owners()


def on_both_stores(count):
    """The scenario gets the cluster, sessions of all nodes, and the nodes with the leader first."""

    def start(scenario, store, cluster):
        if store == "postgres":
            cluster.start(url(Server()), count=count)
        else:
            cluster.found("data0").says("joined")
            for number in range(1, count):
                cluster.launch(f"--data=data{number}", "--seeds=10.78.0.1:7000").says("joined")
            cluster.wait_for_owners()
        until("all are ready", lambda: all(n.page("/ready")[0] == 200 for n in cluster.nodes))
        ids, leader = spread(cluster, 20, b"x"), cluster.leader()
        scenario(cluster, ids, *sorted(cluster.nodes, key=lambda node: node is not leader))

    def register(scenario):
        for store in "log", "postgres":
            ALL.append(functools.partial(start, scenario, store))
            ALL[-1].__name__ = f"{scenario.__name__}_{store}"

    return register


@on_both_stores(3)
def lost_flow(cluster, ids, _leader, one, other):
    """A firewall forgets the data connection between two followers."""
    lose_data_flow(cluster, one, other)
    expect_service(cluster, ids, REPLACED_S)
    expect_named(one, other, "aloft_link_stalls_total", "no data")


@on_both_stores(4)
def lost_flow_failover(cluster, ids, _leader, one, other, third):
    """Then a third node dies, and each of its heirs waits for the other's confirmation."""
    lose_data_flow(cluster, one, other)
    third.kill()
    expect_service(cluster, ids, REPLACED_S)


@on_both_stores(3)
def large_packets(cluster, ids, _leader, one, other):
    """No new connection helps, so one node gives up until the path is mended."""
    lose(one, other, LARGE)
    lose(other, one, LARGE)
    expect_contained(cluster, ids, one, other)


@on_both_stores(3)
def late_leader(cluster, ids, leader, follower, _other):
    """The leader can't reach a follower, and pauses for 60 ms each second."""

    def pause():
        while not leader.has_ended():
            leader.process.send_signal(signal.SIGSTOP)
            time.sleep(0.06)
            leader.process.send_signal(signal.SIGCONT)
            time.sleep(1)

    in_background(pause)
    lose(leader, follower)
    lose(follower, leader)
    expect_contained(cluster, ids, leader, follower)


def lose_flows_to_host(node, host, match=""):
    """What the node's present connections with the scenario's own machine bring it, is lost."""
    for own, far in flows(node, host):
        inside(node, f"iptables -A INPUT -p tcp --dport {own} --sport {far} {match} -j DROP")


def lost_database_flows(cluster):
    """A firewall forgets a follower's connections to the database."""
    server = Server()
    cluster.start(url(server))
    ids, leader = spread(cluster, 20, b"x"), cluster.leader()
    node = next(node for node in cluster.nodes if node is not leader)
    lose_flows_to_host(node, server.host)
    run("iptables", "-A", "INPUT", "-p", "tcp", "--tcp-flags", "RST", "RST", "-j", "DROP")
    expect_service(cluster, ids, REPLACED_S)


def large_database_packets(cluster):
    """A follower inherits slots, and gets only the database's small packets."""
    server = Server()
    cluster.start(url(server), count=4)
    ids, leader = spread(cluster, 200, b"x"), cluster.leader()
    node, victim, _ = (node for node in cluster.nodes if node is not leader)
    lose(server, node, f"-p tcp --sport {server.port} {LARGE}")
    victim.kill()
    expect_service(cluster, ids, CONTAINED_S, unready=1)
    until("the log names the cause", lambda: "MTU" in node.log())
    inside(node, "iptables -F")
    cluster.wait_for_owners()


def cut_off_follower(cluster):
    """A follower's packets to the other nodes are lost, and soon theirs to it. It still reaches
    the database, where it could take the lead."""
    server = Server()
    cluster.start(url(server), RELAXED)
    leader = cluster.leader()
    follower, other = (node for node in cluster.nodes if node is not leader)
    term = server.sql("select term from aloft.leader")
    for node in leader, other:
        lose(follower, node)
    time.sleep(0.3)
    for node in leader, other:
        lose(node, follower)
    cluster.wait_for_owners([leader, other])
    until("its links have ended", lambda: not flows(follower, leader.host))
    expect(server.sql("select term from aloft.leader") == term, "the leader has changed")


def unheard_client(cluster):
    """A client's large packets are lost, while it goes on getting events."""
    node = cluster.found("data").says("joined")
    client = Sessions(cluster, [node])
    watched, *ids = client.create(2)
    client.subscribe(watched)
    lose_flows_to_host(node, "10.78.0.0/24", LARGE)
    publisher, is_over = Sessions(cluster, [node]), threading.Event()

    def publish():
        while not is_over.wait(0.2):
            publisher.publish([watched], b"e")

    thread = threading.Thread(target=publish, daemon=True)
    thread.start()
    began = time.monotonic()
    answers = client.put(ids, bytes(2000))
    is_over.set()
    thread.join()
    expect(are_done(answers), f"the write fails: {answers}")
    expect_in_time(cluster, began, CONTAINED_S)


ALL += [lost_database_flows, large_database_packets, cut_off_follower, unheard_client]
# Without `--long`, the others run only when they are named.
QUICK = [each for each in ALL if each.__name__ in ("lost_flow_failover_log", "large_packets_log")]
QUICK.append(cut_off_follower)
