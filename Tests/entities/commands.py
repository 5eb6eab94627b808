"""The commands of aloft-node print their whole answer or fail, and a list costs a node little."""

import argparse
import json
import os
import re
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

from rig import FOLDER, KEY, PATIENCE_S, Child, require, until

CALLERS: int = 500
GROWTH_BYTES_MAX: int = 30 << 20
CONTROL: Path = FOLDER / "control"


def memory_bytes(child: Child, figure: str) -> int:
    status = Path(f"/proc/{child.process.pid}/status").read_text()
    return int(re.search(rf"{figure}:\s+(\d+)", status)[1]) * 1024


class Commands:
    """A node that has all entities, and an operator's node without slots."""

    def __init__(self, programs: Path, count: int):
        self.program = programs / "aloft-node"
        self.owner = Child([programs / "entity-probe"], NAME="a", DATA="a", TIMING="relaxed")
        self.seed = seed = self.owner.answer()
        each = count // CALLERS
        self.names = sorted(f"{one}-{other}" for one in range(CALLERS) for other in range(each))
        print("measure entities", CALLERS, each, file=self.owner.process.stdin)
        require(self.owner.answers.get(timeout=10 * PATIENCE_S), "the entities aren't saved")
        (FOLDER / "key").touch(0o600)
        (FOLDER / "key").write_text(KEY)
        options = f"--name b --data b --key-file key --seeds {seed} --weight 0 --timing relaxed"
        options += f" --control {CONTROL} --join-within {PATIENCE_S} --log-level error"
        self.node = Child([self.program, "run", *options.split()])
        until(lambda: self.run("entities", "show", "idle", "0-0").returncode == 0, "the node")

    def line(self, *words: str, control: Path = CONTROL) -> list:
        return [self.program, *words, "--control", control]

    def run(self, *words: str, control: Path = CONTROL) -> subprocess.CompletedProcess:
        line = self.line(*words, control=control)
        return subprocess.run(line, capture_output=True, text=True, timeout=PATIENCE_S)

    @property
    def listed(self) -> str:
        return "".join(f"idle {name}\n" for name in self.names)


def await_rest(nodes: list[Child]) -> None:
    """Until no snapshot is being made or loaded, which would count as the list's memory."""

    def state() -> list:
        snapshots = [(path, path.stat().st_size) for path in FOLDER.glob("*/log/*snapshot*")]
        return [sorted(snapshots), *(memory_bytes(node, "VmRSS") >> 20 for node in nodes)]

    def is_at_rest() -> bool:
        try:
            before = state()
            time.sleep(3)
            return state() == before
        except FileNotFoundError:
            return False

    until(is_at_rest, "the nodes come to rest")


def long_list(commands: Commands) -> None:
    nodes = [commands.node, commands.owner]
    await_rest(nodes)
    for node in nodes:
        # This resets VmHWM, the peak of its resident memory; see proc(5).
        Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
    before = [memory_bytes(node, "VmRSS") for node in nodes]
    with socket.socket(socket.AF_UNIX) as stuck:
        stuck.connect(str(CONTROL))
        stuck.sendall(b"entities list\n")
        done = commands.run("entities", "list")
        require(done.returncode == 0 and done.stdout == commands.listed, f"a list: {done.stderr}")
        late = stuck.makefile().read().split("\n")
        require(sorted(filter(None, late)) == done.stdout.splitlines(), "a slow client lacks names")
    asked, owner = (memory_bytes(n, "VmHWM") - b for n, b in zip(nodes, before, strict=True))
    text = f"{len(commands.names)} entities: two lists add {asked / 2**20:.1f} MiB to the node"
    text += f", and {owner / 2**20:.1f} MiB to their owner"
    require(max(asked, owner) <= GROWTH_BYTES_MAX, text)
    print("ok ", text, flush=True)
    listed = json.loads(commands.run("entities", "list", "idle", "--json").stdout)
    require(listed == [{"kind": "idle", "name": name} for name in commands.names], "JSON differs")
    empty = [commands.run("entities", "list", "none", *more).stdout for more in ([], ["--json"])]
    require(empty == ["", "[]\n"], f"empty lists are {empty}")


def slow_reader(commands: Commands) -> None:
    """It begins when the pipe is full, and has made that pipe non-blocking."""
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    process = subprocess.Popen(commands.line("entities", "list"), stdout=writing)
    os.close(writing)
    with open(reading) as pipe:
        first = pipe.read(1)
        time.sleep(1)
        require(first + pipe.read() == commands.listed, "a slow reader lacks names")
    require(process.wait(PATIENCE_S) == 0, "a slow reader makes the command fail")
    print("ok  a slow reader gets all")


def lost_output(commands: Commands) -> None:
    asking = ["status", "members", "slots", "metrics", "top", "backup", "reload"]
    asking += ["entities show idle 0-0", "entities list none --json"]
    lines = [commands.line(*words.split()) for words in asking]
    others = ["--help", "--version", "store-schema", "token --principal p --key-file key"]
    others += ["check-config --name c --data c --key-file key"]
    lines += [[commands.program, *words.split()] for words in others]
    reading, writing = os.pipe()
    os.close(reading)
    for line in lines:
        for redirection in "", ">/dev/full", ">&-":
            done = subprocess.run(
                ["sh", "-c", f'exec "$@" {redirection}', "-", *line],
                cwd=FOLDER,
                stdout=writing,
                stderr=subprocess.PIPE,
                text=True,
                timeout=PATIENCE_S,
            )
            is_told = done.returncode > 0 and "standard output" in done.stderr
            require(is_told, f"{line[1:]} {redirection}: {done.returncode}, {done.stderr}")
    os.close(writing)
    print(f"ok  {len(lines)} commands fail with a closed pipe, a full disk and a closed output")


def broken_answers(commands: Commands) -> None:
    """A stand-in for a node ends after each number of bytes, or reports a failure midway."""
    whole = b"k a\nk b\n\n"
    answers = [whole[:length] for length in range(len(whole))] + [b"k a\nerror: no owner\n\n"]
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(control := FOLDER / "stand-in"))
        listener.listen()

        def run(words: str, answer: bytes) -> subprocess.CompletedProcess:
            def serve() -> None:
                with listener.accept()[0] as connection:
                    connection.recv(1024)
                    connection.sendall(answer)

            threading.Thread(target=serve, daemon=True).start()
            return commands.run(*words.split(), control=control)

        for words in "entities list", "members", "drain a":
            require(run(words, whole).stdout == "k a\nk b\n", f"`{words}` lacks a whole answer")
            for answer in answers:
                done = run(words, answer)
                require(done.returncode > 0 and not done.stdout, f"`{words}` takes {answer}")
            require("no owner" in done.stderr, f"the failure is {done.stderr}")
    print("ok  a part of an answer is a failure")


def stuck(commands: Commands) -> None:
    """Two effects have failed, and pause for an hour."""

    def said(words: str) -> str:
        return commands.run("entities", *words.split()).stdout

    def effect() -> dict:
        return json.loads(said("show show fail0 --json"))["outbox"][0]

    commands.owner.ask("try", "sell", 1, 1)
    commands.owner.ask("try", "fail", 1, 2)
    until(lambda: said("list --overdue") == "show fail0\nshow fail1\n", "the overdue entities")
    require(said("list --prefix se") == "show sell\n", "a list by a prefix")
    require(said("list show --overdue --prefix fail1") == "show fail1\n", "a list by both")
    until(lambda: "last_error" in effect(), "the effect's error")
    first = effect()
    require(first["role"] == "effect" and first["last_error"] == "the provider is down", first)
    require(f"error {first['id']} the provider is down" in said("show show fail0"), "no error")
    require(commands.run("entities", "retry", "show", "fail0").returncode == 0, "a retry fails")
    until(lambda: (now := effect())["id"] != first["id"] and now["due_in_ms"] > 0, "an attempt")
    require(effect()["name"] == first["name"], "a retry changes the effect's ID")
    require(commands.run("entities", "retry", "show", "none").returncode > 0, "a retry of nothing")
    print("ok  what is stuck is listed, shown and retried")


def operator_leaves(commands: Commands) -> None:
    """The guide's node for commands is no member once it is interrupted."""
    control = FOLDER / "operator"
    options = f"--name c --data c --key-file key --seeds {commands.seed} --timing relaxed"
    options += f" --weight 0 --role standby --leave-at-stop --control {control} --log-level error"
    node = Child([commands.program, "run", *options.split(), f"--join-within={PATIENCE_S}"])
    show = "entities", "show", "idle", "0-0"
    until(lambda: commands.run(*show, control=control).returncode == 0, "the operator's node")
    node.process.send_signal(signal.SIGINT)
    require(node.process.wait(PATIENCE_S) == 0, "the operator's node hasn't stopped cleanly")

    def has_left() -> bool:
        rows = [line.split() for line in commands.run("members").stdout.splitlines()]
        return bool(rows) and all(row[0] != "c" or "left" in row for row in rows)

    until(has_left, "the operator's node has left")
    print("ok  the operator's node leaves no member behind")


def lost_owner(commands: Commands) -> None:
    commands.owner.kill()
    done = commands.run("entities", "list")
    require(done.returncode > 0 and done.stderr and not done.stdout, "a list without its owner")
    print("ok  without the owner:", done.stderr.strip())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="has aloft-node and entity-probe")
    parser.add_argument("--count", type=int, default=1_000_000, help="the number of entities")
    options = parser.parse_args()
    commands = Commands(options.programs.resolve(), options.count)
    checks = long_list, slow_reader, lost_output, broken_answers, stuck, operator_leaves, lost_owner
    for check in checks:
        check(commands)


if __name__ == "__main__":
    main()
