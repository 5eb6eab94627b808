"""The board of TOPICS.md and LOGINS.md on three nodes. The scenarios run side by side, each with
its own network, processes and /run."""

import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import everyday
import guides
import losses
import memory
import navigation
import page
from board import Cluster
from harness import ROOT
from store import APART
from store_servers import FOLDER, Server, run, url


def tell(story: Callable[..., None], *arguments: object) -> None:
    story(*arguments)
    print(f"  {story.__name__.replace('_', ' ')}\n", end="", flush=True)


def on_cluster(
    stories: list[Callable[..., None]], memory_mib: int, width: int, is_stored: bool, program: Path
) -> None:
    """Runs `width` of the stories at a time."""
    server = Server(fsync="off") if is_stored else None
    cluster = Cluster(program, url(server) if server else "", memory_mib)
    with ThreadPoolExecutor(width) as pool:
        list(pool.map(lambda story: tell(story, *cluster.nodes), stories))
    cluster.stop()
    if server:
        server.stop()


SCENARIOS: dict[str, Callable[[Path], None]] = {
    f"{name}-{store}": partial(on_cluster, *plan, store == "postgres")
    for name, plan in {
        "page": ([page.the_guides_page_works], 256, 1),
        "everyday": (everyday.STORIES, 256, 3),
        "memory": (memory.STORIES, memory.LIMIT_MIB, 1),
        "crowd": ([memory.a_crowd_holds_no_loop], 256, 1),
    }.items()
    for store in ("log", "postgres")
} | {
    "standby": partial(tell, losses.a_promoted_standby_gives_a_gap),
    "owner": partial(tell, losses.so_it_does_when_the_owner_dies_too),
    "dump": partial(tell, losses.a_restored_dump_gives_a_gap_and_a_restart_none),
    "restores": partial(tell, losses.restores_that_look_like_restarts_give_a_gap),
    "links": partial(on_cluster, navigation.STORIES, 256, 1, False),
    "many-links": partial(on_cluster, navigation.LONG_STORIES, 256, 1, False),
}
# These run one at a time, after the others.
LONG: list[str] = ["page-postgres", "crowd-log", "crowd-postgres", "many-links"]


def run_inside(name: str, program: Path) -> None:
    run("mount", "-t", "tmpfs", "none", "/run")
    FOLDER.mkdir()
    shutil.chown(FOLDER, "nobody")
    os.chdir(FOLDER)
    os.environ["HOME"] = str(FOLDER)
    run("ip", "link", "set", "lo", "up")
    run(*"ip link add hub up type bridge".split())  # The databases have their addresses there.
    try:
        SCENARIOS[name](program)
    except BaseException:
        for log in sorted(FOLDER.glob("*.log")):
            print(f"-- {log.name}", *log.read_text().splitlines()[-15:], sep="\n", flush=True)
        raise


def run_apart(program: Path, name: str) -> bool:
    words = [sys.executable, "-B", __file__, "--inside", program, name]
    began = time.monotonic()
    # A shell is the first process, which has to reap the children of killed servers.
    result = subprocess.run(
        [*APART, "bash", "-c", '"$@" 2>&1; exit', "-", *words],
        stdout=subprocess.PIPE,
        text=True,
        env={key: value for key, value in os.environ.items() if not key.startswith("PG")},
    )
    verdict = "FAILED" if result.returncode else "ok"
    print(
        f"{verdict} {name}, {time.monotonic() - began:.0f} s\n{result.stdout}", end="", flush=True
    )
    return result.returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="script/check topics", description=__doc__)
    parser.add_argument("--long", action="store_true", help=f"also {', '.join(LONG)}")
    parser.add_argument("--products", type=Path, default=ROOT / ".build/release")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("scenarios", nargs="*", help=", ".join(SCENARIOS))
    options = parser.parse_args()
    if not set(options.scenarios) <= set(SCENARIOS):
        parser.error(f"the scenarios are {', '.join(SCENARIOS)}")
    if os.geteuid() != 0:
        parser.error("namespaces and the servers' user need root")
    if options.inside and os.getppid() == 1:
        run_inside(options.scenarios[0], options.inside)
        return 0
    if not (options.products / "example-chat-cluster").exists():
        parser.error(f"{options.products} is no finished build; 'swift build -c release' makes one")
    names = options.scenarios or [name for name in SCENARIOS if options.long or name not in LONG]
    check = partial(run_apart, guides.build(options.products.resolve()))
    with ThreadPoolExecutor(4) as pool:
        passed = list(pool.map(check, [name for name in names if name not in LONG]))
    passed += [check(name) for name in names if name in LONG]
    return int(not all(passed))


if __name__ == "__main__":
    sys.exit(main())
