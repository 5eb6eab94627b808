"""Sessions as the gateways of a release stored them.

gateways.py make BUILT OUT.tar.xz    makes them with the aloft-mcp in BUILT, in front of mirror.py
gateways.py check BUILT IN.tar.xz    opens a copy in the same way: a session's new process must be
                                     told what its former one was
Gateways listen on 127.83.0.1, ports 27400 to 27449; their addresses are part of the data.
"""

import functools
import itertools
import json
import os
import shlex
import sys
from pathlib import Path

import archives
import servers
from servers import expect, until

FIRST_PORT = 27400
SERVER = shlex.join(
    [sys.executable, "-I", "-S", str(Path(__file__).resolve().parent / "mirror.py")]
)
# Revision, log levels in their order, subscriptions, and those of them that are ended again.
SESSIONS = [
    ("2024-11-05", [], [], []),
    ("2025-03-26", ["debug"], [], []),
    ("2025-06-18", ["info", "error"], ["note://a", "note://é"], []),
    ("2025-11-25", ["warning"], [f"note://{n}" for n in range(20)], ["note://0", "note://7"]),
]


def command(built, cluster, node, seed):
    options = {
        "name": node,
        "data": node,
        "key-file": "key",
        "listen": cluster.address(node),
        "control": f"{node}.sock",
        "timing": "relaxed",
        "join-within": "5m",
        "seeds": seed,
        # The option may be given, and needn't be.
        "log-engine": "aloft" if cluster.engine == "aloft" else None,
    }
    lines = [f"{name} = {value}\n" for name, value in options.items() if value]
    (cluster.folder / f"{node}.conf").write_text("".join(lines))
    # Once: a gateway that starts would find them empty while they are written again.
    if not (cluster.folder / "key").exists():
        archives.write_secret(cluster.folder / "key", archives.KEY)
        tokens = "".join(f"{name} {servers.token(name)}\n" for name in ("ann", "bob"))
        archives.write_secret(cluster.folder / "tokens", tokens)
        program, *arguments = shlex.split(SERVER)
        listed = {"mcpServers": {"mirror": {"command": program, "args": arguments}}}
        archives.write_secret(cluster.folder / "mcp.json", json.dumps(listed))
    words = [f"{built}/aloft-mcp", "--node", f"{node}.conf"]
    if cluster.engine == "config":
        words += ["--config", "mcp.json"]
    else:
        words += ["--command", f"exec {SERVER}"]
    # The idle time is stored with a session, and begins again when its cluster does.
    words += ["--listen", cluster.http_address(node), "--idle", "1000h"]
    return words + (["--token-file", "tokens"] if cluster.principals[0] else [])


def told(client):
    answer = until("a call", lambda: client.ask("tools/call", {"name": "told"}))
    if "has forgotten its state" in str(answer):
        answer = until("its repetition", lambda: client.ask("tools/call", {"name": "told"}))
    expect("a call", answer, {"result": {}})
    return answer["result"]["structuredContent"]


def set_up(client, method, **params):
    expect(method, until(method, lambda: client.ask(method, params)), {"result": {}})


def store_session(client, revision, levels, subscribed, unsubscribed):
    handshake = servers.handshake(revision, f"Zoë's client of {revision}")
    session = client.begin(handshake)
    for level in levels:
        set_up(client, "logging/setLevel", level=level)
    for uri in subscribed:
        set_up(client, "resources/subscribe", uri=uri)
    for uri in unsubscribed:
        set_up(client, "resources/unsubscribe", uri=uri)
    expected = {
        "handshake": handshake,
        "initialized": True,
        "level": levels[-1] if levels else None,
        "subscriptions": sorted(set(subscribed) - set(unsubscribed)),
    }
    expect("a new session", told(client), expected)
    return session | {"told": expected}


def fill(cluster):
    turns, sessions = itertools.count(), []
    cluster.start(is_new=True)
    for principal in cluster.principals:
        for settings in SESSIONS:
            sessions.append(store_session(cluster.client(next(turns), principal), *settings))
        client = cluster.client(next(turns), principal)
        sessions.append(store_session(client, *SESSIONS[-1]) | {"ended": True})
        client.end()
    # The last gateway is shut down, and the others are killed.
    cluster.stop(gently=cluster.nodes[-1:])
    return sessions


def compare(cluster, sessions):
    for turn, session in enumerate(sessions, 1):
        if not servers.check_access(cluster, turn, session):
            continue
        what, principal = f"the session {session['id']}", session["principal"]
        clients = [cluster.client(turn + n, principal, session) for n in range(len(cluster.nodes))]
        for client in clients:
            expect(what, told(client), session["told"])
        set_up(clients[-1], "logging/setLevel", level="alert")
        expect(f"{what}, changed", told(clients[0]), session["told"] | {"level": "alert"})
        clients[0].end()
    store_session(cluster.client(0, cluster.principals[0]), *SESSIONS[-1])


def make(built, archive):
    names = ["aloft-three", "aloft-one", "config-three"]
    servers.make(archive, names, FIRST_PORT, functools.partial(command, built), fill)


def check(built, archive):
    lists = servers.check(built, archive, FIRST_PORT, functools.partial(command, built), compare)
    print(f"{sum(map(len, lists))} sessions of {len(lists)} clusters of gateways go on as promised")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("make", "check"):
        sys.exit(__doc__)
    {"make": make, "check": check}[sys.argv[1]](*map(os.path.abspath, sys.argv[2:]))
