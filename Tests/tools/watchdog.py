"""Runs tests of Swift Testing one by one, so that a test that never ends fails only itself.

watchdog.py REPORT RUNNER [ARGUMENT...]

A test fails when it leaks a continuation, when its process dies, or when one of its cases takes
more than ALOFT_HANG_SECONDS. Time in which it only waits for a processor doesn't count. The
backtraces of its threads are printed, and the runner is started again for the tests that are left.
REPORT is the xunit report of all these runs together.
"""

import ctypes
import json
import os
import re
import select
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from xml.sax.saxutils import quoteattr

# A suite's own time limit can only ask a test to end. One of five minutes still gets to do that.
HANG_SECONDS: float = float(
    os.environ.get("ALOFT_HANG_SECONDS") or (1500 if "ALOFT_LONG" in os.environ else 330)
)
BACKTRACE_SECONDS: float = 120
COLOR: re.Pattern = re.compile(rb"\x1b\[[0-9;]*m")
LEAK: re.Pattern = re.compile(rb"SWIFT TASK CONTINUATION MISUSE: (.* leaked its continuation)")
RECORD: re.Pattern = re.compile(rb'\{"kind":"(?:test|event)","payload":')


def family(process: int) -> list[int]:
    """A process and its descendants."""
    found: list[int] = [process]
    for path in Path(f"/proc/{process}/task").glob("*/children"):
        with suppress(OSError):
            for child in path.read_text().split():
                found += family(int(child))
    return found


def allow_tracing() -> None:
    """In the runner, before it starts: lets the watchdog's other children read its stacks."""
    set_ptracer = 0x59616D61  # PR_SET_PTRACER, which only kernels with Yama know and need
    ctypes.CDLL(None).prctl(set_ptracer, ctypes.c_ulong(os.getppid()), 0, 0, 0)


def backtraces(process: int) -> bytes:
    """Swift's own backtracer can't stop Dispatch's threads, on which the tests run."""
    command = f"eu-stack --source --pid {process} 2>&1 | swift demangle --simplified"
    try:
        found = subprocess.run(command, shell=True, capture_output=True, timeout=BACKTRACE_SECONDS)
    except subprocess.TimeoutExpired:
        return f"eu-stack has printed no backtraces in {BACKTRACE_SECONDS} s\n".encode()
    return found.stdout + found.stderr


class Stopwatch:
    """Measures the time in which a process and its descendants could have made progress."""

    def __init__(self, process: int) -> None:
        self.process: int = process
        self.seconds: float = 0
        self.read_at: float = time.monotonic()
        self.delays: dict[Path, int] = {}

    def restart(self) -> None:
        self.seconds = 0
        self.read_at = time.monotonic()

    def advance(self) -> None:
        now = time.monotonic()
        passed = now - self.read_at
        if passed < 1:
            return
        delays: dict[Path, int] = {}
        with suppress(OSError):
            for process in family(self.process):
                for path in Path(f"/proc/{process}/task").glob("*/schedstat"):
                    with suppress(OSError, IndexError):
                        delays[path] = int(path.read_text().split()[1])
        waits = [delay - self.delays.get(path, 0) for path, delay in delays.items()]
        # A tenth always counts, so that a hang with many busy threads ends, too.
        self.seconds += max(passed - max(waits, default=0) / 1e9, passed / 10)
        self.delays = delays
        self.read_at = now


@dataclass
class Run:
    """What one process of the runner has reported. Tests go by their IDs."""

    planned: set[str] = field(default_factory=set)
    issues: dict[str, list[str]] = field(default_factory=dict)
    skipped: set[str] = field(default_factory=set)
    current: str | None = None
    latest: str | None = None
    # Why the watchdog has ended the process, and in which test.
    verdict: tuple[str | None, str] | None = None
    status: int = 0

    def take(self, record: dict) -> bool:
        """Takes a record of the event stream, and returns whether it shows progress."""
        payload = record["payload"]
        if record["kind"] == "test":
            if payload["kind"] == "function":
                self.planned.add(payload["id"])
            return True
        test, kind = payload.get("testID"), payload["kind"]
        if test not in self.planned:
            return False
        if kind == "testStarted":
            self.current = test
            self.latest = test
            self.issues[test] = []
        elif kind == "testEnded":
            self.current = None
        elif kind == "testSkipped":
            self.skipped.add(test)
        elif kind == "issueRecorded" and not payload["issue"]["isKnown"]:
            self.issues.setdefault(test, []).append(payload["messages"][0]["text"])
        return kind != "issueRecorded"


class Watch:
    """Relays the output of one process of the runner, and ends it when a test can't end."""

    def __init__(self, command: list[str]) -> None:
        # Events share the pipe of all other output, so that a leak lies between those of its test.
        events = ["--event-stream-version", "0", "--event-stream-output-path", "/dev/stderr"]
        self.process = subprocess.Popen(
            command + events,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            preexec_fn=allow_tracing,
        )
        self.run: Run = Run()
        self.stopwatch: Stopwatch = Stopwatch(self.process.pid)

    def abort(self, cause: str) -> None:
        if self.run.verdict is not None:
            return
        # Between two tests, it is what the earlier one has left behind.
        self.run.verdict = (self.run.latest, cause)
        if self.process.poll() is not None:
            return
        self.process.send_signal(signal.SIGSTOP)
        sys.stdout.buffer.write(backtraces(self.process.pid))
        for process in family(self.process.pid):
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)

    def take(self, line: bytes) -> None:
        if found := RECORD.search(line):
            with suppress(ValueError):
                # Another thread may write between a record and its line end.
                text = line[found.start() :].decode(errors="surrogateescape")
                record, end = json.JSONDecoder().raw_decode(text)
                if self.run.take(record):
                    self.stopwatch.restart()
                rest = text[end:].removeprefix("\n").encode(errors="surrogateescape")
                line = line[: found.start()] + rest
        sys.stdout.buffer.write(COLOR.sub(b"", line))
        if leak := LEAK.search(line):
            self.abort(leak[1].decode(errors="replace"))

    def finish(self) -> Run:
        pipe = self.process.stdout.fileno()
        rest = b""
        ended_at: float | None = None
        # The runner's children may keep the pipe open, and write to it for ever.
        while ended_at is None or time.monotonic() - ended_at < 1:
            if ended_at is None and self.process.poll() is not None:
                ended_at = time.monotonic()
            if select.select([pipe], [], [], 0.2)[0]:
                if not (more := os.read(pipe, 1 << 20)):
                    break
                *lines, rest = (rest + more).split(b"\n")
                for line in lines:
                    self.take(line + b"\n")
                sys.stdout.buffer.flush()
            elif ended_at is not None:
                break
            self.stopwatch.advance()
            if self.stopwatch.seconds > HANG_SECONDS:
                self.abort(f"it hangs: no end within {HANG_SECONDS:g} s")
        self.take(rest)
        self.run.status = self.process.wait()
        return self.run


def name(test: str) -> str:
    """An ID without its place in the source, as --list-tests prints it."""
    return test.rsplit("/", 1)[0]


def case(test: str, issues: list[str], is_skipped: bool) -> str:
    """A test's element in the report, laid out as Swift Testing does."""
    suite, function = re.fullmatch(r"(.*)[./]([^./]*\(.*)", name(test)).groups()
    lines = [f"    <testcase classname={quoteattr(suite.replace('/', '.'))} "]
    lines[0] += f"name={quoteattr(function)} >"
    lines += [f"      <failure message={quoteattr(issue)} />" for issue in issues]
    lines += ["      <skipped />"] * is_skipped
    return "\n".join([*lines, "    </testcase>\n"])


def main(report: Path, command: list[str]) -> int:
    command += ["--no-parallel", "--xunit-output", str(report)]
    earlier: list[str] = []
    while True:
        report.unlink(missing_ok=True)
        run = Watch(command).finish()
        test, cause = run.verdict or (run.current, f"its process ended with status {run.status}")
        if test is None:
            break
        print(f"FAILED: {name(test)}: {cause}", flush=True)
        run.issues[test].append(cause)
        if run.current not in (None, test):
            del run.issues[run.current]  # It began before the signal arrived, and runs again.
        done = sorted(run.issues.keys() | run.skipped)
        earlier += [case(one, run.issues.get(one, []), one in run.skipped) for one in done]
        if run.planned <= set(done):
            report.write_text("<testsuites>\n  <testsuite>\n  </testsuite>\n</testsuites>\n")
            break
        command += ["--skip", "^(" + "|".join(re.escape(name(one)) for one in done) + ")/"]
    if run.verdict and test is None:
        print(f"FAILED: outside of any test: {cause}", flush=True)
    if earlier and report.exists():
        end = "  </testsuite>"
        report.write_text(report.read_text().replace(end, "".join(earlier) + end))
    if earlier or run.verdict:
        return 1
    return run.status if run.status >= 0 else 128 - run.status


if __name__ == "__main__":
    if len(sys.argv) < 3:
        raise SystemExit(__doc__)
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
