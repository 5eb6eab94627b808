"""A database loses commits, and the numbers of lost events are given out again."""

from pathlib import Path

from board import GAP, Cluster, Node, Stream, same
from harness import until
from store_servers import FOLDER, Server, url

KEPT: list[str] = [f"kept{number}" for number in range(5)]
LOST: list[str] = [f"lost{number}" for number in range(10)]
NEW: list[str] = [f"new{number}" for number in range(15)]


def publish(node: Node, events: list[str]) -> str:
    """The cursor behind them."""
    return [node.call("topic/publish", event, name="room") for event in events][-1]


def follow(node: Node, last: str = "") -> Stream:
    return Stream(node, "/calls/events", last=last, name="room")


def expect_gap(stream: Stream, what: str) -> None:
    """Each node that finds the loss may change the epoch, so there can be several gaps."""
    seen = stream.through(NEW[-1])
    same(seen[0], GAP, f"the first item of {what}")
    same(" ".join(seen).rpartition(GAP)[2].split(), KEPT + NEW, f"the events of {what}")


def restart_if_ended(node: Node) -> None:
    """As the manual asks of a supervisor."""
    if node.process.poll() is not None:
        node.start()


def fail_over(program: Path, kills_owner: bool) -> None:
    primary = Server(fsync="off")
    standby = primary.add_standby(1, is_synchronous=False)
    cluster = Cluster(program, url(primary, standby))
    publish(cluster.nodes[0], KEPT)

    def only_owner() -> Node | None:
        owners = [node for node in cluster.nodes if node.call("node/statistics")["topics"]]
        return owners[0] if len(owners) == 1 else None

    owner = until("one node has the topic", only_owner)
    other = next(node for node in cluster.nodes if node is not owner)
    page = follow(other)
    standby.catch_up(primary)
    standby.stop()
    before = publish(other, LOST)
    same(page.through(LOST[-1]), LOST, "the events before the loss")
    if kills_owner:
        owner.kill()
    primary.kill()
    standby.start()
    standby.promote()

    def serves() -> bool:
        for node in cluster.nodes:
            restart_if_ended(node)
        return all(
            node.ask("/calls/topic/cursor", name="room").status == 200 for node in cluster.nodes
        )

    until("all nodes serve", serves)
    fresh = follow(other)
    publish(other, NEW)
    expect_gap(page, "an open page")
    seen = " ".join(fresh.through(NEW[-1]))
    same(seen.rpartition(GAP)[2].split(), KEPT + NEW if GAP in seen else NEW, "a new page")
    same("lost" in seen, False, "a lost event on a new page")
    for node in cluster.nodes:
        expect_gap(follow(node, before), f"an old cursor at node {node.number}")
    cluster.stop()
    standby.stop()


def a_promoted_standby_gives_a_gap(program: Path) -> None:
    fail_over(program, kills_owner=False)


def so_it_does_when_the_owner_dies_too(program: Path) -> None:
    """No living node misses a write of its own then."""
    fail_over(program, kills_owner=True)


def a_restored_dump_gives_a_gap_and_a_restart_none(program: Path) -> None:
    server = Server(fsync="off")
    cluster = Cluster(program, url(server))
    before = publish(cluster.nodes[0], KEPT)
    cluster.stop()
    server.tool("pg_dump", "-Fc", "-f", FOLDER / "dump", "aloft")
    server.stop()
    server.start()
    cluster.start()
    after = publish(cluster.nodes[0], LOST)
    for node in cluster.nodes:
        same(follow(node, before).through(LOST[-1]), LOST, "the events after a restart")
    cluster.stop()
    server.tool("pg_restore", "--clean", "--exit-on-error", "-d", "aloft", FOLDER / "dump")
    cluster.start()
    publish(cluster.nodes[0], NEW)
    for node in cluster.nodes:
        expect_gap(follow(node, after), f"an old cursor at node {node.number}")
    cluster.stop()
    server.stop()


def restores_that_look_like_restarts_give_a_gap(program: Path) -> None:
    """The database keeps its identity, so only the cursors can tell."""
    server = Server(fsync="off")
    cluster = Cluster(program, url(server))
    kept = publish(cluster.nodes[0], KEPT)
    cluster.stop()
    server.tool("pg_dump", "-Fc", "-f", FOLDER / "dump", "aloft")
    base = server.base_backup()

    def restore_data() -> None:
        tables = "string_agg('aloft.' || tablename, ',') from pg_tables where schemaname = 'aloft'"
        server.sql("truncate " + server.sql(f"select {tables}"))
        server.tool("pg_restore", "--data-only", "--exit-on-error", "-d", "aloft", FOLDER / "dump")

    def restore_base() -> None:
        server.stop()
        server.start_on(base)

    cluster.start()
    lost = publish(cluster.nodes[0], LOST)
    # The second time, the new events have the same bytes as the lost ones.
    for restore in (restore_data, restore_base):
        ids = {follow(node).pending["id"] for node in cluster.nodes}
        same(ids, {lost}, "the first IDs of streams")
        cluster.stop()
        restore()
        cluster.start()
        latest = publish(cluster.nodes[0], NEW)
        for node in cluster.nodes:
            expect_gap(follow(node, lost), f"a lost cursor after {restore.__name__}")
            # Earlier releases have given out cursors without a proof.
            for cursor in (kept, kept.rpartition("-")[0]):
                stream = follow(node, cursor)
                same(stream.through(NEW[-1]), NEW, "the events after a cursor that is kept")
                same(stream.last, latest, "the ID of the last event")
        lost = latest
    cluster.stop()
    server.stop()
