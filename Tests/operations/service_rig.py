"""What service.py runs: a Redis server, a reference service in front of it, and its clients."""

import asyncio
import contextlib
import itertools
import random
import re
import socket
import struct
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from harness import PATIENCE_S, Wrong

HOST = "127.0.0.1"
REQUESTS_PER_SECOND = 400
UNDER_WAY_MAX = 200
USERS = 50
Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
now = time.monotonic


async def until(what: str, attempt: Callable[[], Awaitable[object]]) -> None:
    end = now() + PATIENCE_S
    while now() < end:
        with contextlib.suppress(OSError):
            if await attempt():
                return
        await asyncio.sleep(0.01)
    raise Wrong(f"{what}: not within {PATIENCE_S} s")


class Redis:
    """A server that stores nothing, and returns at the same port."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.process: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        # By default it looks at time-outs and pauses only ten times a second.
        options = ["--bind", HOST, "--port", str(self.port), "--save", "", "--hz", "100"]
        self.process = await asyncio.create_subprocess_exec(
            "redis-server", *options, stdout=asyncio.subprocess.DEVNULL
        )
        await until("Redis answers", lambda: self.ask("PING"))

    async def kill(self) -> None:
        if self.process and self.process.returncode is None:
            self.process.kill()
            await self.process.wait()

    async def ask(self, command: str) -> str:
        reader, writer = await asyncio.open_connection(HOST, self.port)
        with contextlib.closing(writer):
            writer.write(f"{command}\r\n".encode())
            line = (await reader.readline()).decode().strip()
            if line.startswith("-"):
                raise Wrong(f"Redis refuses {command}: {line}")
            if line.startswith("$"):
                return (await reader.readexactly(int(line[1:]))).decode()
            return line[1:]

    async def figure(self, name: str) -> int:
        return int(re.search(rf"\b{name}:(\d+)", await self.ask("INFO"))[1])

    async def clients(self) -> int:
        """Without the one that asks."""
        return await self.figure("connected_clients") - 1


class Service:
    """Each start continues with the same sessions."""

    def __init__(self, program: Path, redis: Redis, folder: Path) -> None:
        self.command = [program, "0", str(redis.port), folder / "data"]
        self.log = folder / "service.log"
        self.port = 0
        self.process: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        with self.log.open("wb") as log:
            self.process = await asyncio.create_subprocess_exec(
                *self.command, stdout=asyncio.subprocess.PIPE, stderr=log
            )
        line = await asyncio.wait_for(self.process.stdout.readline(), PATIENCE_S)
        if not (address := re.search(rb":(\d+)/", line)):
            raise Wrong(f"the service doesn't start: {self.log.read_text()}")
        self.port = int(address[1])
        if (answer := await self.ask("GET", "/ready"))[0] != 200:
            raise Wrong(f"/ready answers {answer}")

    async def ask(self, method: str, path: str) -> tuple[int, str]:
        reader, writer = await asyncio.open_connection(HOST, self.port)
        with contextlib.closing(writer):
            writer.write(request(method, path))
            return (await asyncio.wait_for(read_response(reader), PATIENCE_S))[:2]

    async def end(self) -> None:
        """Waits for the end that a SIGTERM has begun. It must have cut nothing off."""
        status = await asyncio.wait_for(self.process.wait(), PATIENCE_S)
        if status != 0:
            raise Wrong(f"the service has ended with status {status}: {self.log.read_text()}")

    async def kill(self) -> None:
        if self.process and self.process.returncode is None:
            self.process.kill()
            await self.process.wait()

    def sockets(self) -> int:
        count = 0
        for path in Path(f"/proc/{self.process.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                count += str(path.readlink()).startswith("socket:")
        return count


def request(method: str, path: str, fields: str = "") -> bytes:
    return f"{method} {path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: 0\r\n{fields}\r\n".encode()


async def read_response(reader: asyncio.StreamReader) -> tuple[int, str, bool]:
    """Its status, its body, and whether the connection stays open."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
    body = await reader.readexactly(int(re.search(r"content-length: (\d+)", head)[1]))
    if head.split()[1] == "503" and "\r\nretry-after: 1\r\n" not in head:
        raise ConnectionError(f"a 503 has no Retry-After: {head}")
    return int(head.split()[1]), body.decode(), "connection: close" not in head


@dataclass
class Vote:
    """One request. It gives an item of its own that many points, so its answer is known."""

    number: int
    began: float
    # How it is cancelled: "reset", "close" or "deadline".
    cancellation: str | None = None
    is_reused: bool = False
    sent: float | None = None
    ended: float | None = None
    status: int | None = None
    # The body, or the error in its place.
    text: str = ""

    @property
    def item(self) -> str:
        return f"item-{self.number}"

    @property
    def is_right(self) -> bool:
        own = rf"receipt \d+: {self.item} has {self.number}\n"
        return self.status == 200 and re.fullmatch(own, self.text) is not None


class Load:
    """Requests at a steady rate within `async with`: half on new connections, half on kept ones.

    A slow machine gets a lower rate, because no more than `under_way_max` wait at a time.
    """

    numbers = itertools.count(1)

    def __init__(
        self, service: Service, under_way_max: int = UNDER_WAY_MAX, cancelled: float = 0
    ) -> None:
        self.port, self.under_way_max, self.cancelled = service.port, under_way_max, cancelled
        self.draw = random.Random(1)
        self.votes: list[Vote] = []
        self.idle: list[Streams] = []
        self.tasks: set[asyncio.Task] = set()

    async def __aenter__(self) -> "Load":
        self.pacer = asyncio.create_task(self.pace())
        return self

    async def __aexit__(self, failure: type | None, *_: object) -> None:
        self.pacer.cancel()
        if self.tasks and not failure and (await asyncio.wait(self.tasks, timeout=PATIENCE_S))[1]:
            raise Wrong(f"{len(self.tasks)} requests have no answer within {PATIENCE_S} s")
        for _, writer in self.idle:
            writer.close()
        for vote in self.votes:
            if vote.status == 200 and not vote.is_right:
                raise Wrong(f"a request has got another one's answer: {vote}")

    @property
    def rate(self) -> float:
        return (len(self.votes) - 1) / (self.votes[-1].began - self.votes[0].began)

    @property
    def failed(self) -> list[Vote]:
        return [vote for vote in self.votes if vote.ended and not vote.is_right]

    async def succeed(self, count: int) -> None:
        """Waits until so many requests that begin from now on have been answered rightly."""
        first = len(self.votes)

        async def are_enough() -> bool:
            return sum(vote.status == 200 for vote in self.votes[first:]) >= count

        await until(f"{count} requests succeed", are_enough)

    async def pace(self) -> None:
        due = now()
        while True:
            # After a stall it makes up for a quarter of a second at most.
            due = max(due + 1 / REQUESTS_PER_SECOND, now() - 0.25)
            await asyncio.sleep(due - now())
            if len(self.tasks) >= self.under_way_max:
                continue
            vote = Vote(next(self.numbers), now())
            if self.draw.random() < self.cancelled:
                vote.cancellation = self.draw.choice(["reset", "close", "deadline"])
            self.votes.append(vote)
            self.tasks.add(task := asyncio.create_task(self.send(vote)))
            task.add_done_callback(self.tasks.discard)

    async def connect(self, vote: Vote) -> Streams:
        while vote.number % 2 and self.idle:
            reader, writer = self.idle.pop()
            if not reader.at_eof() and not writer.is_closing():
                vote.is_reused = True
                return reader, writer
            writer.close()
        return await asyncio.open_connection(HOST, self.port)

    async def send(self, vote: Vote) -> None:
        writer, stays_open, patience_ms = None, False, self.draw.randint(1, 15)
        path = f"/user-{vote.number % USERS}/{vote.item}/{vote.number}"
        fields = f"Timeout-Ms: {patience_ms}\r\n" if vote.cancellation == "deadline" else ""
        try:
            reader, writer = await self.connect(vote)
            writer.write(request("POST", path, fields))
            vote.sent = now()
            leaves = vote.cancellation in ("reset", "close")
            async with asyncio.timeout(patience_ms / 1000 if leaves else None):
                vote.status, vote.text, stays_open = await read_response(reader)
        except TimeoutError:
            vote.text = "left"
            if vote.cancellation == "reset":
                abort = struct.pack("ii", 1, 0)
                own = writer.get_extra_info("socket")
                with contextlib.suppress(OSError):
                    own.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, abort)
        except (OSError, asyncio.IncompleteReadError) as error:
            vote.text = repr(error)
        vote.ended = now()
        if stays_open and vote.number % 2:
            self.idle.append((reader, writer))
        elif writer:
            writer.close()
