"""Measures entities beside sessions and beside Erlang's gen_server, in turn in one run.

Each node has one loop or scheduler, and a core of its own where there are two. All calls cross
from one node to the other, with 64 bytes. A figure is the median of five rounds.
"""

import argparse
import os
import re
import socket
import subprocess
import time
from pathlib import Path
from statistics import median

from rig import FOLDER, KEY, Child, require

ROOT: Path = Path(__file__).resolve().parents[2]
CORES: list[int] = sorted(os.sched_getaffinity(0))
CALLERS: tuple[int, ...] = (1, 64, 1000)
ROUNDS: int = 5


def pinned(place: int) -> list[str]:
    return ["taskset", "-c", str(CORES[place % len(CORES)])]


def verdict(is_met: bool, text: str) -> bool:
    print("ok    " if is_met else "MISSED", text, flush=True)
    return is_met


def resident_bytes(child: Child) -> int:
    status = Path(f"/proc/{child.process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * 1024


def processor_s(children: list[Child]) -> float:
    paths = [p for c in children for p in Path(f"/proc/{c.process.pid}/task").glob("*/schedstat")]
    return sum(int(path.read_text().split()[0]) for path in paths) / 1e9


def measure_memory(probe: str, count: int) -> bool:
    each = {}
    for workload in "sessions", "entities":
        node = Child([probe], NAME=workload, DATA=workload, TIMING="relaxed")
        node.answer()
        before = resident_bytes(node)
        node.ask("measure", workload, 500, count // 500)
        time.sleep(10)
        each[workload] = (resident_bytes(node) - before) / count
        node.kill()
    text = f"{count} idle entities: {each['entities']:.0f} bytes each"
    is_met = each["entities"] <= 1.1 * each["sessions"]
    return verdict(is_met, f"{text}; named sessions: {each['sessions']:.0f}")


def start_aloft(probe: str) -> list[Child]:
    """The second node has no slots."""
    owner = Child([*pinned(0), probe], NAME="a", DATA="a", TIMING="relaxed")
    caller = Child([*pinned(1), probe], NAME="b", DATA="b", TIMING="relaxed", SEEDS=owner.answer())
    caller.answer()
    caller.ask("weight", 0)
    time.sleep(2)
    return [owner, caller]


def start_erlang() -> Child:
    """Without epmd: both nodes have one port, each on a loopback address of its own."""
    subprocess.run(["erlc", "-o", FOLDER, ROOT / "Benchmarks/peers/erlang_global.erl"], check=True)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    nodes = []
    for place in 0, 1:
        words = f"erl -noshell +S 1 -name n@127.0.0.{place + 1} -setcookie {KEY} -start_epmd false"
        words += f" -erl_epmd_port {port} -kernel inet_dist_use_interface {{127,0,0,{place + 1}}}"
        nodes.append(Child([*pinned(place), *words.split(), "-run", "erlang_global", "main"]))
    nodes[0].ask("serve", max(CALLERS))
    nodes[1].ask("link", "n@127.0.0.1")
    return nodes[1]


def measure_calls(aloft: Child, erlang: Child, callers: int, count: int) -> bool:
    each = max(1, count // max(callers, 10))
    rounds = [
        (aloft.ask("measure", "echo", callers, each), erlang.ask("calls", callers, each))
        for _ in range(ROUNDS)
    ]
    ours, theirs = (callers * each / median(float(pair[n]) for pair in rounds) for n in (0, 1))
    text = f"{callers} callers: {ours:.0f} calls/s; gen_server: {theirs:.0f}"
    return verdict(ours >= 2 * theirs, f"{text}; {ours / theirs:.2f} times (at least 2)")


def measure_saves(nodes: list[Child], callers: int, count: int) -> bool:
    each = max(1, count // max(callers, 400))
    elapsed: dict[str, list[float]] = {"saver": [], "put": []}
    busy: dict[str, list[float]] = {"saver": [], "put": []}
    for workload in [*elapsed] * ROUNDS:
        before = processor_s(nodes)
        elapsed[workload].append(float(nodes[1].ask("measure", workload, callers, each)))
        busy[workload].append(processor_s(nodes) - before)
    ours, theirs = (median(times) * 1e6 / (callers * each) for times in elapsed.values())
    text = f"{callers} callers: {ours:.1f} us a saving call; a session's write: {theirs:.1f} us"
    text += f"; {ours / theirs:.2f} times (at most 1.3)"
    work = median(busy["saver"]) / median(busy["put"])
    return verdict(ours <= 1.3 * theirs, f"{text}, and {work:.2f} times the processor time")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("probe", type=os.path.abspath)
    parser.add_argument("--entities", type=int, default=1_000_000)
    parser.add_argument("--calls", type=int, default=100_000, help="at most, in a round")
    options = parser.parse_args()
    met = [measure_memory(options.probe, options.entities)]
    nodes, erlang = start_aloft(options.probe), start_erlang()
    met += [measure_calls(nodes[1], erlang, callers, options.calls) for callers in CALLERS]
    met += [measure_saves(nodes, callers, options.calls) for callers in CALLERS]
    require(all(met), "not all figures are as they should be")


if __name__ == "__main__":
    main()
