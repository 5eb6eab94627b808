"""Ports and processes for the checks of the manual."""

import contextlib
import os
import random
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

ROOT: Path = Path(__file__).resolve().parents[2]


def free_ports() -> int:
    """The first of 100 free ports, a multiple of 100, below those that clients get."""
    for first in random.sample(range(10_000, 20_000, 100), 100):
        with contextlib.suppress(OSError):
            for port in range(first, first + 100):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return first
    raise SystemExit("no 100 consecutive ports are free between 10000 and 20000")


@contextlib.contextmanager
def running(command: list[str | Path], **options: object) -> Iterator[subprocess.Popen]:
    """A process without standard input, which is killed with its children afterwards."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, process_group=0, **options)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait(60)
