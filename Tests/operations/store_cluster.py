"""The nodes of store.py, each in a network namespace, and their clients."""

import contextlib
import http.client
import itertools
import os
import re
import secrets
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import PATIENCE_S, ROOT, Client, Wrong, until
from store_servers import FOLDER, SECRET, private_file, run, spawn
from upgrade import Writer

HUB = "10.78.0.254"
# Clients know the first three places.
DOORS = [f"10.78.0.{place}:7100" for place in (1, 2, 3)]
SERVING = "accepting: the store is in reach"
RELAXED = "--timing=relaxed"


def expect(condition, what):
    if not condition:
        raise Wrong(what)


def network_space(place):
    """The name of the namespace that has the address 10.78.0.PLACE."""
    space = f"place{place}"
    if not os.path.exists(f"/run/netns/{space}"):
        run("ip", "netns", "add", space)
        run(*f"ip link add {space} type veth peer name wire netns {space}".split())
        run("ip", "link", "set", space, "master", "hub", "up")
        run("ip", "-n", space, "address", "add", f"10.78.0.{place}/24", "dev", "wire")
        run("ip", "-n", space, "link", "set", "wire", "up")
        run("ip", "-n", space, "link", "set", "lo", "up")
    return space


def fetch(host, port, path):
    """The status and text of a page; 0 if nobody answers."""
    connection = http.client.HTTPConnection(host, port, timeout=PATIENCE_S)
    with contextlib.closing(connection), contextlib.suppress(OSError):
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode().strip()
    return 0, ""


class Node:
    """A process with a new name and no files, at one of the network's places."""

    def __init__(self, cluster, name, place, words, environment):
        self.cluster, self.name, self.place = cluster, name, place
        self.host, self.space = f"10.78.0.{place}", network_space(place)
        command = ["ip", "netns", "exec", self.space, cluster.program, "run", "--key-file=key"]
        command += [f"--name={name}", f"--control={FOLDER}/{name}.sock", "--connections=100"]
        command += [f"--listen={self.host}:7000", f"--session-listen={self.host}:7100"]
        command += [f"--metrics-listen={self.host}:9464"]
        command += ["--plaintext-off-loopback", f"--join-within={PATIENCE_S}s", *words]
        self.control = f"--control={FOLDER}/{name}.sock"
        self.process = spawn(name, *command, env=os.environ | environment)

    def ip(self, *words):
        run("ip", "-n", self.space, *words)

    def ask(self, command):
        self.cluster.check_alive()
        words = [self.cluster.program, command, self.control]
        return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S).stdout

    def status(self, key):
        return dict(line.partition(" ")[::2] for line in self.ask("status").splitlines()).get(key)

    def members(self):
        head, *rows = [line.split() for line in self.ask("members").splitlines()] or [[]]
        return [dict(zip(head, row, strict=False)) for row in rows]

    def page(self, path):
        self.cluster.check_alive()
        return fetch(self.host, 9464, path)

    def metric(self, name):
        line = rf"^{name}(?:{{.*}})? (\S+)"
        return float(until(name, lambda: re.search(line, self.page("/metrics")[1], re.M))[1])

    def has_ended(self):
        return self.process.poll() is not None

    def log(self):
        return (FOLDER / f"{self.name}.log").read_text()

    def says(self, text):
        until(
            f"{self.name} says `{text}`", lambda: self.cluster.check_alive() or text in self.log()
        )
        return self

    def serves(self):
        return self.says(SERVING)

    def kill(self):
        self.process.kill()
        self.wait()

    def stop(self):
        self.process.terminate()
        expect(self.wait() == 0, f"{self.name} hasn't stopped cleanly")

    def wait(self):
        self.cluster.nodes.remove(self)
        return self.process.wait(PATIENCE_S)


class Cluster:
    def __init__(self, programs, is_long):
        self.programs, self.program, self.is_long = programs, programs / "aloft-node", is_long
        self.nodes, self.words, self.numbers = [], [], itertools.count()
        run("mount", "-t", "tmpfs", "none", "/run")
        FOLDER.mkdir()
        shutil.chown(FOLDER, "nobody")
        os.chdir(FOLDER)
        os.environ["HOME"] = str(FOLDER)
        run("ip", "link", "set", "lo", "up")
        run(*"ip link add hub address 02:00:00:00:00:01 up type bridge".split())
        run("ip", "address", "add", f"{HUB}/24", "dev", "hub")
        private_file("key", secrets.token_hex(32))
        self.token = run(self.program, "token", "--principal=writer", "--key-file=key")

    def launch(self, *words, **environment):
        place = min(set(range(1, 250)) - {node.place for node in self.nodes})
        node = Node(self, f"n{next(self.numbers)}", place, words or self.words, environment)
        self.nodes.append(node)
        return node

    def found(self, directory, *words):
        """The first node on the embedded log."""
        run(self.program, "init", f"--data={directory}")
        return self.launch(f"--data={directory}", *words)

    def start(self, store, *words, count=3):
        self.words = [f"--store={store}", *words]
        for _ in range(count):
            self.launch()
        self.wait_for_owners()

    def stop_all(self):
        for node in list(self.nodes):
            node.stop()

    def restart_ended(self):
        """As a supervisor does."""
        for node in [node for node in self.nodes if node.has_ended()]:
            node.wait()
            self.launch()

    def replace_all(self):
        former = list(self.nodes)
        for node in former:
            node.process.kill()
        for node in former:
            node.wait()
        for _ in former:
            self.launch()
        self.wait_for_owners()

    def wait_for_owners(self, nodes=None):
        """Until these nodes, by default all, agree that they have all slots."""
        nodes = nodes or self.nodes
        names = {node.name for node in nodes}

        def agrees(node):
            owners = {row["name"] for row in node.members() if row["slots"] != "0"}
            return owners == names and node.status("accepting") == "yes"

        until(f"{sorted(names)} have the slots", lambda: all(map(agrees, nodes)))

    def leader(self):
        return until("a leader", lambda: [n for n in self.nodes if n.status("leader") == n.name])[0]

    def says(self, text):
        until(f"a node says `{text}`", lambda: any(text in node.log() for node in self.nodes))

    def check_alive(self):
        for node in self.nodes:
            expect(node.process.poll() is None, f"{node.name} has ended by itself")

    def check_logs(self):
        for log in FOLDER.glob("n*.log"):
            expect(SECRET not in log.read_text(), f"{log.name} has the password")

    def show_logs(self):
        for log in sorted(FOLDER.glob("*.log"), key=os.path.getmtime)[-6:]:
            for line in log.read_text(errors="replace").splitlines()[-7:]:
                print(f"{log.name}: {line}", flush=True)

    def compile(self, source, *flags):
        binary = FOLDER / os.path.basename(source).removesuffix(".c")
        if not binary.exists():
            library = [f"-L{self.programs}", "-lAloftNodeC", f"-Wl,-rpath,{self.programs}"]
            run("cc", "-o", binary, ROOT / source, f"-I{ROOT}/include", *flags, *library)
        return binary

    def connect(self):
        # That program has no option for plain text.
        source = FOLDER / "sessions.c"
        if not source.exists():
            text = (ROOT / "Tests/Released/sessions.c").read_text()
            flags = ".flags = ALOFT_PLAINTEXT_OFF_LOOPBACK"
            source.write_text(text.replace(".silence_ms", f"{flags}, .silence_ms"))
        return Client(self.compile(source), DOORS, self.token)

    @contextlib.contextmanager
    def attached(self, *words):
        """Sessions with a short idle timeout, which must outlast the block."""
        program = self.compile("Tests/operations/store-attached.c", "-Wall", "-Werror")
        process = subprocess.Popen(
            [program, *(words or ["client", self.token, *DOORS])],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        expect(process.stdout.readline() == b"attached\n", "the C program hasn't attached")
        yield
        process.stdin.close()
        expect(process.wait(PATIENCE_S) == 0, "an attached session has ended, or gets no event")

    @contextlib.contextmanager
    def load(self):
        """Clients write throughout. Then new nodes must find all that was acknowledged, once."""
        with self.connect(), ThreadPoolExecutor(Load.WRITERS) as pool:
            load = Load(self, pool)
            try:
                load.goes_on()
                yield load
                load.goes_on()
            finally:
                load.is_over.set()
        self.check_alive()
        self.replace_all()
        load.verify()


class PacedWriter(Writer):
    def __init__(self):
        super().__init__()
        self.times = []

    def write(self, client, session, number):
        super().write(client, session, number)
        if len(self.times) < self.acknowledged:
            self.times.append(time.monotonic())
        time.sleep(0.01)


class Load:
    WRITERS = 6

    def __init__(self, cluster, pool):
        self.cluster, self.is_over = cluster, threading.Event()
        self.writers = [PacedWriter() for _ in range(self.WRITERS)]
        self.runs = [pool.submit(each.run, cluster.connect, self.is_over) for each in self.writers]

    def goes_on(self):
        goals = {writer: writer.acknowledged + 10 for writer in self.writers}

        def is_reached():
            self.cluster.check_alive()
            for each in self.runs:
                expect(not each.done() or each.result(), "a writer has ended")
            return all(writer.acknowledged >= goal for writer, goal in goals.items())

        until("writes go on", is_reached)

    def waits_since(self, moment):
        """For each writer, the seconds until its next acknowledged write."""
        return [next(at for at in each.times if at > moment) - moment for each in self.writers]

    def verify(self):
        with self.cluster.connect() as client:
            for writer, each in zip(self.writers, self.runs, strict=True):
                each.result()
                for session in writer.sessions:
                    until("a read", lambda w=writer, s=session: w.verify(client, s))
        print(f"  {sum(each.acknowledged for each in self.writers)} writes, none lost or doubled")
