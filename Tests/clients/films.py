"""The example of films as four processes, for the checks of clients, and a balancer before them."""

import asyncio
import errno
import json
import os
import random
import shutil
import socket
import sys
import tempfile

PROGRAMS = os.environ.get("PROGRAMS", ".build/release")
NAMES = ["a", "b", "c", "d"]
CLAIMS = []


def check(holds, what):
    """A claim that must hold: asserts are left out under `python -O`."""
    if not holds:
        raise SystemExit(f"FAILED: {what}")


def run(main, limit=550):
    """Runs a check, which ends by itself, and says how it went."""
    try:
        asyncio.run(asyncio.wait_for(main(), limit))
    except TimeoutError:
        raise SystemExit(f"FAILED: no end after {limit} s")


async def until(what, holds, limit=60):
    """Waits for a condition."""
    end = asyncio.get_running_loop().time() + limit
    while not (found := await holds()):
        check(asyncio.get_running_loop().time() < end, f"{what}: not within {limit} s")
        await asyncio.sleep(0.05)
    return found


def free_ports(count):
    """Ports that were free a moment ago, below those that the kernel gives to clients. No test
    beside this one gets them, because this process keeps an abstract socket with each number."""
    ports = set()
    while len(ports) < count:
        port = random.randrange(20_000, 32_000)
        try:
            socket.create_server(("127.0.0.1", port)).close()
            CLAIMS.append(socket.create_server(f"\0aloft-port-{port}", family=socket.AF_UNIX))
            ports.add(port)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
    return list(ports)


class Balancer:
    """Hands each connection to the next process that accepts it, byte for byte."""

    def __init__(self, ports):
        self.ports, self.turn, self.connections = ports, 0, set()

    async def start(self):
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", 0, backlog=1_000)
        self.url = f"http://127.0.0.1:{self.server.sockets[0].getsockname()[1]}/mcp"

    async def connect(self):
        # Its own turns: others connect meanwhile.
        self.turn += 1
        first = self.turn % len(self.ports)
        for port in self.ports[first:] + self.ports[:first]:
            try:
                return await asyncio.open_connection("127.0.0.1", port)
            except OSError:
                continue
        return None

    async def serve(self, reader, writer):
        peer = await self.connect()
        if peer is None:
            return writer.transport.abort()
        ends = [writer.transport, peer[1].transport]
        self.connections.update(ends)
        await asyncio.gather(self.pump(reader, peer[1], ends), self.pump(peer[0], writer, ends))
        self.connections.difference_update(ends)

    async def pump(self, reader, writer, ends):
        try:
            while part := await reader.read(1 << 16):
                writer.write(part)
                await writer.drain()
            writer.close()
        except OSError:
            for end in ends:
                end.abort()

    def cut(self):
        """Ends all connections, as a network does that fails."""
        for transport in self.connections:
            transport.abort()


class Films:
    """Four processes of the example, which know of each other and accept tasks."""

    async def __aenter__(self):
        self.folder = tempfile.mkdtemp(prefix="aloft-films-")
        self.processes = {}
        ports = free_ports(8)
        self.http, self.nodes = dict(zip(NAMES, ports)), dict(zip(NAMES, ports[4:]))
        self.balancer = Balancer(list(self.http.values()))
        try:
            for name in NAMES:
                await self.start(name)
            await self.balancer.start()
            for name in NAMES:
                await until(f"{name} accepts tasks", lambda: self.accepts(name))
        except BaseException:
            await self.__aexit__(*sys.exc_info())
            raise
        return self

    async def __aexit__(self, failure, *_):
        if failure is not None:
            self.show_logs()
        for name in list(self.processes):
            await self.kill(name)
        shutil.rmtree(self.folder, ignore_errors=True)

    def show_logs(self):
        for name in self.processes:
            with open(f"{self.folder}/{name}.log", errors="replace") as log:
                sys.stderr.writelines(f"{name}: {line}" for line in log.readlines()[-10:])

    def command(self, name, seeds):
        ports = [self.http[name], self.nodes[name], *seeds]
        return [os.path.abspath(f"{PROGRAMS}/example-films"), name, *map(str, ports)]

    async def start(self, name):
        is_founder = name == "a" and not os.path.exists(f"{self.folder}/data-a")
        seeds = [] if is_founder else [port for other, port in self.nodes.items() if other != name]
        with open(f"{self.folder}/{name}.log", "ab") as log:
            self.processes[name] = await asyncio.create_subprocess_exec(
                *self.command(name, seeds),
                cwd=self.folder, stdin=asyncio.subprocess.DEVNULL, stdout=log, stderr=log)

    async def kill(self, name):
        process = self.processes.pop(name)
        if process.returncode is None:
            process.kill()
        await process.wait()

    def url(self, name):
        return f"http://127.0.0.1:{self.http[name]}/mcp"

    async def under_way(self):
        """The films that any of the processes is rendering."""
        found = set()
        for name in self.processes:
            connection = await Connection.open(self.http[name])
            answer = await connection.task("list_films")
            found |= set(answer["result"]["structuredContent"]["result"])
            connection.close()
        return found

    async def is_rendered(self, title):
        return title in await self.under_way()

    async def is_not_rendered(self, title):
        return title not in await self.under_way()

    async def is_ready(self, connection):
        answer = await connection.task("render", title="a test", pace=0)
        return "taskId" in answer.get("result", {})

    async def accepts(self, name):
        for each, process in self.processes.items():
            check(process.returncode is None, f"{each} has ended with status {process.returncode}")
        try:
            connection = await Connection.open(self.http[name])
        except OSError:
            return False
        try:
            return await self.is_ready(connection)
        except (OSError, asyncio.IncompleteReadError):
            return False
        finally:
            connection.close()


class Connection:
    """The least that speaks revision 2026-07-28, for loads that no official client makes."""

    @classmethod
    async def open(cls, port):
        self = cls()
        self.reader, self.writer = await asyncio.open_connection("127.0.0.1", port)
        return self

    def close(self):
        self.writer.transport.abort()

    async def ask(self, method, **params):
        prefix = "io.modelcontextprotocol/"
        able = {"extensions": {f"{prefix}tasks": {}}}
        params["_meta"] = {
            f"{prefix}protocolVersion": "2026-07-28", f"{prefix}clientCapabilities": able}
        message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        body = json.dumps(message).encode()
        self.writer.write(
            b"POST /mcp HTTP/1.1\r\nhost: localhost\r\ncontent-length: %d\r\n\r\n%b"
            % (len(body), body))
        head = (await self.reader.readuntil(b"\r\n\r\n")).decode().lower()
        length = int(head.split("content-length:")[1].split("\r\n")[0])
        return json.loads(await self.reader.readexactly(length))

    async def task(self, tool, **arguments):
        return await self.ask("tools/call", name=tool, arguments=arguments)
