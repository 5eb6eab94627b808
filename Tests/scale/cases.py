"""Turns stay short, and memory comes back, at large sizes: `script/measure scale cases`."""

import argparse
import sys
import time
from pathlib import Path

from lab import MIB, TENANT, Driver, Lab, Node, Process, Wrong, expect, opened

TURN_MS_MAX = 20


def check_turns(*processes: Process) -> None:
    longest = max(each.longest_turn_ms() for each in processes)
    waited = max(each.longest_by_clock_ms() for each in processes)
    print(f"  the longest turn takes {longest:.0f} ms, or by the clock {waited:.0f} ms", flush=True)
    expect(longest <= TURN_MS_MAX, f"a turn takes more than {TURN_MS_MAX} ms")


def join(lab: Lab, count: int = 1_000_000) -> None:
    """A node joins while a client writes."""
    lab.restore(count)
    first = Node(lab, "first").ready()
    client = Driver(lab, first).do("load")
    second = Node(lab, "second", f"--seeds={first.link}")
    lab.until("a join", lambda: client.do("put", 1_000) and second.metric("node_slots") > 0)
    client.do("put", 5 * TENANT)
    expect(second.metric("cluster_sessions") == count + TENANT, "the new node lacks sessions")
    expect("declared a node down" not in first.log() + second.log(), "a node was declared dead")
    check_turns(first, second)


def tenant(lab: Lab, count: int = 1_000_000) -> None:
    """A principal lists its sessions among many others."""
    lab.restore(count, size=0)
    node = Node(lab, "first").ready()
    expect(Driver(lab, node).ask("list") == TENANT, "the list is incomplete")
    check_turns(node)


def attachments(lab: Lab, count: int = 200_000) -> None:
    """A program attaches to many sessions at its own node, and lets go of them at once."""
    program = Driver(lab).do("create", count)
    before = program.memory()
    added = program.do("attach", count, window=100).memory() - before
    print(f"  an attachment takes {added / count:.0f} bytes")
    expect(added <= 300 * count, "an attachment takes more than 300 bytes")
    program.do("release")
    lab.until("their memory comes back", lambda: program.memory() < before + added / 5, 60)
    check_turns(program)


def crowd(lab: Lab, count: int = 300_000) -> None:
    """One session has many readers, a handler has many sessions, and then their node stops."""
    program = Driver(lab).do("create", count).do("attach", count, window=100)
    program.do("follow", count, window=100).do("publish", count).do("serve", count)
    program.do("stop", 2 * count)
    # The node is freed after its last call.
    time.sleep(1)
    check_turns(program)


def expiry(lab: Lab, count: int = 500_000) -> None:
    """Nearly all sessions end, and the others are spread over all pages."""
    fixed = lab.restore(count, end=int(time.time()))
    node = Node(lab, "first").ready()
    full = node.memory() - fixed
    left = 600 * (TENANT + count // 499)
    lab.until("the sessions end", lambda: node.metric("session_memory_bytes") < left)
    lab.until("their memory comes back", lambda: node.memory() - fixed < full / 5, 60)
    time.sleep(5)
    print(f"  the node keeps {(node.memory() - fixed) // MIB} of {full // MIB} MiB")
    Driver(lab, node).do("load").do("get", TENANT)
    check_turns(node)


def number(lab: Lab, count: int = 1 << 23) -> None:
    """Only memory limits the number of sessions."""
    lab.restore(count, size=0)
    node = Node(lab, "first").ready()
    Driver(lab, node).do("create", 1_000)
    check_turns(node)


def writers(lab: Lab, count: int = 300_000) -> None:
    """Three processes write to each session, which has forgotten them some minutes later."""
    Driver(lab).do("create", count).do("save").kill()
    for _ in range(3):
        Driver(lab).do("load").do("put", count).kill()
    node = Node(lab, "inside").ready()
    expect(node.metric("session_uncounted_bytes") > 3 * 48 * count, "no writer is remembered")
    time.sleep(5)
    before = node.memory()
    print(f"  a start with a log peaks at {node.memory('VmHWM') / node.memory('VmRSS'):.2f}")
    lab.until("the writers go", lambda: node.metric("session_uncounted_bytes") == 0)
    lab.until("their memory comes back", lambda: node.memory() < before, 60)
    print(f"  with its log, the node falls from {before // MIB} to {node.memory() // MIB} MiB")
    node.back_up("written")
    lab.run("restore", "written", "--data=first")
    first, empty = Node(lab, "first").ready(), Node(lab, "empty").ready()
    time.sleep(5)
    each = (first.memory() - empty.memory()) / count
    print(f"  without a log, a session takes {each:.0f} bytes")
    expect(each <= 420, "a session takes more than 420 bytes")
    check_turns(node)


CASES = {
    each.__name__: each for each in (join, tenant, attachments, crowd, expiry, number, writers)
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="script/measure scale cases", description=__doc__)
    parser.add_argument("programs", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--only", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--sessions", type=int, nargs=1, default=[], help="default: each case's")
    parser.add_argument("--timing", default="standard")
    options = parser.parse_args()
    failures = 0
    for name in options.only:
        try:
            with opened(options.programs, options.timing) as lab:
                CASES[name](lab, *options.sessions)
            print(f"ok  {name}", flush=True)
        except Wrong as wrong:
            print(f"FAILED: {name}: {wrong}", flush=True)
            failures += 1
    return failures


if __name__ == "__main__":
    sys.exit(main())
