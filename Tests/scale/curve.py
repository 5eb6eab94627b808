"""What sessions cost by their number, beside Redis: `script/measure scale curve`.

It prints a table, and fails if one of Aloft's turns is too long, or its peak at a start too high.
"""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from cases import TURN_MS_MAX
from lab import PATIENCE_S, PORTS, STATE_BYTES, TENANT, Driver, Lab, Node, Process, expect, opened

PEAK_MAX = 1.15
# A failover on the embedded log needs three copies, which have to fit one machine.
THREE_COPIES_MAX = 2_000_000


@dataclass
class Row:
    lab: Lab
    bytes_each: float = 0
    peak: float = 0
    seconds: dict[str, float] = field(default_factory=dict)
    turns_ms: dict[str, float] = field(default_factory=dict)

    def step(self, name: str, body: Callable[[], object]) -> object:
        began = time.monotonic()
        result = body()
        self.seconds[name] = time.monotonic() - began
        servers = [each for each in self.lab.processes if not isinstance(each, Driver)]
        self.turns_ms[name] = max(each.longest_turn_ms() for each in servers)
        return result

    def weigh(self, server: Process, fixed: int, count: int) -> None:
        self.bytes_each = (server.memory() - fixed) / count
        self.peak = server.memory("VmHWM") / server.memory("VmRSS")

    def cells(self) -> list[str]:
        worst = max(self.turns_ms, key=self.turns_ms.get)
        cells = [f"{self.bytes_each:.0f}", f"{self.peak:.2f}"]
        cells.append(f"{self.turns_ms[worst]:.0f} ({worst})")
        for name in ("start", "join", "failover"):
            cells.append(f"{self.seconds[name]:.1f}" if name in self.seconds else "")
        return cells


def log(lab: Lab, count: int, store: str = "") -> Row:
    row, fixed = Row(lab), lab.restore(count, store=store)

    def wait_until_held(*nodes: Node) -> None:
        def is_held() -> bool:
            held = [each.metric("store_sessions_held") for each in nodes]
            return sum(held) == count + TENANT and min(held) > 0.9 * count / len(nodes)

        if store:
            lab.until("the nodes hold their shares", is_held)

    def start(name: str, *others: Node) -> Node:
        node = Node(lab, name, *(f"--seeds={each.link}" for each in others if not store)).ready()
        wait_until_held(node, *others)
        return node

    first = row.step("start", lambda: start("first"))
    # An owner starts 200,000 timers a second.
    row.step("timers", lambda: time.sleep(1 + count / 150_000))
    row.weigh(first, fixed, count)
    client = Driver(lab, first)
    expect(row.step("list", lambda: client.ask("list")) == TENANT, "the list is incomplete")
    client.kill()
    row.step("backup", lambda: first.back_up("backup"))
    os.remove("backup")
    second = row.step("join", lambda: start("second", first))
    if not store:
        if count > THREE_COPIES_MAX:
            return row
        row.step("second join", lambda: start("third", first))
        lab.until(
            "three nodes vote", lambda: lab.run("members", second.control).split().count("yes") >= 3
        )
    client = Driver(lab, second).do("load").do("get", TENANT)
    row.step("failover", lambda: (first.kill(), client.do("put", TENANT), wait_until_held(second)))
    return row


def postgres(lab: Lab, count: int) -> Row:
    return log(lab, count, os.environ["ALOFT_TEST_STORE"])


class Redis(Process):
    def __init__(self, lab: Lab, name: str, *words: str):
        self.port = str(next(PORTS))
        self.client = ["redis-cli", "-h", "127.0.0.1", "-p", self.port]
        options = ["--bind", "127.0.0.1", "--port", self.port, "--dbfilename", f"{name}.rdb"]
        options += ["--save", "", "--rdbcompression", "no", "--repl-diskless-sync-delay", "0"]
        super().__init__(lab, name, "redis-server", *options, *words)

    def ask(self, *words: str) -> str:
        command = [*self.client, *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S).stdout

    def holds(self, count: int) -> "Redis":
        self.lab.until("Redis has its keys", lambda: self.ask("dbsize").strip() == str(count))
        return self


def redis(lab: Lab, count: int) -> Row:
    """A key of 32 characters and a time-out for each session. It has no index of principals."""
    row, empty = Row(lab), Redis(lab, "first").holds(0)
    fixed = empty.memory()
    command = [*empty.client, "--pipe"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as feeder:
        state = b"s" * STATE_BYTES
        feeder.stdin.writelines(b"set %032x %s ex 86400\r\n" % (n, state) for n in range(count))
    empty.ask("save")
    empty.kill()
    first = row.step("start", lambda: Redis(lab, "first").holds(count))
    row.weigh(first, fixed, count)
    follow = ["--replicaof", "127.0.0.1", first.port]
    row.step("join", lambda: Redis(lab, "second", *follow).holds(count))
    return row


def main() -> int:
    systems = {each.__name__: each for each in (log, postgres, redis)}
    parser = argparse.ArgumentParser(prog="script/measure scale curve", description=__doc__)
    parser.add_argument("programs", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--only", nargs="+", choices=systems, default=systems)
    parser.add_argument("--sessions", type=int, nargs="+", default=[10**5, 10**6, 10**7])
    parser.add_argument("--timing", default="standard")
    options = parser.parse_args()
    print("| sessions | on | bytes of a copy | peak to steady | longest turn, ms ", end="")
    print("| start, s | join, s | failover, s |\n" + "|---" * 8 + "|")
    failures = []
    for count in options.sessions:
        for name in options.only:
            with opened(options.programs, options.timing) as lab:
                row = systems[name](lab, count)
            print("|", " | ".join([f"{count:,}", name, *row.cells()]), "|", flush=True)
            if name != "redis" and (
                max(row.turns_ms.values()) > TURN_MS_MAX or row.peak > PEAK_MAX
            ):
                failures.append(f"{name} with {count}: peak {row.peak:.2f}, turns {row.turns_ms}")
    for failure in failures:
        print(f"FAILED: {failure}")
    return len(failures)


if __name__ == "__main__":
    sys.exit(main())
