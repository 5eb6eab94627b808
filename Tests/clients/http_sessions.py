"""http_sessions.py PROGRAM FOLDER FAULTS [OPTION...]: sessions over HTTP, through faults.

It starts three nodes with the OPTIONs and the key in FOLDER/key, and writes an address of theirs to
FOLDER/seed. A Swift service joins, and writes the cookies of FAULTS + 1 logins to FOLDER/cookies.
During each fault one login is checked, renewed and ended; the last one is only renewed. No write
may be lost or done twice, and no logout undone. The script then creates FOLDER/checked, and ends
its nodes once the service has created FOLDER/finished.
"""

import re
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

ROOT = Path(__file__).resolve().parents[2]
sys.path += [f"{ROOT}/Tests/operations", f"{ROOT}/Benchmarks/Examples/example-logins-python"]

from harness import PATIENCE_S, member_rows, until  # noqa: E402
from http_statuses import ADA, check_statuses, expect  # noqa: E402
from logins import Logins, Sessions  # noqa: E402

# Longer than a closed session stays without the key of its creation. Only a run with many faults
# has such a freeze.
LONG_FREEZE_S = 40


class Cluster:
    def __init__(self, program: str, folder: Path, options: list[str]) -> None:
        self.program, self.folder, self.options = program, folder, options
        self.has_store = "--store" in options
        self.processes: dict[int, subprocess.Popen] = {}
        self.addresses: dict[int, str] = {}
        self.urls = [""] * 3
        self.starts = 0
        self.token = self.make_token(folder / "key")

    def run(self, *words: str | Path) -> str:
        command = [self.program, *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S).stdout

    def make_token(self, key: Path) -> str:
        return self.run("token", "--prefix", "login/", "--key-file", key).strip()

    def start(self, place: int) -> None:
        self.starts += 1
        name = f"n{self.starts if self.has_store else place}"
        command = [self.program, "run", "--name", name, "--key-file", self.folder / "key"]
        command += ["--listen", self.addresses.get(place, "127.0.0.1:0"), "--loops", "1"]
        command += ["--session-http-listen", "127.0.0.1:0", "--log-level", "debug"]
        command += ["--control", self.folder / f"{place}.sock", *self.options]
        if not self.has_store:
            command += ["--data", self.folder / name]
            command += ["--seeds", ",".join(self.addresses.values())] if self.addresses else []
        log = self.folder / f"{self.starts}.log"
        with log.open("w") as output:
            self.processes[place] = subprocess.Popen(command, stdout=output, stderr=output)
        found = until(
            "a start", lambda: re.search(r"^member \S+ at (\S+)\n", log.read_text(), re.M)
        )
        self.addresses[place] = found[1]
        self.urls[place] = re.search(r"^sessions over HTTP at (\S+)", log.read_text(), re.M)[1]

    def await_health(self) -> None:
        def is_healthy(place: int) -> bool:
            rows = member_rows(self.run("members", "--control", self.folder / f"{place}.sock"))
            rows = [row for row in rows if row["state"] == "up" and row["slots"] != "0"]
            return len([row for row in rows if self.has_store or row["voter"] == "yes"]) == 3

        until("three healthy nodes", lambda: all(is_healthy(place) for place in range(3)))

    def client(self, place: int, stays: bool = False) -> Sessions:
        sessions = Sessions([self.urls[place]] if stays else self.urls, self.token, PATIENCE_S)
        sessions.place = place
        return sessions

    def logs(self) -> str:
        return "".join(path.read_text() for path in sorted(self.folder.glob("*.log")))

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()


def create(sessions: Sessions) -> str:
    response = sessions.request("POST", "/v1/sessions", ADA | {"state-max": 1 << 20})
    expect(response.status == 201, f"a creation: {response}")
    return response.headers["Location"]


class Load:
    """Three writers append words to shared sessions by If-Match, and one logs in and out."""

    def __init__(self, cluster: Cluster, pool: ThreadPoolExecutor) -> None:
        self.cluster = cluster
        self.words: dict[str, list[bytes]] = {create(cluster.client(0)): [] for _ in range(6)}
        self.ended: list[str] = []
        self.counts = [0] * 4
        self.stop = threading.Event()
        self.tasks = [pool.submit(self.run, number) for number in range(4)]

    def run(self, number: int) -> None:
        sessions = self.cluster.client(number % 3)
        while not self.stop.wait(0.02):
            if number == 3:
                self.log_in_and_out(sessions)
            elif not self.append(sessions, f"{number}.{self.counts[number]}".encode(), number):
                continue
            self.counts[number] += 1
            sessions.place += self.counts[number] % 4 == 0

    def append(self, sessions: Sessions, word: bytes, number: int) -> bool:
        path = list(self.words)[self.counts[number] % len(self.words)]
        known = set(self.words[path])
        read = sessions.request("GET", path, ADA)
        expect(read.status == 200 and known <= set(read.body.split()), "a read lacks a write")
        put = sessions.request("PUT", path, ADA, read.body + b" " + word, read.headers["ETag"])
        expect(put.status in (204, 412), f"a write: {put}")
        if put.status == 204:
            self.words[path].append(word)
        return put.status == 204

    def log_in_and_out(self, sessions: Sessions) -> None:
        path = create(sessions)
        expect(sessions.request("DELETE", path, ADA).status == 204, "a logout has failed")
        self.ended.append(path)

    def await_progress(self) -> None:
        goals = [count + len(self.words) for count in self.counts]

        def is_reached() -> bool:
            for task in self.tasks:
                if task.done():
                    task.result()
            return all(count >= goal for count, goal in zip(self.counts, goals, strict=True))

        until("progress of all writers", is_reached)

    def verify(self) -> None:
        self.stop.set()
        for task in self.tasks:
            task.result()
        for place in range(3):
            sessions = self.cluster.client(place, stays=True)
            for path, words in self.words.items():
                stored = sessions.request("GET", path, ADA).body.split()
                expect(sorted(stored) == sorted(words), f"stored {stored}, but wrote {words}")
            for path in self.ended[place::3]:
                expect(sessions.request("GET", path, ADA).status == 404, "a logout was undone")
        count = len(self.ended)
        print(f"{sum(map(len, self.words.values()))} writes and {count} logouts have lasted")


class LateWrites:
    """Requests that wait in a frozen node's sockets, while their retries succeed elsewhere."""

    def __init__(self, cluster: Cluster, frozen: int) -> None:
        self.token, self.url = cluster.token, urlsplit(cluster.urls[frozen])
        self.sessions = cluster.client((frozen + 1) % 3, stays=True)
        self.sockets: list[socket.socket] = []
        self.login = self.send_twice("POST", "/v1/sessions").headers["Location"]
        expect(self.sessions.request("DELETE", self.login, ADA).status == 204, "no logout")
        self.kept = create(self.sessions)
        self.send_twice("PUT", self.kept)
        expect(self.sessions.request("PUT", self.kept, ADA, b"later").status == 204, "no write")

    def send_twice(self, method: str, path: str):
        key = str(uuid.uuid4())
        late = socket.create_connection((self.url.hostname, self.url.port), PATIENCE_S)
        self.sockets.append(late)
        late.sendall(
            f"{method} {path}?principal=login/ada HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n"
            f"Authorization: Bearer {self.token}\r\nIdempotency-Key: {key}\r\n\r\nearly".encode()
        )

        def attempt():
            response = self.sessions.attempt(method, path, ADA, b"early", {"Idempotency-Key": key})
            return response.status < 300 and response

        return until("a retry", attempt)

    def verify(self) -> None:
        for late in self.sockets:
            with late:
                expect(late.recv(4096).startswith(b"HTTP/1.1 "), "a late request has no response")
        expect(self.sessions.request("GET", self.login, ADA).status == 404, "a logout was undone")
        expect(self.sessions.request("GET", self.kept, ADA).body == b"later", "a write was undone")


def check_uncertain(cluster: Cluster) -> None:
    """A write to a frozen owner gets 504, and its retry takes effect once."""
    sessions = cluster.client(0, stays=True)

    def attempt() -> bool:
        path, key = create(sessions), {"Idempotency-Key": str(uuid.uuid4())}
        key["If-Match"] = sessions.request("GET", path, ADA).headers["ETag"]
        cluster.processes[1].send_signal(signal.SIGSTOP)
        try:
            first = sessions.attempt("PUT", path, ADA | {"timeout-ms": 20}, b"x", key).status
        except TimeoutError:
            first = 0
        cluster.processes[1].send_signal(signal.SIGCONT)

        def retry() -> bool:
            status = sessions.attempt("PUT", path, ADA, b"x", key).status
            expect(status in (204, 503, 504), f"a retry gets {status}")
            return status == 204

        until("the retry", retry)
        return first == 504

    until("an uncertain write", attempt)


def harm(cluster: Cluster, load: Load, number: int, cookie: str) -> None:
    place, is_freeze = number % 3, number % 2 == 1
    logins = Logins(cluster.client(place))
    expect(logins.check(cookie) is not None, "the service's login is missing")
    expect(logins.check(cookie + "x") is None, "a login passes under another name")
    load.await_progress()
    cluster.processes[place].send_signal(signal.SIGSTOP if is_freeze else signal.SIGKILL)
    late = LateWrites(cluster, place) if is_freeze else None
    expect(logins.renew(cookie) and logins.end(cookie), "a login was lost")
    load.await_progress()
    if late:
        time.sleep(LONG_FREEZE_S if number == 3 else 0)
        cluster.processes[place].send_signal(signal.SIGCONT)
        late.verify()
    else:
        cluster.processes[place].wait()
        cluster.start(place)
    cluster.await_health()
    for node in range(3):
        logins = Logins(cluster.client(node, stays=True))
        expect(logins.check(cookie) is None and not logins.renew(cookie), "a logout was undone")


def check(cluster: Cluster, faults: int) -> None:
    folder = cluster.folder
    for place in range(3):
        cluster.start(place)
    cluster.await_health()
    (folder / "seed.new").write_text(cluster.addresses[0])
    (folder / "seed.new").rename(folder / "seed")
    until("the service's logins", (folder / "cookies").exists)
    cookies = (folder / "cookies").read_text().split()
    (folder / "foreign").write_text("the key of another cluster\n")
    check_statuses(cluster.client(0), cluster.make_token(folder / "foreign"))
    check_uncertain(cluster)
    cluster.await_health()
    with ThreadPoolExecutor(4) as pool:
        load = Load(cluster, pool)
        try:
            for number in range(faults):
                harm(cluster, load, number, cookies[number])
            load.verify()
        finally:
            load.stop.set()
    expect(Logins(cluster.client(0)).renew(cookies[faults], 90 * 86_400), "a login was lost")
    ids = [cookie[:32] for cookie in cookies] + [path[-32:] for path in [*load.words, *load.ended]]
    logs = cluster.logs()
    expect(
        not any(secret in logs for secret in [*ids, cluster.token]), "a log has an ID or a token"
    )
    (folder / "checked").touch()
    until("the service's own checks", (folder / "finished").exists)


def main() -> None:
    cluster = Cluster(sys.argv[1], Path(sys.argv[2]), sys.argv[4:])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the test has ended this script"))
    try:
        check(cluster, int(sys.argv[3]))
    except BaseException:
        print(cluster.logs()[-8_000:], file=sys.stderr)
        raise
    finally:
        cluster.close()


if __name__ == "__main__":
    main()
