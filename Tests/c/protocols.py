"""protocols.py broker|frames PROGRAM: tries the MQTT example, or the server of CONNECTIONS.md."""

import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from typing import IO

LIMIT_S: int = 100


class Server:
    def __init__(self, program: str, stack: ExitStack) -> None:
        self.stack = stack
        self.process = self.start([program, "127.0.0.1:0"], stderr=subprocess.STDOUT)
        self.port = int(self.process.stdout.readline().split()[-1])

    def start(self, command: list[str], **options: object) -> subprocess.Popen:
        process = subprocess.Popen(command, **{"stdout": subprocess.PIPE, **options})
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def file(self, content: bytes) -> IO[bytes]:
        file = self.stack.enter_context(tempfile.TemporaryFile())
        file.write(content)
        file.seek(0)
        return file

    def tool(self, words: str, **options: object) -> subprocess.Popen:
        return self.start(f"mosquitto_{words} -h 127.0.0.1 -p {self.port}".split(), **options)

    def publish(self, words: str) -> None:
        assert self.tool(f"pub {words}").wait() == 0

    def subscribe(self, words: str, count: int) -> subprocess.Popen:
        """The retained message shows that it has subscribed."""
        subscriber = self.tool(f"sub -t ready {words} -C {count + 1}")
        assert subscriber.stdout.readline().endswith(b"yes\n")
        return subscriber

    def dial(self, sent: bytes = b"") -> socket.socket:
        peer = self.stack.enter_context(socket.create_connection(("127.0.0.1", self.port)))
        peer.sendall(sent)
        return peer

    def connect(self, name: bytes, keep_alive_s: int = 0) -> socket.socket:
        head = string(b"MQTT") + bytes([4, 6, 0, keep_alive_s])
        peer = self.dial(packet(0x10, head + string(name) + string(b"wills") + string(name)))
        expect(peer, b"\x20\2\0\0")
        return peer

    def await_log(self, text: str) -> None:
        assert any(text.encode() in line for line in self.process.stdout), text


def string(text: bytes) -> bytes:
    return len(text).to_bytes(2, "big") + text


def packet(kind: int, body: bytes) -> bytes:
    return bytes([kind, len(body)]) + body


def expect(peer: socket.socket, wanted: bytes) -> None:
    got = peer.recv(len(wanted) or 1, socket.MSG_WAITALL)
    assert got == wanted, (got[:50], wanted[:50])


def join(peer: socket.socket, topic: bytes) -> None:
    peer.sendall(packet(0x82, b"\0\1" + string(topic) + b"\0"))
    expect(peer, b"\x90\3\0\1\0")


def topics(server: Server) -> None:
    subscriber = server.subscribe("-v -t a/+/c -t b/# -t +/x", 4)
    for topic in ["a/b", "a/b/c/d", "bb", "$SYS/x", "a//c", "b", "b/c/d", "/x"]:
        server.publish(f"-t {topic} -m m -q {1 + len(topic) % 2}")
    assert sorted(subscriber.stdout) == [b"/x m\n", b"a//c m\n", b"b m\n", b"b/c/d m\n"]
    server.publish("-t gone -m m -r -q 1")
    server.publish("-t gone -n -r -q 1")
    peer = server.connect(b"leaver")
    join(peer, b"gone")
    peer.sendall(packet(0xA2, b"\0\2" + string(b"gone")) + packet(0x30, string(b"gone")))
    peer.sendall(b"\xc0\0\xe0\0")
    expect(peer, b"\xb0\2\0\2\xd0\0")
    expect(peer, b"")


def ends(server: Server) -> None:
    subscriber = server.subscribe("-t wills", 2)
    first = server.connect(b"twice")
    server.connect(b"twice").sendall(b"\xe0\0")
    expect(first, b"")
    began = time.monotonic()
    expect(server.connect(b"silent", keep_alive_s=1), b"")
    assert time.monotonic() - began >= 1.5
    assert sorted(subscriber.stdout) == [b"silent\n", b"twice\n"]
    for wrong in [b"\x30\0", b"\x30\3\0\1#", b"\x82\4\0\1\0\7", b"\x10\0"]:
        peer = server.connect(b"wrong")
        peer.sendall(wrong)
        expect(peer, b"")


def repeats(server: Server) -> None:
    peer = server.connect(b"repeater")
    join(peer, b"once")
    body = string(b"once") + b"\0\7"
    for _ in range(2):
        peer.sendall(packet(0x34, body) + packet(0x3C, body) + b"\x62\2\0\7")
        expect(peer, packet(0x30, string(b"once")) + b"\x50\2\0\7" * 2 + b"\x70\2\0\7")
    peer.close()


def crowd(server: Server) -> None:
    """Each publisher has one message of twice a queue's size."""
    subscriber = server.connect(b"reader")
    join(subscriber, b"big")
    large = b"\x30\x80\x80\x80\1" + string(b"big").ljust(1 << 21)
    publishers = [server.connect(b"%d" % k) for k in range(50)]
    for part in (large[:-1], large[-1:]):
        for publisher in publishers:
            publisher.sendall(part)
    for publisher in publishers:
        expect(subscriber, large)
        publisher.close()
    subscriber.close()


def flood(server: Server, has_stuck: bool) -> None:
    """Eight publishers, and a subscriber whose output is read at 16 MB a second at most."""
    subscriber = server.subscribe("-t flood/#", 8 * 3000)
    if has_stuck:
        stuck = server.connect(b"stuck")
        join(stuck, b"flood/+")
    inputs = [
        server.file(b"".join(b"%d %d %s\n" % (k, n, b"x" * 1000) for n in range(3000)))
        for k in range(8)
    ]
    publishers = [server.tool(f"pub -t flood/{k} -l", stdin=inputs[k]) for k in range(8)]
    counts, last, pause = [0] * 8, time.monotonic(), 0.0
    for line in subscriber.stdout:
        sender, number = map(int, line.split()[:2])
        assert number == counts[sender], (sender, number, counts)
        counts[sender] += 1
        if number % 16 == 0:
            time.sleep(0.001)
        pause = max(pause, time.monotonic() - last)
        last = time.monotonic()
    assert counts == [3000] * 8, counts
    assert all(publisher.wait() == 0 for publisher in publishers)
    print(f"24000 messages arrived; the longest pause was {pause:.2f} s")
    if has_stuck:
        # Not by the stall time-out. The simulator checks the exact second.
        server.await_log(f"dropped 127.0.0.1:{stuck.getsockname()[1]}: no buffer space")
        assert pause < 15, pause


def broker(server: Server) -> None:
    server.publish("-t ready -m yes -r -q 1")
    topics(server)
    ends(server)
    repeats(server)
    crowd(server)
    flood(server, has_stuck=False)
    flood(server, has_stuck=True)


def frames(server: Server) -> None:
    peer = server.dial(b"\0\5hello\0\0\0\5hel")
    expect(peer, b"\0\5hello\0\0")
    expect(peer, b"")
    server.await_log(f"127.0.0.1:{peer.getsockname()[1]}: closed")


def give_up(*_: object) -> None:
    raise TimeoutError(f"no end after {LIMIT_S} s")


def main() -> None:
    signal.signal(signal.SIGALRM, give_up)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    signal.alarm(LIMIT_S)
    with ExitStack() as stack:
        server = Server(sys.argv[2], stack)
        {"broker": broker, "frames": frames}[sys.argv[1]](server)
        server.process.terminate()
        said = server.process.communicate()[0].decode()
        assert server.process.returncode == 0, said
    print(f"{sys.argv[1]}: ok")


if __name__ == "__main__":
    main()
