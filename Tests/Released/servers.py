"""Clusters of MCP servers as processes, and their clients: what tasks.py and gateways.py share."""

import http.client
import itertools
import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import archives

IP = "127.83.0.1"
# The folders of an archive. Three nodes admit ann and bob by their tokens; one admits anyone.
# The gateways of config-three read a file of servers, and serve one of them at its own path.
CLUSTERS = ["libraft-three", "aloft-three", "libraft-one", "aloft-one", "config-three"]
# For what takes a second or two: only a fault makes anybody wait for so long.
PATIENCE_S = 120


class Wrong(Exception):
    """An answer that isn't the promised one."""


class Unavailable(Wrong):
    """The cluster has no majority for now, and says so."""


def expect(what, found, expected):
    """Objects may have more members than they had."""
    if not covers(found, expected):
        raise Wrong(f"{what}: {json.dumps(found)} in place of {json.dumps(expected)}")


def covers(found, expected):
    if isinstance(expected, dict):
        return isinstance(found, dict) and all(
            key in found and covers(found[key], value) for key, value in expected.items()
        )
    if isinstance(expected, list):
        is_as_long = isinstance(found, list) and len(found) == len(expected)
        return is_as_long and all(map(covers, found, expected))
    return found == expected


def until(what, attempt):
    """The first result that is something."""
    end, reason = time.monotonic() + PATIENCE_S, ""
    while time.monotonic() < end:
        try:
            if result := attempt():
                return result
        except Unavailable as error:
            reason = f": {error}"
        time.sleep(0.05)
    raise Wrong(f"{what}: not within {PATIENCE_S} s{reason}")


class Cluster:
    """The processes of one folder. `command(cluster, node, seed)` says how each is started."""

    def __init__(self, folder, first_port, command):
        self.folder, self.command, self.processes = folder, command, {}
        self.engine, size = folder.name.split("-")
        self.nodes = ["a", "b", "c"] if size == "three" else ["s"]
        self.principals = ["ann", "bob"] if size == "three" else [None]
        self.first_port = first_port + 10 * CLUSTERS.index(folder.name)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.stop()
        for log in sorted(self.folder.glob("*.log")):
            if failure:
                for line in log.read_text(errors="replace").splitlines()[-5:]:
                    print(f"{self.folder.name}/{log.name}: {line}", file=sys.stderr)
            log.unlink()

    def address(self, node):
        return f"{IP}:{self.first_port + self.nodes.index(node)}"

    def http_address(self, node):
        return f"{IP}:{self.first_port + 5 + self.nodes.index(node)}"

    def start(self, is_new=False):
        for node in self.nodes:
            seed = self.address(self.nodes[0]) if is_new and node != self.nodes[0] else None
            with open(self.folder / f"{node}.log", "ab") as log:
                self.processes[node] = subprocess.Popen(
                    self.command(self, node, seed),
                    cwd=self.folder,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                )
            if is_new:
                self.wait(node)
        for node in self.nodes:
            self.wait(node)

    def wait(self, node):
        def listens():
            if (status := self.processes[node].poll()) is not None:
                raise Wrong(f"{node} has ended by itself, with status {status}")
            with socket.socket() as probe:
                return probe.connect_ex((IP, int(self.http_address(node).split(":")[1]))) == 0

        until(f"{node} listens", listens)

    def stop(self, gently=()):
        """All at once, so that no node takes over what another one has left."""
        for node in gently:
            self.processes[node].terminate()
            self.processes[node].wait(PATIENCE_S)
        for how in signal.SIGSTOP, signal.SIGKILL:
            for process in self.processes.values():
                process.send_signal(how)
        while self.processes:
            self.processes.popitem()[1].wait()

    def client(self, turn, principal, session=None):
        """A client of the node whose turn it is."""
        address = self.http_address(self.nodes[turn % len(self.nodes)])
        path = "/mcp/mirror" if self.engine == "config" else "/mcp"
        return Client(address, path, principal, session)

    def stranger(self, turn, principal, session=None):
        """The same with the other principal's token; None where there are no tokens."""
        other = {"ann": "bob", "bob": "ann"}.get(principal)
        return other and self.client(turn, other, session)


class Client:
    """`session` is what `begin` has answered."""

    numbers = itertools.count(1)

    def __init__(self, address, path, principal, session):
        self.path = path
        self.address, self.principal, self.session = address, principal, session

    def send(self, verb, message=None, **more):
        fields = {"accept": "application/json, text/event-stream", "connection": "close"}
        fields |= {name.replace("_", "-"): value for name, value in more.items()}
        if self.principal:
            fields["authorization"] = f"Bearer {token(self.principal)}"
        if self.session:
            fields["mcp-session-id"] = self.session["id"]
            fields["mcp-protocol-version"] = self.session["revision"]
        if message:
            fields["content-type"] = "application/json"
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE_S)
        body = message and json.dumps({"jsonrpc": "2.0", **message}, ensure_ascii=False).encode()
        connection.request(verb, self.path, body, fields)
        response = connection.getresponse()
        if response.status == 503:
            raise Unavailable(response.read().decode().strip())
        return response

    def request(self, method, params, id=None):
        id = id or next(self.numbers)
        return self.send("POST", {"id": id, "method": method, "params": params})

    def ask(self, method, params):
        """The answer to a request."""
        *_, (_, answer) = events(self.request(method, params))
        if "the cluster can't" in answer.get("error", {}).get("message", ""):
            raise Unavailable(answer["error"]["message"])
        return answer

    def tell(self, message):
        expect(f"the status for {message}", self.send("POST", message).status, 202)

    def status(self):
        """That of a ping."""
        return until("a status", lambda: self.request("ping", {}).status)

    def begin(self, handshake):
        response = until("a session", lambda: self.request("initialize", handshake))
        *_, (_, answer) = events(response)
        revision = answer["result"]["protocolVersion"]
        expect("the revision", revision, handshake["protocolVersion"])
        self.session = {
            "id": response.headers["mcp-session-id"],
            "revision": revision,
            "principal": self.principal,
        }
        self.tell({"method": "notifications/initialized"})
        return self.session

    def end(self):
        expect("the end of a session", self.send("DELETE").status, 200)
        # A node reads its own copy of a session, which may be a moment behind.
        until("an ended session is unknown", lambda: self.status() == 404)


def events(response):
    """The messages of an answer as they come, each with its event's id."""
    with response:
        kind = response.headers.get("content-type", "")
        if kind.startswith("application/json"):
            yield None, json.load(response)
            return
        if not kind.startswith("text/event-stream"):
            raise Wrong(f"status {response.status}: {response.read().decode().strip()}")
        id, end = None, time.monotonic() + PATIENCE_S
        for line in response:
            name, _, value = line.decode().partition(":")
            if name == "id":
                id = value.strip()
            elif name == "data" and value.strip():
                yield id, json.loads(value)
            elif time.monotonic() > end:
                raise Wrong(f"a stream has no end within {PATIENCE_S} s")


def token(principal):
    return f"the-token-of-the-client-{principal}"


def handshake(revision, name):
    return {
        "protocolVersion": revision,
        "capabilities": {"elicitation": {}, "roots": {"listChanged": True}},
        "clientInfo": {"name": name, "version": "1.0"},
    }


def check_access(cluster, turn, session):
    """A session is its principal's alone, and one that was ended stays so. Is it open?"""
    principal, what = session["principal"], f"the session {session['id']}"
    status = cluster.client(turn, principal, session).status()
    expect(f"the status of {what}", status, 404 if session.get("ended") else 200)
    if stranger := cluster.stranger(turn, principal, session):
        expect(f"the status of {what} for another principal", stranger.status(), 404)
    return not session.get("ended")


def for_each_cluster(top, names, first_port, command, body):
    """What `body` answers for each folder. They mostly wait, so all run at the same time."""

    def run(name):
        Path(top, name).mkdir(exist_ok=True)
        try:
            with Cluster(Path(top, name), first_port, command) as cluster:
                return body(cluster)
        except Wrong as wrong:
            traceback.print_exc()
            raise SystemExit(f"{name}: {wrong}") from None

    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(run, names), strict=True))


def make(archive, names, first_port, command, fill):
    """`fill(cluster)` answers the list of what it has stored."""
    with tempfile.TemporaryDirectory() as top:
        listed = for_each_cluster(top, names, first_port, command, fill)
        # Only the nodes' directories are kept: `command` writes the rest.
        for path in Path(top).glob("*/*"):
            if not path.is_dir():
                path.unlink()
        archives.pack(top, listed, archive)


def check(built, archive, first_port, command, compare):
    """Calls `compare(cluster, list)` for a running copy of each folder; answers the lists."""

    def body(cluster):
        archives.convert(f"{built}/aloft-node", cluster.folder)
        cluster.start()
        compare(cluster, listed[cluster.folder.name])

    with tempfile.TemporaryDirectory() as top:
        archives.unpack(archive, top)
        listed = json.loads(Path(top, "list.json").read_text())
        for_each_cluster(top, list(listed), first_port, command, body)
    return list(listed.values())
