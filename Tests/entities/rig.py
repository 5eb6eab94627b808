"""Processes that are told lines, for the scripts of this folder."""

import atexit
import os
import queue
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

PATIENCE_S: int = 180
KEY: str = "a-key-for-the-checks-of-entities"
FOLDER: Path = Path(tempfile.mkdtemp(prefix="aloft-entities-"))
atexit.register(shutil.rmtree, FOLDER, ignore_errors=True)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))


def require(condition: object, complaint: str) -> None:
    if not condition:
        raise SystemExit(f"FAILED: {complaint}")


def until(condition: Callable[[], object], what: str, seconds: int = PATIENCE_S) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        require(time.monotonic() < deadline, f"timed out: {what}")
        time.sleep(0.1)


class Child:
    """Its lines that begin with `=` are answers. The words of the others go to `lines`."""

    def __init__(self, command: list, lines: list[list[str]] | None = None, **settings: str):
        self.lines = [] if lines is None else lines
        self.answers: queue.Queue[str | None] = queue.Queue()
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
        env = os.environ | {"KEY": KEY} | settings
        self.process = subprocess.Popen(command, cwd=FOLDER, env=env, **pipes)
        atexit.register(self.kill)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.process.stdout:
            if line.startswith("= "):
                self.answers.put(line[2:].strip())
            else:
                self.lines.append(line.split())
        self.answers.put(None)

    def answer(self) -> str:
        answer = self.answers.get(timeout=PATIENCE_S)
        require(answer is not None, f"{self.process.args} has ended")
        return answer

    def ask(self, *words: object) -> str:
        print(*words, file=self.process.stdin)
        return self.answer()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
