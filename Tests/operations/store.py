"""Nodes on real PostgreSQL servers. Each scenario has its own network, processes and /run."""

import argparse
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import store_capacity
import store_copies
import store_deaths
import store_faults
import store_handovers
import store_journal
import store_links
import store_maintenance
import store_manifests
import store_outages
import store_overload
import store_readiness
import store_refusals
import store_runbooks
import store_schema
import store_settings
import store_upgrade
from harness import ROOT
from store_cluster import Cluster

BUSY = [
    *store_faults.ALL,
    *store_settings.ALL,
    *store_capacity.ALL,
    *store_schema.ALL,
    *store_handovers.BUSY,
    *store_journal.BUSY,
]
# These mostly wait, so they run beside the others.
WAITING = [
    *store_handovers.ALL,
    *store_outages.ALL,
    *store_copies.ALL,
    *store_deaths.ALL,
    *store_runbooks.ALL,
    *store_manifests.ALL,
    *store_readiness.ALL,
    *store_refusals.ALL,
    *store_overload.ALL,
    *store_maintenance.ALL,
    *store_journal.ALL,
    *store_links.QUICK,
]
SCENARIOS = {each.__name__: each for each in BUSY + WAITING + store_links.ALL}
APART = ["unshare", "--net", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]


def run_inside(name, options):
    cluster = Cluster(options.programs, options.long)
    try:
        if options.former:
            store_upgrade.upgrade(cluster, options.former)
        else:
            SCENARIOS[name](cluster)
        cluster.check_alive()
        cluster.check_logs()
    except BaseException:
        cluster.show_logs()
        raise


def run_apart(name, options):
    words = [sys.executable, "-B", __file__, "--inside", "--programs", options.programs, name]
    words += ["--former", options.former.resolve()] if options.former else []
    began = time.monotonic()
    # A shell is the first process, which has to reap the children of killed servers.
    result = subprocess.run(
        [*APART, "bash", "-c", '"$@" 2>&1; exit', "-", *words, *["--long"] * options.long],
        stdout=subprocess.PIPE,
        text=True,
        env={key: value for key, value in os.environ.items() if not key.startswith("PG")},
    )
    verdict = "FAILED" if result.returncode else "ok"
    print(
        f"{verdict} {name}, {time.monotonic() - began:.0f} s\n{result.stdout}", end="", flush=True
    )
    return result.returncode == 0


def main():
    parser = argparse.ArgumentParser(prog="script/check store", description=__doc__)
    parser.add_argument("--long", action="store_true", help="20 failovers, 1,000 nodes, and more")
    parser.add_argument("--programs", type=Path, default=ROOT / ".build/release")
    parser.add_argument("--jobs", type=int, default=3, help="busy scenarios at a time")
    parser.add_argument("--skip", choices=SCENARIOS, metavar="SCENARIO", help="leave this one out")
    parser.add_argument("--former", type=Path, help="only upgrade from the programs in this folder")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("scenarios", nargs="*", help=", ".join(SCENARIOS))
    options = parser.parse_args()
    options.programs = options.programs.resolve()
    usual = SCENARIOS if options.long else [each.__name__ for each in BUSY + WAITING]
    options.scenarios = options.scenarios or list(usual)
    if not options.former and not set(options.scenarios) <= set(SCENARIOS):
        parser.error(f"the scenarios are {', '.join(SCENARIOS)}")
    if not (options.programs / "aloft-node").exists():
        parser.error(f"{options.programs} has no aloft-node; 'swift build -c release' makes it")
    if os.geteuid() != 0:
        parser.error("namespaces and the servers' user need root")
    if options.inside and os.getppid() == 1:
        return run_inside(options.scenarios[0], options)
    if options.former:
        return int(not run_apart("upgrade", options))
    with ThreadPoolExecutor(options.jobs) as busy, ThreadPoolExecutor(options.jobs) as waiting:
        runs = []
        for name in options.scenarios:
            if name == options.skip:
                continue
            pool = waiting if options.jobs > 1 and SCENARIOS[name] in WAITING else busy
            runs.append(pool.submit(run_apart, name, options))
    return int(not all(each.result() for each in runs))


if __name__ == "__main__":
    sys.exit(main())
