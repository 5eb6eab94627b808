"""Measures entities under load on one node with two loops: an overloaded one, a hot one, many that
are due together, the bytes of a keyed call, and a million timers.
"""

import argparse
import os
import re
import subprocess
import time
from pathlib import Path
from statistics import median, quantiles

from measure import ROOT, processor_s, verdict
from rig import FOLDER, Child, require, until

ROUNDS: int = 7
TURN_MS_MAX: int = 20


def start(probe: str, name: str, **settings: str) -> Child:
    node = Child([probe], NAME=name, DATA=name, TIMING="relaxed", LOOPS="2", **settings)
    node.answer()
    return node


def overload(node: Child) -> bool:
    """Its steps take 100 ms, and its callers wait for two seconds."""
    shares = []
    for _ in range(3):
        capacity = 10 / float(node.ask("try", "serial", 1, 10))
        rate = round(2 * capacity)
        began = time.monotonic()
        succeeded = int(node.ask("try", "slow", rate, 10))
        shares.append(succeeded / (time.monotonic() - began) / capacity)
    text = f"at twice its capacity an entity answers {median(shares):.2f} of it (at least 0.8)"
    return verdict(median(shares) >= 0.8, text)


def hot(node: Child) -> bool:
    rounds = [
        [64 * 300 / float(node.ask("try", workload, 64, 300)) for workload in ("typed", "session")]
        for _ in range(ROUNDS)
    ]
    low, ratio, high = quantiles([ours / theirs for ours, theirs in rounds])
    ours, theirs = (median(rates) for rates in zip(*rounds, strict=True))
    text = f"64 callers: {ours:.0f} keyed saves/s of a typed entity; of a session: {theirs:.0f}"
    return verdict(ratio >= 0.5, f"{text}; {ratio:.2f} ({low:.2f}-{high:.2f}) times (at least 0.5)")


def written_bytes(node: Child) -> int:
    counts = Path(f"/proc/{node.process.pid}/io").read_text()
    return int(re.search(r"^write_bytes: (\d+)", counts, re.M)[1])


def keyed(node: Child) -> bool:
    node.ask("try", "replies", 1, 300)
    before = written_bytes(node)
    node.ask("try", "replies", 1, 2000)
    each = (written_bytes(node) - before) / 2000 / 1000
    require(each > 1, "the kernel counts no writes: put TMPDIR on a disk")
    return verdict(each <= 8, f"a keyed call with a reply of 1 KB writes {each:.1f} KB (at most 8)")


def await_due(node: Child) -> None:
    left = float(node.ask("try", "left"))
    require(left > 0, "they weren't set in time: raise --due")
    time.sleep(left)


def alarms(probe: str, count: int, due_s: int) -> bool:
    """Each takes a millisecond."""
    node = start(probe, "alarms", DUE=str(due_s))
    node.ask("try", "alarms", 500, count // 500)
    await_due(node)
    succeeded = int(node.ask("try", "others", 10, 20))
    rung = int(node.ask("try", "handled"))
    node.kill()
    require(0 < rung < count, f"{rung} of {count} alarms have run, so none was waiting")
    text = f"{succeeded} of 200 calls succeed while {count} alarms are due, of which {rung} run"
    return verdict(succeeded == 200, text)


def share_of_a_core(node: Child) -> float:
    before = processor_s([node])
    time.sleep(10)
    return (processor_s([node]) - before) / 10


def timers(probe: str, count: int, due_s: int) -> bool:
    """Each entity has ten. A turn is measured in processor time."""
    library, turns = FOLDER / "turns.so", FOLDER / "turns"
    compiler = ["cc", "-O2", "-shared", "-fPIC", ROOT / "Tests/scale/turns.c", "-o", library]
    subprocess.run(compiler, check=True)
    node = start(probe, "timers", DUE=str(due_s), LD_PRELOAD=str(library), TURNS_FILE=str(turns))
    empty = share_of_a_core(node)
    node.ask("try", "timers", 500, count // 5000, 10)
    time.sleep(15)
    waiting = share_of_a_core(node)
    await_due(node)
    began = time.monotonic()
    until(lambda: int(node.ask("try", "handled")) >= count, "the timers", 1800)
    seconds = time.monotonic() - began
    time.sleep(5)
    require(int(node.ask("try", "handled")) == count, "a timer has run twice")
    node.kill()
    longest = max(map(float, turns.read_text().split()[::2]))
    text = f"{count} timers wait with {waiting:.1%} of a core, and none with {empty:.1%}"
    text += f"; they run in {seconds:.0f} s; the longest turn takes {longest:.0f} ms"
    return verdict(waiting <= empty + 0.005 and longest <= TURN_MS_MAX, text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("probe", type=os.path.abspath)
    parser.add_argument("--alarms", type=int, default=500_000)
    parser.add_argument("--timers", type=int, default=1_000_000)
    parser.add_argument("--due", type=int, default=75, help="seconds for setting them")
    parser.add_argument("--only", choices=["overload", "hot", "keyed", "alarms", "timers"])
    options = parser.parse_args()
    met = []
    for part in overload, hot, keyed:
        if options.only in (None, part.__name__):
            node = start(options.probe, part.__name__)
            met.append(part(node))
            node.kill()
    for part, count in (alarms, options.alarms), (timers, options.timers):
        if options.only in (None, part.__name__):
            met.append(part(options.probe, count, options.due))
    require(all(met), "not all figures are as they should be")


if __name__ == "__main__":
    main()
