"""upgrade.py NEW [OLD]: entities through an upgrade and a roll-back under load; and then an
operator's commands for them, and a restore.

NEW has aloft-node and libAloftNodeC.so, and OLD the previous release's library. Without OLD, the
new library stands in for it. It needs a network of its own.
"""

import json
import shutil
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import FOLDER, KEY, PATIENCE_S, Child, require, until

HERE: Path = Path(__file__).resolve().parent
NEW: Path = Path(sys.argv[1]).resolve()
OLD: Path = Path(sys.argv[-1]).resolve()
PORTS: dict[str, int] = {"a": 7001, "b": 7002, "c": 7003}
NAMES: list[str] = [f"e{number}" for number in range(12)]
SENDERS: list[str] = [f"s{number}" for number in range(6)]
# That of the previous release.
FORMAT_VERSION: int = 8


class Cluster:
    def __init__(self) -> None:
        command = ["cc", "-Wall", "-Werror", "-I", HERE.parents[1] / "include", HERE / "member.c"]
        subprocess.run([*command, "-L", OLD, "-lAloftNodeC", "-o", FOLDER / "member"], check=True)
        (FOLDER / "key").touch(0o600)
        (FOLDER / "key").write_text(KEY)
        self.nodes: dict[str, Child] = {}
        self.count = 0
        self.sent = 0

    def start(self, name: str, library: Path, limit: int) -> None:
        if former := self.nodes.get(name):
            former.process.stdin.close()
            require(former.process.wait(PATIENCE_S) == 0, f"{name} hasn't stopped cleanly")
        seeds = [] if name == "a" else ["127.0.0.1:7001"]
        command = [FOLDER / "member", name, str(PORTS[name]), str(limit), *seeds]
        self.nodes[name] = Child(command, LD_LIBRARY_PATH=str(library))
        self.call(name, "e0", "get")

    def call(self, node: str, name: str, words: str, key: str = "-") -> str:
        status, reply = self.nodes[node].ask(name, key, words).split(" ", 1)
        require(status == "0", f"{words} of {name} at {node} has failed: {reply}")
        return reply

    def count_on(self, node: str) -> None:
        """Each entity gets four keyed calls, and a repetition of an earlier one."""
        for _ in range(4):
            self.count += 1
            for name in NAMES:
                for count in self.count, max(1, self.count - 4):
                    reply = self.call(node, name, "add", key=f"k{count}")
                    require(reply == str(count), f"{name} has {reply}, and not {count}")

    def send_on(self, node: str, is_over: threading.Event) -> None:
        """Has entities send messages, until it is told to end, or for 2,000 rounds."""
        for _ in range(2_000):
            self.sent += 1
            for name in SENDERS:
                self.call(node, name, "send receiver", key=f"m{self.sent}")
            if is_over.wait(0.02):
                return

    def deploy(self, library: Path, limit: int) -> None:
        """Replaces each node while another one takes calls."""
        for name, other in zip(PORTS, "bca", strict=True):
            is_over = threading.Event()
            with ThreadPoolExecutor() as pool:
                load = pool.submit(self.send_on, other, is_over)
                try:
                    self.start(name, library, limit)
                finally:
                    is_over.set()
                load.result()
            self.count_on(name)

    def start_operator(self) -> None:
        """A node that has no slots, and hosts nothing."""
        options = "--name d --data d --key-file key --listen 127.0.0.1:7004 --seeds 127.0.0.1:7001"
        options += f" --weight 0 --timing relaxed --control {FOLDER}/control"
        self.nodes["d"] = Child([NEW / "aloft-node", "run", *options.split()])
        until(lambda: self.command("list").returncode == 0, "a list")

    def command(self, *words: str) -> subprocess.CompletedProcess:
        line = [NEW / "aloft-node", "entities", *words, "--control", FOLDER / "control"]
        return subprocess.run(line, capture_output=True, text=True, timeout=PATIENCE_S)


def upgrade(cluster: Cluster) -> None:
    for name in PORTS:
        cluster.start(name, OLD, FORMAT_VERSION)
    cluster.count_on("a")
    cluster.call("a", "clock", "alarm 3000")
    cluster.deploy(NEW, FORMAT_VERSION)
    cluster.deploy(OLD, FORMAT_VERSION)
    cluster.deploy(NEW, 0)
    cluster.count_on("c")
    messages = str(cluster.sent * len(SENDERS))
    until(lambda: cluster.call("a", "receiver", "get") == messages, "each message once")
    until(lambda: cluster.call("a", "clock", "get") == "1000", "the alarm")
    print(f"ok  {cluster.count} counts of each entity and {messages} messages through 3 deploys")


def operate(cluster: Cluster) -> None:
    cluster.start_operator()
    odd = "\x1b[2Jé" + "x" * 194
    cluster.call("a", odd, "send later 3600000")
    listed = [
        each["name"] for each in json.loads(cluster.command("list", "count", "--json").stdout)
    ]
    require(listed == sorted([*NAMES, "clock", "receiver", odd]), f"the list is {listed}")
    shown = cluster.command("list").stdout + cluster.command("show", "count", odd).stdout
    require("\x1b" not in shown and "later" in shown, f"an operator sees {shown!r}")
    require("state 1000\n" in cluster.command("show", "count", "clock").stdout, "no state")
    (message,) = json.loads(cluster.command("show", "count", odd, "--json").stdout)["outbox"]
    for words in ["count", odd, "--message", str(message["id"])], ["count", "clock"]:
        statuses = [cluster.command("remove", *words).returncode for _ in range(2)]
        require(statuses[0] == 0 != statuses[1], f"two removals of {words} end with {statuses}")
    require(cluster.call("a", "clock", "get") == "0", "a removed entity has a state")
    complaint = cluster.command("show", "count", "x" * 201).stderr
    require("1 to 200 bytes, not 201" in complaint, f"a long name has: {complaint}")
    print("ok  entities are listed, shown and removed")


def restore(cluster: Cluster) -> None:
    def run(*words: object) -> None:
        subprocess.run([NEW / "aloft-node", *words], cwd=FOLDER, check=True, timeout=PATIENCE_S)

    def receivers() -> list[str]:
        shown = json.loads(cluster.command("show", "count", "payer", "--json").stdout)
        return [message["name"] for message in shown["outbox"]]

    for words in "send now", "send soon 3000", "send late 3600000":
        cluster.call("a", "payer", words)
    run("backup", "backup", "--control", FOLDER / "control")
    for name in list(cluster.nodes):
        cluster.nodes.pop(name).kill()
        shutil.rmtree(FOLDER / name)
    run("restore", "backup", "--data-dir", "a")
    for name in PORTS:
        cluster.start(name, NEW, 0)
    cluster.start_operator()
    until(lambda: receivers() == ["late"], "the messages that are due")
    counts = [cluster.call("b", name, "get") for name in ("now", "soon", "late")]
    require(counts == ["1", "1", "0"], f"after a restore the receivers have {counts}")
    cluster.count_on("c")
    print("ok  a restored backup has the states, the keys and the unsent messages")


if __name__ == "__main__":
    nodes = Cluster()
    upgrade(nodes)
    operate(nodes)
    restore(nodes)
