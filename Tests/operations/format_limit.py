"""format_limit.py NEW [OLD]: an upgrade is seen, held, undone and finished, as OPERATING.md says.

NEW and OLD are folders with aloft-node. The cluster begins with nodes of OLD, or else with those of
NEW under a limit. With OLD, a cluster that it holds at format version 7 is upgraded, too. It needs
a network of its own.
"""

import sys
import tempfile
from pathlib import Path

from harness import PATIENCE_S, Wrong, until
from upgrade import PORTS, Cluster

FORMER, NEWEST = "8", "9"


def restart(cluster: Cluster, name: str, programs: Path, *more: str) -> None:
    cluster.stop(name)
    cluster.start(name, programs, *more)
    cluster.wait_until_whole()


def expect_status(cluster: Cluster, status: dict[str, str]) -> None:
    until(f"the status has {status}", lambda: status.items() <= cluster.status("a").items())


def expect_shown(cluster: Cluster, versions: dict[str, str], written: str, holders: str) -> None:
    """In the status, the metrics and the log of the node a."""
    status = {
        "member-versions": ",".join(f"{name}={version}" for name, version in versions.items()),
        "format-version": written,
        "format-held-by": "none" if written == NEWEST else holders,
    }
    expect_status(cluster, status)
    metrics = [f'name="{name}",version="{version}"' for name, version in versions.items()]
    metrics.append(f"aloft_cluster_format_version {written}")
    until(f"the metrics {metrics}", lambda: has_all(cluster.ask("a", "metrics"), metrics))
    lines = [f"name={name} version={version}" for name, version in versions.items()]
    lines.append(f"formatVersion={written}")
    until(f"the log has {lines}", lambda: has_all((cluster.folder / "a.log").read_text(), lines))


def has_all(text: str, parts: list[str]) -> bool:
    return all(part in text for part in parts)


def follow(cluster: Cluster, new: Path, old: Path | None) -> str:
    former = [old] if old else [new, f"--format-version-max={FORMER}"]
    for name in PORTS:
        cluster.start(name, *former)
    cluster.wait_until_whole()
    restart(cluster, "a", new)
    status = cluster.status("a")
    written, release = status["format-version"], status["version"]
    upgraded = dict.fromkeys(PORTS, release)
    former_release = cluster.status("b")["version"]
    for name in "bc":
        restart(cluster, name, new, f"--format-version-max={written}")
    expect_shown(cluster, upgraded, written, "b,c")
    restart(cluster, "b", *former)
    expect_shown(cluster, upgraded | {"b": former_release}, written, "b,c")
    restart(cluster, "b", new)
    expect_shown(cluster, upgraded, written, "c")
    restart(cluster, "c", new)
    expect_shown(cluster, upgraded, NEWEST, "none")
    if old:
        cluster.stop("b")
        expect_refused(cluster, "b", old, "written by a later version")
    return f"format version {written} was held through an upgrade"


def expect_refused(cluster: Cluster, name: str, programs: Path, words: str) -> None:
    log = cluster.folder / f"{name}.log"
    known = log.stat().st_size if log.exists() else 0
    cluster.launch(name, programs)
    status = cluster.processes[name].wait(PATIENCE_S)
    del cluster.processes[name]
    if status == 0 or words.encode() not in log.read_bytes()[known:]:
        raise Wrong(f"{name} has ended with status {status}, and should have said '{words}'")


def leave_old_format(cluster: Cluster, new: Path, old: Path) -> str:
    """Node by node it is refused, and harms nothing. All at once needs only a majority."""
    held = [old, "--format-version-max=7"]
    for name in PORTS:
        cluster.start(name, *held)
    cluster.wait_until_whole()
    cluster.stop("c")
    expect_refused(cluster, "c", new, "stop all nodes, upgrade them")
    cluster.start("c", *held)
    cluster.wait_until_whole()
    expect_status(cluster, {"format-version": "7", "accepting": "yes"})
    cluster.kill_all()
    for name in "ab":
        cluster.launch(name, new)
    expect_status(cluster, {"format-version": NEWEST, "accepting": "yes"})
    cluster.start("c", new)
    cluster.wait_until_whole()
    return "format version 7 was refused node by node, and raised while a member was down"


def main(new: Path, old: Path | None = None) -> None:
    for story in [follow, leave_old_format] if old else [follow]:
        with tempfile.TemporaryDirectory() as folder:
            cluster = Cluster(Path(folder), timing="relaxed")
            try:
                print(f"ok  {story(cluster, new, old)}")
            except Wrong as wrong:
                cluster.show_logs()
                sys.exit(f"FAILED: {wrong}")
            finally:
                cluster.kill_all()


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
