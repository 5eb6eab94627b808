"""Scenarios of store.py in which one principal writes more than the database takes."""

import collections
import re
from ctypes import c_size_t

from harness import PATIENCE_S, until
from store_cluster import RELAXED, expect
from store_maintenance import open_transaction
from store_servers import Server, run, url
from store_sessions import ANY_VERSION, DONE, Sessions, are_done

EFULL = -4004
SLOW_JOURNAL = """
create function aloft.slowly() returns trigger language plpgsql as
  'begin perform pg_sleep(0.2); return new; end';
create trigger slowly before update on aloft.heads for each row execute function aloft.slowly()
"""


class Flood:
    """Writes whose answers nobody awaits."""

    def __init__(self, client, ids):
        self.client, self.ids, self.sent, self.statuses = client, ids, 0, []
        self.done = DONE(lambda status, _result, _context: self.statuses.append(status))

    def send(self, count, size):
        put, state = self.client.library.aloft_session_put, bytes(size)
        for _ in range(count):
            session = self.ids[self.sent % len(self.ids)]
            request = session, ANY_VERSION, state, c_size_t(size), self.done, c_size_t(0)
            self.sent += put(self.client.handle, *request) == 0

    def end(self):
        until("all writes are answered", lambda: len(self.statuses) == self.sent)
        return collections.Counter(self.statuses)


def reads_beside_writes(cluster):
    """Writes fill the client's window and the principal's limit. Its reads pass them all."""
    server = Server()
    cluster.start(url(server), RELAXED, count=1)
    client, other = Sessions(cluster, cluster.nodes), Sessions(cluster, cluster.nodes)
    ids = client.create(700, b"a")
    other.verify(ids[:1], b"a")
    psql = open_transaction(server, "begin; lock table aloft.journal")
    flood = Flood(client, ids)
    flood.send(len(ids), 16_000)
    for reader in (client, other):
        reader.verify(ids, b"a")
    expect(not flood.statuses, f"writes have ended before the reads: {set(flood.statuses)}")
    psql.communicate(timeout=PATIENCE_S)
    expect(flood.end() == {0: len(ids)}, "a write has failed")


def short_queue(cluster):
    """With --write-wait-max only the heavy principal is refused, and the node counts each time."""
    server = Server()
    cluster.start(url(server), RELAXED, "--write-wait-max=500ms", count=1)
    node = cluster.nodes[0]
    token = run(cluster.program, "token", "--principal=light", "--key-file=key")
    heavy, light = Sessions(cluster, [node]), Sessions(cluster, [node], token=token)
    flood, ids = Flood(heavy, heavy.create(1000)), light.create(1)
    server.sql(SLOW_JOURNAL)

    def shed():
        pairs = re.findall(r'shed_total{queue="(\w+)"} (\S+)', node.page("/metrics")[1])
        return {queue: float(count) for queue, count in pairs}

    def is_refused_by_both():
        flood.send(1000, 4000)
        expect(are_done(light.put(ids, b"a")), "the light principal is refused")
        return shed()["storage"] and shed()["client"]

    until("the node and the client refuse writes", is_refused_by_both)
    statuses = flood.end()
    expect(set(statuses) == {0, EFULL}, f"the writes have ended with {statuses}")
    until("all refusals are counted", lambda: sum(shed().values()) >= statuses[EFULL])
    node.says("overloaded")


ALL = [reads_beside_writes, short_queue]
