"""deploys.py LIBRARIES ROUNDS: three nodes are deployed one by one, and lose nothing.

Each round shuts each node down under the traffic of deploys-node.c, and starts its successor. With
ALOFT_TEST_STORE the nodes are on PostgreSQL, and each successor is a new node. Accepted are:

- a call for which `aloft_node_call` returned 0, unless it is refused as not having run. It must be
  answered.
- an acknowledged message for which `aloft_node_send` returned 0. It must arrive once and in order.
- a broadcast, for each node that `aloft_node_broadcast` has counted. It must reach that node's
  mailbox, and also its client unless that node had begun to shut down.

No shutdown may report anything. script/parts/check-deploys gives this a network of its own.
"""

import json
import os
import queue
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from harness import PATIENCE_S, ROOT, Wrong

ADDRESSES = [f"127.0.0.1:{port}" for port in (7001, 7002, 7003)]
NOTE_BYTES = 8
# Three processes a round and the first three have a number of one byte.
ROUNDS_MAX = 80


class Process:
    """One life of a node, with the client that is a member of its group."""

    def __init__(self, program, number, place):
        store = os.environ.get("ALOFT_TEST_STORE")
        words = [store] if store else [f"node-{place}", ADDRESSES[place], *ADDRESSES]
        self.number = number
        self.child = subprocess.Popen(
            [program, str(number), *words], cwd=program.parent, stdout=subprocess.PIPE
        )
        self.lines = queue.Queue()
        self.account = {}
        self.client_bytes = 0
        self.client = threading.Thread(target=self.read_broadcasts, daemon=True)
        threading.Thread(target=self.read_lines, daemon=True).start()

    def read_lines(self):
        for line in self.child.stdout:
            self.lines.put(json.loads(line))
        self.lines.put(None)

    def await_key(self, key):
        while key not in self.account:
            try:
                line = self.lines.get(timeout=PATIENCE_S)
            except queue.Empty:
                raise Wrong(f"process {self.number}: no `{key}` in {PATIENCE_S} s") from None
            if line is None:
                raise Wrong(f"process {self.number} has ended before its `{key}`")
            self.account |= line
        return self.account[key]

    def connect(self):
        self.await_key("port")
        self.client.start()

    def read_broadcasts(self):
        """Acknowledges what it reads, which draws a reset from a socket that is closed early."""
        with socket.create_connection(("127.0.0.1", self.account["port"])) as connection:
            try:
                while data := connection.recv(65536):
                    self.client_bytes += len(data)
                    try:
                        connection.send(b"ack")
                    except ConnectionError:
                        continue
            except ConnectionError:
                return

    def terminate(self):
        self.child.terminate()
        self.await_key("report")
        self.client.join(PATIENCE_S)
        if self.child.wait(PATIENCE_S) != 0:
            raise Wrong(f"process {self.number} exits with {self.child.returncode}")


def deploy(program, rounds, everyone):
    def start(place):
        everyone.append(Process(program, len(everyone), place))
        everyone[-1].connect()
        return everyone[-1]

    running = [start(place) for place in range(3)]
    for process in running:
        process.await_key("ready")
    for place in list(range(3)) * rounds:
        running[place].terminate()
        running[place] = start(place)
        running[place].await_key("ready")
    for process in running:
        process.child.send_signal(signal.SIGUSR1)
    for process in running:
        process.await_key("quiet")
    for process in running:
        process.terminate()


def own_faults(process):
    account = process.account
    if cut := {kind: count for kind, count in account["report"].items() if count}:
        yield f"its shutdown has cut off {cut}"
    if account["failed"]:
        yield f"{account['failed']} of its calls have failed, the last as {account['failure']}"
    if account["handled"] != account["relayed"]:
        yield f"its mailbox has handled {account['handled']} of {account['relayed']} broadcasts"
    if not account["owed"] <= process.client_bytes // NOTE_BYTES <= account["relayed"]:
        yield f"its client got {process.client_bytes // NOTE_BYTES} of {account['owed']} broadcasts"


def message_faults(sender, everyone):
    """A node's number may stand for several processes, whose messages must follow each other."""
    arrived = [(p.account["node"], *p.account["received"][sender.number]) for p in everyone]
    for node, (accepted, undelivered) in enumerate(sender.account["sent"]):
        runs = [(first, count) for to, first, count, _ in arrived if to == node and count]
        numbers = [n for first, count in runs for n in range(first, first + count)]
        if numbers != list(range(accepted)) or undelivered:
            yield (
                f"of its {accepted} acknowledged messages for node {node}, {len(numbers)} have "
                f"arrived, as (first, count) {runs}, and {undelivered} are reported as undelivered"
            )
    broadcasts = sum(count for *_, count in arrived)
    if broadcasts != sender.account["taken"]:
        yield f"{broadcasts} of its {sender.account['taken']} accepted broadcasts have arrived"


def judge(everyone):
    def total(key):
        return sum(process.account[key] for process in everyone)

    faults = [
        f"process {process.number}: {fault}"
        for process in everyone
        for fault in (*own_faults(process), *message_faults(process, everyone))
    ]
    if total("answered") != total("arrived"):
        faults.append(f"{total('answered')} of {total('arrived')} calls that arrived are answered")
    messages = sum(accepted for process in everyone for accepted, _ in process.account["sent"])
    if not (messages and total("answered") and total("taken")):
        faults.append("a kind of traffic is missing")
    for fault in faults:
        print(f"FAILED: {fault}")
    # A node that is silent for too long counts as dead, and its links end.
    pause_ms, work_ms = max(process.account["pause"] for process in everyone)
    print(f"a node's loop has paused for {pause_ms} ms at most, and computed for {work_ms} of them")
    print(
        f"{len(everyone) - 3} deploys under {total('answered')} calls, {messages} acknowledged "
        f"messages and {total('taken')} broadcasts: {len(faults)} faults"
    )
    return not faults


def main(libraries, rounds):
    if not 0 < rounds <= ROUNDS_MAX:
        sys.exit(f"deploys: the rounds must be 1 to {ROUNDS_MAX}")
    everyone = []
    with tempfile.TemporaryDirectory() as folder:
        program = Path(folder) / "node"
        command = ["cc", "-O1", "-Wall", "-Werror", "-I", ROOT / "include", "-o", program]
        command += [ROOT / "Tests/operations/deploys-node.c", f"-L{libraries}", "-lAloftNodeC"]
        subprocess.run([*command, f"-Wl,-rpath,{libraries}"], check=True)
        try:
            deploy(program, rounds, everyone)
        except Wrong as wrong:
            sys.exit(f"FAILED: {wrong}")
        finally:
            for process in everyone:
                process.child.kill()
                process.child.wait()
    sys.exit(0 if judge(everyone) else 1)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), int(sys.argv[2]))
