"""upgrade.py NEW OLD: three nodes are upgraded under load, as OPERATING.md says.

NEW and OLD are folders with aloft-node. script/parts/check-upgrade gives this a network of its own.
"""

import errno
import secrets
import struct
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import PATIENCE_S, Client, Wrong, compile_client, until, voters

PORTS = {"a": 7001, "b": 7002, "c": 7003}
DOORS = [f"127.0.0.1:{port + 100}" for port in PORTS.values()]
WRITERS = 6
# Of each writer: between two steps of the upgrade, and to one session.
WRITES_A_STEP, WRITES_A_SESSION = 300, 100
# At a holder, before the one from elsewhere.
WRITES_A_LOAN = 10
# ALOFT_EUNDECIDED, and what sessions.c says when no answer has come.
UNDECIDED = (-4016, -9999)


class Cluster:
    def __init__(self, folder, timing="standard"):
        self.timing = timing
        self.folder, self.processes, self.programs = folder, {}, {}
        (folder / "key").touch(0o600)
        (folder / "key").write_text(secrets.token_hex(32))

    def launch(self, name, programs, *more):
        """But for `more`, the command line is the same for both versions."""
        self.programs[name] = programs / "aloft-node"
        options = {
            "name": name,
            "data": self.folder / name,
            "key-file": self.folder / "key",
            "control": self.folder / f"{name}.sock",
            "listen": f"127.0.0.1:{PORTS[name]}",
            "session-listen": f"127.0.0.1:{PORTS[name] + 100}",
            "timing": self.timing,
        }
        if name != "a":
            options["seeds"] = f"127.0.0.1:{PORTS['a']}"
        words = [f"--{option}={value}" for option, value in options.items()]
        with open(self.folder / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(
                [self.programs[name], "run", *words, *more], stdout=log, stderr=log
            )

    def start(self, name, programs, *more):
        self.launch(name, programs, *more)
        until(f"{name} accepts", lambda: self.status(name).get("accepting") == "yes")

    def stop(self, name):
        process = self.processes.pop(name)
        process.terminate()
        if status := process.wait(PATIENCE_S):
            raise Wrong(f"{name} has stopped with status {status}")

    def kill_all(self):
        for process in self.processes.values():
            process.kill()
        while self.processes:
            self.processes.popitem()[1].wait()

    def check_alive(self):
        for name, process in self.processes.items():
            if (status := process.poll()) is not None:
                raise Wrong(f"{name} has ended by itself, with status {status}")

    def ask(self, name, command):
        self.check_alive()
        words = [self.programs[name], command, "--control", self.folder / f"{name}.sock"]
        return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S).stdout

    def status(self, name):
        return dict(line.partition(" ")[::2] for line in self.ask(name, "status").splitlines())

    def leader(self):
        return until("a leader", lambda: {self.status("a").get("leader")} & set(PORTS)).pop()

    def wait_until_whole(self):
        def is_whole():
            return all(voters(self.ask(name, "members")) == set(PORTS) for name in PORTS)

        until("all are up and vote", is_whole)

    def token(self):
        words = ["token", "--principal", "writer", "--key-file", self.folder / "key"]
        return subprocess.check_output([self.programs["a"], *words], text=True).strip()

    def show_logs(self):
        for log in sorted(self.folder.glob("*.log")):
            for line in log.read_text(errors="replace").splitlines()[-12:]:
                print(f"{log.name}: {line}", file=sys.stderr)


def judge(state, acknowledged, undecided):
    """What is wrong with a state that was to get these numbers appended, or None."""
    found = [number for (number,) in struct.iter_unpack("<I", state)]
    if missing := set(acknowledged) - set(found):
        return f"{len(missing)} acknowledged writes are missing"
    if len(set(found)) < len(found):
        return "a write was done twice"
    if [number for number in found if number not in undecided] != acknowledged:
        return "writes are out of order, or were refused and done"
    return None


class Writer:
    """Appends numbers to sessions of its own, and reads them through another connection."""

    def __init__(self):
        # By session, the numbers that were acknowledged and those of unknown end.
        self.sessions = {}
        self.acknowledged = self.failed = 0
        self.longest_s = 0.0

    def run(self, connect, is_over):
        end = time.monotonic() + 10 * PATIENCE_S
        with connect() as client, connect() as reader:
            while not is_over.is_set() and time.monotonic() < end:
                session = client.create()
                self.sessions[session] = ([], set())
                for number in range(WRITES_A_SESSION):
                    if is_over.is_set():
                        return
                    self.write(client, session, number)
                    if number % 4 == 0:
                        self.verify(reader, session)

    def write(self, client, session, number):
        began = time.monotonic()
        status = client.append(session, struct.pack("<I", number))
        self.longest_s = max(self.longest_s, time.monotonic() - began)
        if status == 0:
            self.sessions[session][0].append(number)
            self.acknowledged += 1
            return
        self.failed += 1
        if status in UNDECIDED:
            self.sessions[session][1].add(number)

    def verify(self, client, session):
        """Whether the session could be read."""
        status, state = client.read(session)
        if status == -errno.ENOENT:
            raise Wrong(f"the session {session} is lost")
        if status == 0 and (fault := judge(state, *self.sessions[session])):
            raise Wrong(f"the session {session}: {fault}")
        return status == 0


class Holder(Writer):
    """Uses each session at the one node where it is attached, which may be lent a copy.

    Now and then another node writes, and the copy must be gone before that is acknowledged.
    """

    def __init__(self, connect_to):
        super().__init__()
        self.connect_to = connect_to
        self.reads = self.writes_elsewhere = 0

    def run(self, connect, is_over):
        end = time.monotonic() + 10 * PATIENCE_S
        with connect() as elsewhere, self.connect_to() as holder:
            while not is_over.is_set() and time.monotonic() < end:
                session = elsewhere.create()
                self.sessions[session] = ([], set())
                if holder.ask("attach", session)[0] == 0:
                    self.use(session, holder, elsewhere, is_over)

    def use(self, session, holder, elsewhere, is_over):
        # Only the first write from elsewhere finds a copy, for a recall suspends lending.
        for number in range(WRITES_A_LOAN + 2):
            if is_over.wait(0.01):
                return
            is_read = self.verify(holder, session)
            # Its node may be down, and stays so until the other writers are done.
            if number == WRITES_A_LOAN or not is_read:
                self.write(elsewhere, session, number)
                self.writes_elsewhere += 1
            else:
                self.write(holder, session, number)
            self.reads += is_read + self.verify(holder, session)


def replace_nodes(cluster, new, old, write_on):
    def change(name, programs):
        cluster.stop(name)
        write_on()
        cluster.start(name, programs)
        cluster.wait_until_whole()
        write_on()

    write_on()
    left = set(PORTS)
    while left:
        # The leader is the last.
        name = min(left - {cluster.leader()} or left)
        change(name, new)
        if len(left) == len(PORTS):
            # While another one runs the older version, a node may return to it.
            change(name, old)
            change(name, new)
        left.remove(name)


def upgrade(cluster, client, holder, new, old):
    for name in PORTS:
        cluster.start(name, old)
    cluster.wait_until_whole()
    token, is_over = cluster.token(), threading.Event()
    writers = [Writer() for _ in range(WRITERS)]
    holders = [Holder(lambda door=door: Client(holder, [door], token)) for door in DOORS]

    def connect():
        return Client(client, DOORS, token)

    def write_on():
        goals = [(writer, writer.acknowledged + WRITES_A_STEP) for writer in writers]

        def are_reached():
            cluster.check_alive()
            for run in runs:
                if run.done():
                    run.result()
            return all(writer.acknowledged >= goal for writer, goal in goals)

        until("writes go on", are_reached)

    def verify_all():
        with connect() as reader:
            for writer in writers + holders:
                for session in writer.sessions:
                    until("a read", lambda w=writer, s=session: w.verify(reader, s))

    with ThreadPoolExecutor(WRITERS + len(holders)) as pool:
        runs = [pool.submit(writer.run, connect, is_over) for writer in writers + holders]
        try:
            replace_nodes(cluster, new, old, write_on)
        finally:
            is_over.set()
    for run in runs:
        run.result()
    if not all(each.reads and each.writes_elsewhere for each in holders):
        raise Wrong("at one of the nodes, nothing was read beside writes from elsewhere")
    verify_all()
    # What both versions have written is read from the disks.
    cluster.kill_all()
    for name in PORTS:
        cluster.launch(name, new)
    cluster.wait_until_whole()
    verify_all()
    print(
        f"ok  {sum(w.acknowledged for w in writers)} writes acknowledged, "
        f"0 lost, doubled or stale; {sum(w.failed for w in writers)} failed, "
        f"the slowest took {max(w.longest_s for w in writers):.2f} s; "
        f"{sum(h.reads for h in holders)} reads at holders, "
        f"beside {sum(h.writes_elsewhere for h in holders)} writes elsewhere"
    )


def check_judge():
    """Its silence would mean nothing if it saw no fault."""
    for found, is_right in [
        ([0, 2], True),
        ([0, 2, 1], True),
        ([0], False),
        ([0, 1, 1, 2], False),
        ([2, 0], False),
        ([0, 2, 3], False),
    ]:
        state = struct.pack(f"<{len(found)}I", *found)
        if (judge(state, [0, 2], {1}) is None) != is_right:
            sys.exit(f"check-upgrade: the judge is wrong about {found}")


def main(new, old):
    check_judge()
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder))
        try:
            holder = compile_client(new, Path(folder), "Tests/operations/holder.c")
            upgrade(cluster, compile_client(new, Path(folder)), holder, new, old)
        except Wrong as wrong:
            cluster.show_logs()
            sys.exit(f"FAILED: {wrong}")
        finally:
            cluster.kill_all()


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
