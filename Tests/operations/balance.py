"""Sessions are made on one node. Then there are four nodes, five, and two of them are replaced:
each time every node must serve its share."""

import argparse
import os
import sys
import time
from pathlib import Path

from harness import ROOT, until
from store import APART
from store_cluster import RELAXED, Cluster, expect
from store_servers import Server, url
from store_sessions import Sessions

SLOTS = 16384
STATE = b"kept"


class Scaling:
    def __init__(self, cluster, options):
        self.cluster, self.options, self.ids = cluster, options, []
        self.store = None if options.embedded else url(Server())

    def add(self, count):
        for _ in range(count):
            directory = f"data{next(self.cluster.numbers)}"
            words = [RELAXED, "--loops=1", "--session-memory=1GiB"]
            if self.store:
                self.cluster.launch(f"--store={self.store}", *words)
            elif first := self.cluster.nodes[:1]:
                self.cluster.launch(f"--data={directory}", f"--seeds={first[0].host}:7000", *words)
            else:
                self.cluster.found(directory, *words)
        self.wait_for_slots()

    def wait_for_slots(self):
        nodes = self.cluster.nodes
        self.cluster.wait_for_owners()
        share = SLOTS / len(nodes)
        until("slots", lambda: all(abs(n.metric("aloft_node_slots") - share) < 1 for n in nodes))

    def served(self):
        """Each node's number of sessions."""
        first, *others = self.cluster.nodes
        if self.store:
            return [int(node.metric("aloft_store_sessions_held")) for node in self.cluster.nodes]
        # All nodes hold all sessions, but reads go to the owner.
        name = "aloft_session_requests_in_total"
        before = {node: node.metric(name) for node in others}
        Sessions(self.cluster, [first]).verify(self.ids, STATE)
        counts = [int(node.metric(name) - before[node]) for node in others]
        return [len(self.ids) - sum(counts), *counts]

    def check(self, stage):
        bar = 0.25 if self.options.old else 0.02
        share, counts, began = len(self.ids) / len(self.cluster.nodes), [], time.monotonic()

        def deviation():
            return max((abs(count / share - 1) for count in counts), default=1)

        def is_even():
            counts[:] = self.served()
            return sum(counts) == len(self.ids) and deviation() <= bar

        try:
            until(f"each node is within {bar:.0%} of its share", is_even)
        finally:
            took = time.monotonic() - began
            print(f"{stage}: {counts}, within {deviation():.2%} after {took:.0f} s", flush=True)

    def upgrade(self):
        """Node by node, the leader last: until then the old program places the slots."""
        self.add(self.options.old_nodes - 1)
        until("all sessions are loaded", lambda: sum(self.served()) == len(self.ids))
        print(f"old programs: {self.served()}", flush=True)
        self.cluster.program = self.options.programs / "aloft-node"
        leader = self.cluster.leader()
        for node in sorted(self.cluster.nodes, key=lambda node: node is leader):
            node.stop()
            self.add(1)
        self.check("upgraded")

    def run(self):
        cluster = self.cluster
        cluster.program = (self.options.old or self.options.programs) / "aloft-node"
        self.add(1)
        self.ids = Sessions(cluster, cluster.nodes).create(self.options.sessions, STATE)
        if self.options.old:
            self.upgrade()
        self.add(4 - len(cluster.nodes))
        self.check("4 nodes")
        self.add(1)
        self.check("5 nodes")
        cluster.leader().kill()
        self.wait_for_slots()
        self.check("the leader is killed")
        cluster.nodes[1].stop()
        self.add(2)
        self.check("two are replaced")
        Sessions(cluster, cluster.nodes).verify(self.ids, STATE)


def folder_of_programs(text):
    if not (Path(text) / "aloft-node").exists():
        raise argparse.ArgumentTypeError(f"{text} has no aloft-node: name a build's folder")
    return Path(text).resolve()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=folder_of_programs, default=f"{ROOT}/.build/release")
    parser.add_argument("--sessions", type=int, default=100_000, help="2,000 at least")
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument("--embedded", action="store_true", help="without PostgreSQL")
    kinds.add_argument("--old", type=folder_of_programs, help="programs that make the sessions")
    parser.add_argument("--old-nodes", type=int, choices=range(1, 5), default=1, help="with --old")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.sessions < 2000:
        parser.error(f"--sessions must be 2,000 at least, not {options.sessions}")
    if os.geteuid() != 0:
        parser.error("namespaces and the server's user need root")
    if not options.inside:
        # A shell is the first process, which has to reap the children of the server.
        words = [*APART, "bash", "-c", '"$@"; exit', "-", sys.executable, "-B", *sys.argv]
        environment = {key: value for key, value in os.environ.items() if not key.startswith("PG")}
        os.execvpe(words[0], [*words, "--inside"], environment)
    expect(os.getppid() == 1, "--inside is for the check's own namespaces")
    cluster = Cluster(options.programs, is_long=False)
    try:
        Scaling(cluster, options).run()
    except BaseException:
        cluster.show_logs()
        raise


if __name__ == "__main__":
    main()
