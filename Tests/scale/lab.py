"""Real nodes with millions of sessions, whose turns are counted by their threads' processor time.

They listen on loopback, and need a network of their own: see script/parts/isolate.
"""

import contextlib
import http.client
import itertools
import os
import re
import secrets
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
PATIENCE_S = 900
STATE_BYTES = 200
# The sessions of the drivers' principal in each cluster.
TENANT = 4_200
MIB = 1 << 20
PORTS = itertools.count(25_000)


class Wrong(Exception):
    """A promise that wasn't kept."""


def expect(condition: object, what: str) -> None:
    if not condition:
        raise Wrong(what)


class Process:
    def __init__(self, lab: "Lab", name: str, *words: object):
        self.lab, self.name = lab, name
        self.turns_seen = 0
        self.turns = Path(f"{next(PORTS)}.turns")
        environment = os.environ | {"LD_PRELOAD": "./turns", "TURNS_FILE": str(self.turns)}
        is_driver = isinstance(self, Driver)
        with open(f"{name}.log", "a") as log:
            self.process = subprocess.Popen(
                list(map(str, words)),
                env=environment,
                text=True,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE if is_driver else log,
                stderr=log,
            )
        lab.processes.append(self)

    def kill(self) -> None:
        self.lab.processes.remove(self)
        self.process.kill()
        self.process.wait()

    def log(self) -> str:
        return Path(f"{self.name}.log").read_text()

    def memory(self, field: str = "RssAnon") -> int:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(rf"{field}:\s*(\d+)", status)[1]) << 10

    def longest_turn_ms(self) -> float:
        """Since the last call. Shorter turns than 2 ms count as that."""
        turns = list(map(float, self.turns.read_text().split()[::2]))
        expect(turns, f"no turn of {self.name} was seen")
        new, self.turns_seen = turns[self.turns_seen :], len(turns)
        return max([2.0, *new])

    def longest_by_clock_ms(self) -> float:
        """With its waits, for locks and for a processor."""
        return max(map(float, self.turns.read_text().split()[1::2]))


class Node(Process):
    def __init__(self, lab: "Lab", name: str, *words: str):
        self.link, self.door, self.pages = (f"127.0.0.1:{next(PORTS)}" for _ in range(3))
        self.control = f"--control={Path.cwd()}/{name}.sock"
        options = [f"--name={name}", f"--listen={self.link}", f"--session-listen={self.door}"]
        options += [f"--metrics-listen={self.pages}", self.control, "--key-file=key"]
        options += [f"--join-within={PATIENCE_S}s", "--session-memory=16GiB", *lab.place(name)]
        super().__init__(lab, name, lab.program, "run", f"--timing={lab.timing}", *options, *words)

    def page(self, path: str) -> str:
        connection = http.client.HTTPConnection(self.pages, timeout=60)
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else ""
        return ""

    def metric(self, name: str) -> float:
        found = re.search(rf"^aloft_{name}(?:{{.*}})? (\S+)", self.page("/metrics"), re.M)
        return float(found[1] if found else "nan")

    def ready(self) -> "Node":
        self.lab.until(
            f"{self.name} serves", lambda: self.page("/ready") and self.metric("node_slots") > 0
        )
        return self

    def back_up(self, file: str) -> None:
        self.lab.run("backup", Path(file).resolve(), self.control)


class Driver(Process):
    """A client of that node, or else a program with the node `inside`."""

    def __init__(self, lab: "Lab", node: Node | None = None):
        way = ["client", node.door] if node else ["node", "inside"]
        super().__init__(lab, "driver", "./driver", lab.key, *way)

    def ask(self, verb: str, count: int = 1, window: int = 500) -> int:
        print(verb, count, window, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        expect(answer, f"the driver has ended at `{verb}`: {self.log()[-300:]}")
        return int(answer)

    def do(self, verb: str, count: int = 1, window: int = 500) -> "Driver":
        done = self.ask(verb, count, window)
        expect(done == count, f"`{verb}` succeeds {done} times of {count}")
        return self


class Lab:
    def __init__(self, programs: Path, timing: str):
        self.program, self.timing = programs / "aloft-node", timing
        self.processes: list[Process] = []
        self.store: list[str] = []
        self.key = secrets.token_hex(32)
        Path("key").touch(0o600)
        Path("key").write_text(self.key)
        library = [f"-I{HERE}/../../include", f"-L{programs}", f"-Wl,-rpath,{programs}"]
        tools = {"turns": ["-shared", "-fPIC"], "grow": [], "driver": [*library, "-lAloftNodeC"]}
        for name, flags in tools.items():
            subprocess.check_call(["cc", "-O1", "-Wall", "-o", name, HERE / f"{name}.c", *flags])

    def place(self, name: str) -> list[str]:
        return self.store or [f"--data={name}"]

    def run(self, *words: object) -> str:
        command = [self.program, *words]
        result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        expect(result.returncode == 0, f"`{words[0]}` fails: {result.stderr}")
        return result.stdout

    def until(self, what: str, is_so: Callable[[], object], seconds: int = PATIENCE_S) -> None:
        end = time.monotonic() + seconds
        while not is_so():
            for each in self.processes:
                expect(each.process.poll() is None, f"{each.name} has ended: {each.log()[-300:]}")
            expect(time.monotonic() < end, f"{what}: not within {seconds} s")
            time.sleep(0.1)

    def restore(self, count: int, size: int = STATE_BYTES, end: int = 0, store: str = "") -> int:
        """Makes the data of the node `first`, with the tenant's sessions and so many more.

        Returns the memory of a node that has the tenant's alone.
        """
        Driver(self).do("create", TENANT).do("save").kill()
        node = Node(self, "inside").ready()
        fixed = node.memory()
        node.back_up("seed")
        node.kill()
        with open("seed") as seed, open("grown", "w") as grown:
            subprocess.check_call(
                ["./grow", *map(str, (count, size, end))], stdin=seed, stdout=grown
            )
        if store:
            self.store = [f"--store={store}", f"--cluster=scale{count}"]
        self.run("restore", "grown", *self.place("first"))
        os.remove("grown")
        return fixed


@contextlib.contextmanager
def opened(programs: Path, timing: str) -> Iterator[Lab]:
    """In an empty folder. Its processes end with the block."""
    programs = programs.resolve()
    with tempfile.TemporaryDirectory(prefix="aloft-scale-") as folder, contextlib.chdir(folder):
        lab = Lab(programs, timing)
        try:
            yield lab
        finally:
            for each in list(lab.processes):
                each.kill()
