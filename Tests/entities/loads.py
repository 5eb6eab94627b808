"""Measures entities under load on one node with two loops: an overloaded one, a hot one, many that
are due together, the bytes of a keyed call, a million timers, events and effects.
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


def published(node: Child) -> bool:
    """A call that is refused ends the probe. The rounds sell 100,352 seats with events."""
    rounds = [
        [64 * 224 / float(node.ask("try", workload, 64, 224)) for workload in ("publish", "sell")]
        for _ in range(ROUNDS)
    ]
    sales = ROUNDS * 64 * 224
    until(lambda: int(node.ask("try", "published")) == sales, "an event for each sale")
    low, ratio, high = quantiles([ours / plain for ours, plain in rounds])
    text = f"{sales} sales with events: {median(ours for ours, _ in rounds):.0f}/s, {ratio:.2f}"
    return verdict(ratio >= 0.7, f"{text} ({low:.2f}-{high:.2f}) of those without (at least 0.7)")


def cancelled(node: Child) -> bool:
    seconds = float(node.ask("try", "hold", 50, 2000))
    left = int(node.ask("try", "held"))
    text = f"an entity starts 100000 timers in {seconds:.1f} s, and cancels all but {left} (100)"
    return verdict(left == 100, text)


def hanging(node: Child) -> bool:
    def rate() -> float:
        return median(64 * 300 / float(node.ask("try", "spread", 64, 300)) for _ in range(ROUNDS))

    before = rate()
    node.ask("try", "hang", 100, 100)
    share = rate() / before
    text = f"beside 10000 effects that hang, calls keep {share:.2f} of {before:.0f}/s"
    return verdict(share >= 0.8, f"{text} (at least 0.8)")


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


def waiting(node: Child) -> bool:
    """10,000 effects hang, and the others wait for a place."""
    shares = []
    for calls in 100, 900:
        node.ask("try", "hang", 100, calls)
        time.sleep(15)
        shares.append(share_of_a_core(node))
    few, many = shares
    text = f"100000 effects wait with {many:.2%} of a core, and 10000 with {few:.2%}"
    return verdict(many <= few * 1.5, f"{text}: {many / few:.2f} times as much (at most 1.5)")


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
    parts = overload, hot, keyed, published, cancelled, hanging, waiting
    parser.add_argument("--only", choices=[each.__name__ for each in (*parts, alarms, timers)])
    options = parser.parse_args()
    met = []
    for part in parts:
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
