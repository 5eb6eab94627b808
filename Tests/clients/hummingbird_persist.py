"""hummingbird_persist.py PROGRAM: the contract of PersistDriver, on three nodes that are killed."""

import contextlib
import http.client
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from films import free_ports

HOUR_MS = 3_600_000


def expect(found: object, wanted: object) -> None:
    if found != wanted:
        raise AssertionError(f"{found!r} came, and not {wanted!r}")


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(0.05)
    raise AssertionError(f"timed out: {what}")


class Server:
    def __init__(self, name: str, folder: str, ports: list[int]) -> None:
        self.port = ports[0]
        self.link = ports[1]
        self.command = [sys.argv[1], name, f"{folder}/{name}", *map(str, ports)]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait(60)

    def ask(self, path: str, body: str = "", method: str = "POST") -> str:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        with contextlib.closing(connection):
            connection.request(method, "/" + path, body)
            response = connection.getresponse()
            expect(response.status, 200)
            return response.read().decode()


def settle(servers: list[Server]) -> None:
    wait_until("all vote", lambda: all(s.ask("voters", method="GET") == "3" for s in servers))


def check_contract(a: Server, b: Server, c: Server) -> None:
    with ThreadPoolExecutor(9) as pool:
        answers = pool.map(lambda server: server.ask("create/k", "one"), [a, b, c] * 3)
    expect(sorted(answers), ["duplicate"] * 8 + ["ok"])
    expect(b.ask("number/k"), "invalid conversion")
    expect(c.ask("ttl/k"), "nil")
    a.ask(f"set/k?ms={HOUR_MS}", "two")
    b.ask("set/k", "three")
    expect(c.ask("get/k"), "three")
    expect(3_000 < int(c.ask("ttl/k")) <= 3_600, True)
    a.ask("set/k?ms=200", "four")
    time.sleep(1)
    expect(b.ask("get/k"), "nil")
    for key in "k", "long" * 200:
        expect(c.ask(f"create/{key}", "x" * 100_000), "ok")
        expect(len(a.ask(f"get/{key}")), 100_000)
        expect([server.ask(f"remove/{key}") for server in (a, b)], ["ok", "ok"])
        expect(c.ask(f"get/{key}"), "nil")


def check_race(servers: list[Server]) -> None:
    """Of calls that set a key at once, the value and the expiry of the same one stay."""

    def set_for(hours: int) -> str:
        return servers[hours % 3].ask(f"set/race?ms={hours * HOUR_MS}", str(hours))

    with ThreadPoolExecutor(6) as pool:
        for _ in range(40):
            expect(set(pool.map(set_for, range(1, 7))), {"ok"})
            hours = round(int(servers[0].ask("ttl/race")) / 3_600)
            expect(servers[0].ask("get/race"), str(hours))


def check_kill(victim: Server, writer: Server, reader: Server) -> None:
    keys = [f"{victim.port}-{number}" for number in range(12)]
    for key in keys:
        victim.ask(f"create/kept{key}?ms={HOUR_MS}", key)
        victim.ask(f"create/brief{key}?ms=1000", key)
    is_over = threading.Event()

    def write(key: str) -> None:
        for number in range(10_000):
            writer.ask(f"set/{key}?ms={HOUR_MS}", str(number))
            expect(reader.ask(f"get/{key}"), str(number))
            if is_over.wait(0.02):
                return

    with ThreadPoolExecutor(len(keys)) as pool:
        writes = pool.map(write, keys)
        time.sleep(0.2)
        victim.kill()
        time.sleep(2)
        is_over.set()
        list(writes)
    victim.start()
    settle([victim, writer, reader])
    for server in reader, victim:
        expect([server.ask(f"get/kept{key}") for key in keys], keys)
        expect({server.ask(f"get/brief{key}") for key in keys}, {"nil"})


def is_unavailable(server: Server) -> bool:
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)
    with contextlib.closing(connection):
        connection.request("POST", "/set/early", "value")
        response = connection.getresponse()
        return (response.status, response.getheader("retry-after")) == (503, "1")


def main() -> None:
    ports = iter(free_ports(6))
    servers: list[Server] = []
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        for name in "abc":
            seeds = [server.link for server in servers[:1]]
            servers.append(Server(name, folder, [next(ports), next(ports), *seeds]))
            cleanup.callback(servers[-1].kill)
            if not seeds:
                wait_until("one node alone answers 503", lambda: is_unavailable(servers[0]))
        settle(servers)
        check_contract(*servers)
        check_race(servers)
        for first in range(3):
            check_kill(*servers[first:], *servers[:first])
        servers[0].process.terminate()
        expect(servers[0].process.wait(60), 0)
    print("each process was killed: no value was lost, and none outlived its expiry")


if __name__ == "__main__":
    main()
