"""What sessions cost on PostgreSQL, by the number of nodes: `script/measure store`."""

import argparse
import contextlib
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

STORE: str = os.environ["ALOFT_TEST_STORE"]
STATE_BYTES = 200
WRITERS = 1000


def sql(statement: str) -> str:
    return subprocess.check_output(["psql", "-XqAtc", statement, STORE], text=True).strip()


def cpu_seconds(pids: list[int]) -> float:
    """With that of their children which have ended."""
    ticks = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def database_cpu_seconds() -> float:
    server = int(sql("select pg_read_file('postmaster.pid')").split()[0])
    workers = sql("select pid from pg_stat_activity").split()
    return cpu_seconds([server, *map(int, workers)])


def wal_bytes() -> int:
    return int(sql("select pg_current_wal_lsn() - '0/0'"))


class Cluster:
    """Processes of `aloft-bench role-node`, whose writers each wait for their last response."""

    def __init__(self, bench: str, count: int, store: bool = True):
        self.bench, self.count, self.store = bench, count, store
        self.folder = tempfile.TemporaryDirectory(prefix="aloft-store-")
        self.schema: str = Path(self.folder.name).name
        self.nodes: list[subprocess.Popen] = []

    def __enter__(self) -> "Cluster":
        environment = os.environ | ({"ALOFT_BENCH_STORE": STORE} if self.store else {})
        seed: list[str] = []
        for number in range(self.count):
            words = [self.bench, "role-node", f"n{number}", "--timing", "relaxed", *seed]
            words += ["--data", f"{self.folder.name}/n{number}"]
            pipe = subprocess.PIPE
            node = subprocess.Popen(words, stdin=pipe, stdout=pipe, text=True, env=environment)
            self.nodes.append(node)
            seed = ["--seed", self.response(node, "ready")[0]]
        self.order(f"settled {self.count}", "settled")
        return self

    def __exit__(self, *_) -> None:
        for node in self.nodes:
            node.kill()
            node.wait()
        self.folder.cleanup()
        if self.store:
            sql(f'set client_min_messages = warning; drop schema "{self.schema}" cascade')

    @staticmethod
    def response(node: subprocess.Popen, word: str) -> list[str]:
        for line in node.stdout:
            first, *rest = line.split()
            if first == word:
                return rest
        sys.exit(f"a node has ended before it said `{word}`")

    def order(self, line: str, word: str) -> list[list[str]]:
        for node in self.nodes:
            print(line, file=node.stdin, flush=True)
        return [self.response(node, word) for node in self.nodes]

    def write(self, kind: str, count: int, writers_each: int) -> float:
        """Returns the writes a second."""
        done = self.order(f"{kind} {count // self.count} {writers_each} {STATE_BYTES}", "did")
        if failures := sum(int(words[4]) for words in done):
            sys.exit(f"{failures} of {count} {kind} have failed")
        began, ended = min(int(words[0]) for words in done), max(int(words[1]) for words in done)
        return count / (ended - began) * 1e9

    def resident_mb(self) -> list[float]:
        texts = [Path(f"/proc/{node.pid}/status").read_text() for node in self.nodes]
        return [int(re.search(r"RssAnon:\s+(\d+)", text)[1]) / 1e3 for text in texts]

    def costs(self) -> tuple[float, float, int]:
        return cpu_seconds([node.pid for node in self.nodes]), database_cpu_seconds(), wal_bytes()


def curves(bench: str, sessions: int) -> None:
    """With enough writes for a whole round of images."""
    print("nodes  largest node MB  writes/s  nodes us  database us  WAL bytes")
    for count in (1, 3, 5, 9):
        with Cluster(bench, count) as cluster:
            empty = cluster.resident_mb()
            cluster.write("creates", sessions, WRITERS)
            before, writes = cluster.costs(), 4 * sessions
            rate = cluster.write("updates", writes, WRITERS)
            own, server, wal = (
                (b - a) / writes for a, b in zip(before, cluster.costs(), strict=True)
            )
            memory = max(b - a for a, b in zip(empty, cluster.resident_mb(), strict=True))
            print(f"{count:5} {memory:16.0f} {rate:9.0f} {own * 1e6:9.1f}", end="")
            print(f"{server * 1e6:13.1f} {wal:10.0f}", flush=True)


def plain_updates(sessions: int, pool: int) -> float:
    """The most that a service can do with one prepared UPDATE a request: pgbench does no more."""
    script = f"\\set id random(1, {sessions})\n"
    script += f"update plain set state = '{'y' * STATE_BYTES}' where id = :id;\n"
    words = ["pgbench", "-n", "-M", "prepared", "-c", str(pool), "-T", "3", "-f", "-", STORE]
    report = subprocess.check_output(words, input=script, text=True)
    return float(re.search(r"tps = ([\d.]+)", report)[1])


def peers(bench: str, sessions: int) -> None:
    sql("create table plain (id int primary key, state bytea) with (fillfactor = 70)")
    sql(f"insert into plain select generate_series(1, {sessions}), '{'x' * STATE_BYTES}'")
    print("writes/s of 1,000 writers: store  embedded log  UPDATE, best pool of 8, 32 and 90")
    for _ in range(3):
        rates: list[float] = []
        for store in (True, False):
            with Cluster(bench, 3, store) as cluster:
                cluster.write("creates", sessions, WRITERS // 3)
                rates.append(cluster.write("updates", 8 * sessions, WRITERS // 3))
        rates.append(max(plain_updates(sessions, pool) for pool in (8, 32, 90)))
        print("{:32.0f} {:13.0f} {:7.0f}".format(*rates), flush=True)


def steady(bench: str, sessions: int, minutes: int, rate: int) -> None:
    """Fails if the tables are a fifth larger in the last minute than in the second."""
    sizes: list[float] = []
    print("minute  writes/s  WAL bytes  largest size, MB")
    with Cluster(bench, 3) as cluster:
        cluster.write("creates", sessions, WRITERS)
        began = time.monotonic()
        for minute in range(1, minutes + 1):
            writes, logged, largest = 0, wal_bytes(), 0
            while (now := time.monotonic()) < began + 60 * minute:
                cluster.write("updates", rate, WRITERS)
                writes += rate
                largest = max(largest, int(sql("select pg_database_size(current_database())")))
                time.sleep(max(0, now + 1 - time.monotonic()))
            sizes.append(largest / 1e6)
            each = (wal_bytes() - logged) / writes
            print(f"{minute:6} {writes / 60:9.0f} {each:10.0f} {sizes[-1]:17.0f}", flush=True)
    if sizes[-1] > 1.2 * sizes[1]:
        sys.exit("the tables still grow")


def main() -> None:
    parser = argparse.ArgumentParser(prog="script/measure store", description=__doc__)
    parser.add_argument("--bench", required=True, help=argparse.SUPPRESS)
    parser.add_argument("part", choices=["curves", "peers", "steady"])
    parser.add_argument("--sessions", type=int, help="default: 1,000,000 for curves, else 100,000")
    parser.add_argument("--minutes", type=int, default=10, choices=range(4, 1441), metavar="N")
    parser.add_argument("--rate", type=int, default=50_000, help="the most writes a second")
    options = parser.parse_args()
    if options.part == "curves":
        curves(options.bench, options.sessions or 1_000_000)
    elif options.part == "peers":
        peers(options.bench, options.sessions or 100_000)
    else:
        steady(options.bench, options.sessions or 100_000, options.minutes, options.rate)


if __name__ == "__main__":
    main()
