"""Readers and writers of topics on three nodes of example-chat-cluster, through kill -9 and a
rolling deploy. With ALOFT_TEST_STORE the cluster is on that PostgreSQL server.

All readers arrive together, and resume at any node as an EventSource does. Writers repeat a line
with its key until it is confirmed. Fails if two readers of a room get different bytes, if those
aren't the confirmed lines under their cursors, or if a living node is declared dead."""

import argparse
import heapq
import http.client
import os
import random
import re
import resource
import selectors
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from films import free_ports

HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
HANDSHAKES_PER_PASS = 1_000
OPENING = re.compile(rb"HTTP/1.1 200 .*?\r\n\r\nretry: (\d+)\nid: (\S+)\n(|.+?\n)\n", re.DOTALL)


class Room:
    def __init__(self, number):
        self.path = f"/rooms/{number}"
        # What the foremost reader has got, and what writers were told: cursors with their lines.
        self.transcript, self.confirmed = bytearray(), []

    def expected(self):
        events = sorted(self.confirmed, key=lambda event: int(event[0].split("-")[1]))
        return "".join(f"id: {cursor}\ndata: {line}\n\n" for cursor, line in events).encode()


class Reader:
    """An EventSource. It asks by HTTP/1.0, so that the stream has no chunks."""

    def __init__(self, trial, number, room):
        self.trial, self.number, self.room, self.node = trial, number, room, number % 3
        self.offset, self.last_id, self.retry = 0, "", 0.5
        self.connect()

    def connect(self):
        self.socket, self.state, self.input = socket.socket(), "connecting", b""
        self.process = self.trial.nodes[self.node]
        self.socket.setblocking(False)
        self.socket.connect_ex((HOSTS[self.node], self.trial.ports[0]))
        self.trial.selector.register(self.socket, selectors.EVENT_WRITE, self)

    def ready(self):
        try:
            if self.state == "connecting":
                self.connected()
                self.ask()
            while data := self.socket.recv(65_536):
                if self.tls:
                    self.decrypt(data)
                else:
                    self.received(self.input + data)
            self.move()
        except (BlockingIOError, ssl.SSLWantReadError):
            pass
        except OSError:
            self.move()

    def connected(self):
        self.socket.getpeername()  # Raises if the connection was refused.
        self.trial.selector.modify(self.socket, selectors.EVENT_READ, self)
        self.state, self.tls = "handshake", None
        if self.trial.tls:
            # A wrapped socket makes two system calls for each record, and would fall behind.
            self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
            self.tls = self.trial.tls.wrap_bio(
                self.incoming, self.outgoing, server_hostname=HOSTS[self.node]
            )

    def ask(self):
        fields = f"Host: chat\r\nLast-Event-ID: {self.last_id}\r\n"
        request = f"GET {self.room.path} HTTP/1.0\r\n{fields}\r\n".encode()
        try:
            if self.tls:
                self.tls.do_handshake()
                self.tls.write(request)
        finally:
            self.socket.sendall(self.outgoing.read() if self.tls else request)
        self.state = "asking"

    def decrypt(self, data):
        self.incoming.write(data)
        if self.state == "handshake":
            self.ask()
        records = [self.input]
        try:
            while self.incoming.pending:
                if not (record := self.tls.read(16_384)):
                    raise ConnectionResetError
                records.append(record)
        finally:
            self.received(b"".join(records))

    def received(self, data):
        self.input = data
        if self.state == "asking":
            self.trial.require(b"HTTP/1.1 200".startswith(data[:12]), f"refused: {data[:200]}")
            if not (opening := OPENING.match(data)):
                return
            expected = b"" if self.last_id else b"event: cursor\ndata:\n"
            self.trial.require(opening[3] == expected, f"a stream begins with {opening[3]}")
            self.retry, self.last_id = int(opening[1]) / 1_000, opening[2].decode()
            self.state, data = "open", data[opening.end() :]
        whole, end, self.input = data.rpartition(b"\n\n")
        if not (events := (whole + end).replace(b":\n\n", b"")):
            return
        known = self.room.transcript[self.offset : self.offset + len(events)]
        self.trial.require(events.startswith(known), "two readers have got different events")
        self.room.transcript += events[len(known) :]
        self.offset += len(events)
        self.last_id = events[events.rindex(b"id: ") + 4 :].split()[0].decode()

    def move(self):
        trial = self.trial
        if self.state == "open":
            trial.expect_in_time(self.process in trial.stopped, "a living node has ended a stream")
            trial.resumptions += 1
        elif self.state != "connecting" and self.process not in trial.stopped:
            trial.has_missed_deadline = True
        if self.socket.fileno() >= 0:
            trial.selector.unregister(self.socket)
        self.socket.close()
        self.state, self.node = "away", (self.node + random.choice([1, 2])) % 3
        heapq.heappush(trial.waiting, (time.monotonic() + self.retry, self.number))


class Writer(threading.Thread):
    def __init__(self, trial, number, room):
        super().__init__(daemon=True)
        self.trial, self.number, self.room, self.count = trial, number, room, 0
        self.start()

    def run(self):
        options = self.trial.options
        while not self.trial.is_ending.wait(random.uniform(0, 2 * options.writers / options.rate)):
            line = f"{self.number}-{self.count}"
            # Some are sent twice, as if the confirmation had been lost.
            cursors = {self.publish(line) for _ in range(random.choice([1, 1, 1, 2]))}
            self.room.confirmed += [(cursor, line) for cursor in cursors]
            self.count += 1

    def publish(self, line):
        while True:
            address, tls = (random.choice(HOSTS), self.trial.ports[0]), self.trial.tls
            link = (
                http.client.HTTPSConnection(*address, timeout=30, context=tls)
                if tls
                else http.client.HTTPConnection(*address, timeout=30)
            )
            try:
                link.request("POST", self.room.path, line, {"Idempotency-Key": line})
                if (answer := link.getresponse()).status == 200:
                    return answer.read().decode()
            except (OSError, http.client.HTTPException):
                pass
            finally:
                link.close()
            time.sleep(0.05)


def make_certificate(folder):
    """One file with a self-signed certificate and its key."""
    path, key = folder / "chat.pem", folder / "key.pem"
    names = ",".join(f"IP:{host}" for host in HOSTS)
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=chat"
    subprocess.run(
        [*command.split(), "-addext", f"subjectAltName={names}", "-keyout", key, "-out", path],
        check=True,
        capture_output=True,
    )
    path.write_text(path.read_text() + key.read_text())
    return path


class Trial:
    """The nodes, and their clients."""

    def __init__(self, options, folder):
        self.options, self.folder, self.tls = options, folder, None
        self.environment = dict(os.environ)
        if store := os.environ.get("ALOFT_TEST_STORE"):
            self.environment["CHAT_STORE"] = store
        if not options.plain:
            self.environment["CHAT_CERTIFICATE"] = certificate = make_certificate(folder)
            self.tls = ssl.create_default_context(cafile=certificate)
            # The system may prefer a slow curve, and Debian 12's Python can't ask for X25519.
            self.tls.set_ecdh_curve(options.curve)
        self.nodes, self.numbers, self.stopped = {}, {}, set()
        # The cluster's numbers of the nodes that may be declared dead at present.
        self.mortal = set()
        self.readers, self.writers, self.waiting, self.resumptions = [], [], [], 0
        self.selector, self.is_ending = selectors.DefaultSelector(), threading.Event()
        self.log, self.judged = folder / "log", 0
        self.has_missed_deadline = False
        self.ports = free_ports(2)

    def start_node(self, index):
        with open(self.log, "a") as log:
            before = log.tell()
            command = [self.options.program.resolve(), *map(str, [index + 1, *self.ports])]
            self.nodes[index] = subprocess.Popen(
                command, cwd=self.folder, env=self.environment, stderr=log
            )

        def serves():
            return re.search(rb"node (\d+) serves", self.log.read_bytes()[before:])

        self.wait(f"{HOSTS[index]} serves", serves)
        self.numbers[index] = serves()[1]

    def require(self, is_so, fault):
        if not is_so:
            sys.exit(f"{self.log.read_text()}FAILED: {fault}")

    def expect_in_time(self, is_so, fault):
        """For what also fails when other programs take the processors away."""
        self.require(is_so or self.options.shared, fault)
        if not is_so:
            print(f"  note: {fault}")

    def check(self):
        ended = {node for node in self.nodes.values() if node.poll() is not None}
        self.require(ended <= self.stopped, "a node has ended by itself")
        news = self.log.read_bytes()[self.judged :]
        self.judged += len(news)
        dead = set(re.findall(rb"node (\d+) is declared dead", news))
        self.expect_in_time(dead <= self.mortal, "a living node was declared dead")

    def serve_readers(self):
        """One thread plays all readers. On a slow machine their handshakes together outlast the
        nodes' deadline, and would at each retry. From then on, begun handshakes come first."""
        ready = [key.data for key, _ in self.selector.select(0)]
        if self.has_missed_deadline:
            begun = [reader for reader in ready if reader.state in ("handshake", "asking")]
            new = [reader for reader in ready if reader.state == "connecting"]
            ready = (begun + new[:HANDSHAKES_PER_PASS]) or ready
        for reader in ready:
            reader.ready()

    def wait(self, what, is_so):
        """Serves the readers meanwhile."""
        since = time.monotonic()
        while not is_so():
            self.require(time.monotonic() < since + self.options.patience, f"timed out: {what}")
            time.sleep(0.02)
            self.serve_readers()
            while self.waiting and self.waiting[0][0] <= time.monotonic():
                self.readers[heapq.heappop(self.waiting)[1]].connect()
            self.check()
        print(f"{what}: after {time.monotonic() - since:.1f} s", flush=True)

    def goes_on(self):
        counts = {writer: writer.count for writer in self.writers}
        self.wait(
            "  all read, and each writer has another line",
            lambda: (
                all(writer.count > count for writer, count in counts.items())
                and all(r.state == "open" and r.process not in self.stopped for r in self.readers)
            ),
        )
        self.serve_readers()  # A stream that has ended is noticed before its node is stopped.

    def restart(self, index, how):
        node = self.nodes[index]
        self.stopped.add(node)
        self.mortal.add(self.numbers[index])
        node.send_signal(how)
        self.wait(f"{HOSTS[index]} has ended by {how.name}", lambda: node.poll() is not None)
        self.require(how == signal.SIGKILL or node.returncode == 0, "a node has failed to stop")
        self.goes_on()
        self.start_node(index)
        self.goes_on()
        self.mortal -= set(self.numbers.values())

    def run(self):
        options = self.options
        for index in range(3):
            self.start_node(index)
        rooms = [Room(number) for number in range(options.rooms)]
        self.readers = [Reader(self, n, rooms[n // 3 % len(rooms)]) for n in range(options.readers)]
        self.writers = [Writer(self, n, rooms[n % len(rooms)]) for n in range(options.writers)]
        self.goes_on()
        # Each node in turn, so that the leader and each topic's owner are among them.
        for how in (signal.SIGKILL, signal.SIGTERM):
            for index in range(3):
                self.restart(index, how)
        self.is_ending.set()
        self.wait("all lines are confirmed", lambda: not any(w.is_alive() for w in self.writers))
        expected = {room: room.expected() for room in rooms}
        self.wait(
            "all have the last line",
            lambda: all(reader.offset >= len(expected[reader.room]) for reader in self.readers),
        )
        for room in rooms:
            self.require(room.transcript == expected[room], "readers have other lines than writers")
        lines = sum(writer.count for writer in self.writers)
        self.require(lines == sum(len(room.confirmed) for room in rooms), "a key has two cursors")
        deliveries = sum(len(reader.room.confirmed) for reader in self.readers)
        print(f"{lines} lines, {deliveries} deliveries, {self.resumptions} resumed streams")

    def end(self):
        for node in self.nodes.values():
            node.kill()
            node.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the path of example-chat-cluster")
    parser.add_argument("--readers", type=int, default=10_000)
    parser.add_argument("--writers", type=int, default=100)
    parser.add_argument("--rooms", type=int, default=20, help="fewer mean more deliveries")
    parser.add_argument("--rate", type=float, default=50, help="lines a second, of all writers")
    parser.add_argument(
        "--shared", action="store_true", help="on a busy machine: only note nodes taken for dead"
    )
    parser.add_argument("--plain", action="store_true", help="without TLS")
    parser.add_argument(
        "--curve", default="prime256v1", help="of the key exchange; secp384r1 overloads the nodes"
    )
    parser.add_argument("--patience", type=float, default=120, help="seconds for each step")
    options = parser.parse_args()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory(prefix="aloft-chat-") as folder:
        trial = Trial(options, Path(folder))
        try:
            trial.run()
        finally:
            trial.end()
    print("ok")


if __name__ == "__main__":
    main()
