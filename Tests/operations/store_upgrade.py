"""Nodes of an earlier release on PostgreSQL are replaced one by one, while clients write."""

from store_cluster import expect
from store_journal import Churn
from store_servers import Server, run, url
from store_sessions import REPLICATED, Sessions, spread
from store_settings import PLAIN


def upgrade(cluster, former):
    new, old = cluster.program, former / "aloft-node"
    server = Server()
    server.add_standby(1)
    cluster.program = old
    cluster.start(url(server))
    resting = spread(cluster, 1000, b"a", durability=REPLICATED)
    sessions, churn = Sessions(cluster), Churn(cluster, ids=spread(cluster, 4))

    def go_on():
        cluster.wait_for_owners()
        for _ in range(10):
            load.goes_on()
        sessions.verify(resting, b"a")
        sessions.verify(churn.ids, churn.state)
        # Segments are truncated meanwhile, if a new node owns one of these sessions.
        churn.write(24)

    def replace(end, program):
        end()
        load.goes_on()
        cluster.program = program
        cluster.launch()
        go_on()

    with cluster.load() as load, cluster.attached():
        leader = cluster.leader()
        first, second = [node for node in cluster.nodes if node is not leader]
        replace(first.stop, new)
        # The former release connects again to the schema that a new node has opened,
        # and starts on it.
        server.backends("pg_terminate_backend(pid)")
        go_on()
        replace(cluster.nodes[-1].kill, old)
        replace(cluster.nodes[-1].stop, new)
        # One of the former release outlasts its leader.
        replace(leader.stop, new)
        backed_up = churn.state
        run(old, "backup", "backup", second.control)
        replace(second.kill, new)
    sessions.verify(resting, b"a")
    expect(server.sql("select aloft.revision()") == "3", "the schema isn't up to date")
    truncated = "select 1 from pg_class where relname = 'journal' and relfilenode <> oid"
    expect(server.sql(truncated), "the journal was never truncated")
    cluster.stop_all()
    server.sql("drop schema aloft cascade")
    # The former release has read the segments for this backup.
    run(new, "restore", "backup", f"--store={url(server)}", PLAIN)
    cluster.start(url(server), count=1)
    sessions.verify(resting, b"a")
    sessions.verify(churn.ids, backed_up)
