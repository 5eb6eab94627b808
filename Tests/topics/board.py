"""Three nodes of the board, and their clients. They end with the scenario's namespaces."""

import contextlib
import http.client
import json
import os
import secrets
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from harness import PATIENCE_S, Wrong, until
from store_servers import FOLDER

PORT: int = 8080
# Among the data of a stream's messages, it stands for a gap.
GAP: str = "(gap)"


def same(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Wrong(f"{what}: {found!r}, and not {wanted!r}")


def target(path: str, query: dict[str, object]) -> str:
    return f"{path}?" + "&".join(f"{name}={value}" for name, value in query.items())


class Answer(NamedTuple):
    """The status is 0 if nobody has answered."""

    status: int
    text: str
    cookie: str = ""

    @property
    def failure(self) -> str:
        """The code of a `SessionFailure`."""
        return self.text.partition(":")[0] if self.status == 503 else ""


class Node:
    def __init__(self, program: Path, number: int, settings: dict[str, str]) -> None:
        self.program, self.number, self.settings = program, number, settings
        self.host = f"127.0.0.{number}"

    def start(self) -> None:
        """All nodes write to `streams` whose stream they serve."""
        with open(FOLDER / f"node{self.number}.log", "ab") as log, open("streams", "ab") as streams:
            self.process = subprocess.Popen(
                [self.program, str(self.number)],
                env=os.environ | self.settings,
                stdout=streams,
                stderr=log,
            )

    def kill(self) -> None:
        self.process.kill()
        self.process.wait(PATIENCE_S)

    def ask(
        self, path: str, body: str = "", *, cookie: str = "", key: str = "", **query: object
    ) -> Answer:
        fields = {"cookie": f"login={cookie}"} | ({"idempotency-key": key} if key else {})
        link = http.client.HTTPConnection(self.host, PORT, timeout=5 * PATIENCE_S)
        with contextlib.closing(link), contextlib.suppress(OSError, http.client.HTTPException):
            link.request("POST", target(path, query), body.encode(), fields)
            response = link.getresponse()
            given = response.getheader("set-cookie", "").partition(";")[0].removeprefix("login=")
            return Answer(response.status, response.read().decode(), given)
        return Answer(0, "")

    def succeed(self, path: str, body: str = "", *, key: str = "", **query: Any) -> Answer:
        """Repeats a request with its key while the cluster can't answer. `busy` is a fault."""
        key = key or secrets.token_hex(8)

        def attempt() -> Answer | None:
            answer = self.ask(path, body, key=key, **query)
            is_passing = answer.status == 0 or answer.failure in ("uncertain", "notAccepting")
            return None if is_passing else answer

        answer = until(f"node {self.number} answers {path}", attempt)
        same(answer.status, 200, f"the status of {path} {query}, which says `{answer.text}`")
        return answer

    def call(self, route: str, body: str = "", **query: Any) -> Any:
        return json.loads(self.succeed(f"/calls/{route}", body, **query).text)


class Cluster:
    def __init__(self, program: Path, store: str = "", memory_mib: int = 256) -> None:
        settings = {"BOARD_MEMORY_MIB": str(memory_mib)} | ({"BOARD_STORE": store} if store else {})
        self.nodes = [Node(program, number, settings) for number in (1, 2, 3)]
        self.start()

    def start(self) -> None:
        for node in self.nodes:
            node.start()
        self.await_owners(lambda node: same(node.process.poll(), None, "a node's exit status"))

    def stop(self) -> None:
        """No node may have failed, or fail to shut down."""
        for node in self.nodes:
            node.process.terminate()
        for node in self.nodes:
            if (status := node.process.wait(PATIENCE_S)) != -signal.SIGKILL:
                same(status, 0, f"the exit status of node {node.number}")

    def await_owners(self, supervise: Callable[[Node], None]) -> None:
        def agrees(node: Node) -> bool:
            supervise(node)
            return node.ask("/calls/node/owners").text == "3"

        until("three nodes have the slots", lambda: all([agrees(node) for node in self.nodes]))


class Stream:
    """An EventSource. It asks by HTTP/1.0, so that the stream has no chunks."""

    def __init__(
        self, node: Node, path: str, *, cookie: str = "", last: str = "", **query: object
    ) -> None:
        self.node, self.target, self.cookie, self.last = node, target(path, query), cookie, last
        self.open()

    def open(self) -> None:
        """Returns when the stream has its position, or is refused."""
        until(f"{self.target} opens", self.attempt)

    def attempt(self) -> bool:
        fields = f"Cookie: login={self.cookie}\r\nLast-Event-ID: {self.last}\r\n"
        with contextlib.suppress(OSError):
            with socket.create_connection((self.node.host, PORT), PATIENCE_S) as link:
                link.sendall(f"GET {self.target} HTTP/1.0\r\n{fields}\r\n".encode())
                self.file = link.makefile("rb")
            head = [line for line in iter(lambda: self.file.readline().strip(), b"")]
            self.status = int(head[0].split()[1]) if head else 503
            if self.status != 200:
                return self.status != 503
            self.pending = self.block()
            return "id" in (self.pending or {})
        return False

    def block(self) -> dict[str, str] | None:
        """The fields up to an empty line; None at the end."""
        fields = {}
        with contextlib.suppress(ConnectionError):
            for line in self.file:
                if line == b"\n":
                    return fields
                name, _, value = line.decode().removesuffix("\n").partition(": ")
                fields[name] = value
        return None

    def items(self) -> Iterator[str]:
        """The data of messages, and gaps. It resumes until it is refused."""
        end = time.monotonic() + PATIENCE_S
        while self.status == 200:
            if time.monotonic() > end:
                raise Wrong(f"{self.target} lacks an event after {PATIENCE_S} s")
            fields, self.pending = self.pending or self.block(), None
            if fields is None:
                self.open()
                continue
            self.last = fields.get("id", self.last)
            if "data" in fields and fields.get("event") != "cursor":
                yield GAP if fields.get("event") == "gap" else fields["data"]

    def next(self) -> str | None:
        return next(self.items(), None)

    def through(self, last: str) -> list[str]:
        seen = []
        for item in self.items():
            seen.append(item)
            if item == last:
                return seen
        raise Wrong(f"{self.target} has status {self.status} after {seen}")

    def close(self) -> None:
        self.file.close()
