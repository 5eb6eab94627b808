"""MCP tasks, and sessions with calls that last, as tool servers of a release stored them.

tasks.py make BUILT OUT.tar.xz    makes them with tools.c and the libAloftNodeMCPC.so in BUILT
tasks.py check BUILT IN.tar.xz    opens a copy in the same way, and asks for each as a client would
Nodes listen on 127.83.0.1, ports 27300 to 27339; their addresses are part of the data.
"""

import itertools
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import servers
from servers import events, expect, until

HERE = Path(__file__).resolve().parent
FIRST_PORT = 27300
META = {
    "io.modelcontextprotocol/protocolVersion": "2026-07-28",
    "io.modelcontextprotocol/clientCapabilities": {
        "elicitation": {"form": {}},
        "extensions": {"io.modelcontextprotocol/tasks": {}},
    },
}
TITLE = 'Amélie "2"'
NEVER = 5


def compile_tools(built, folder, *flags):
    """Answers how its nodes are started."""
    program = f"{folder}/tools"
    sources = [HERE / "tools.c", "-I", HERE / "../../include", f"{built}/libAloftNodeMCPC.so"]
    subprocess.run(["gcc", *flags, "-o", program, *sources, f"-Wl,-rpath,{built}"], check=True)

    def command(cluster, node, seed):
        durability = "replicated" if len(cluster.nodes) > 1 else "durable"
        addresses = [cluster.address(node), cluster.http_address(node), *filter(None, [seed])]
        return [program, node, cluster.engine, durability, *addresses]

    return command


def render(held_at):
    return {"name": "render", "arguments": {"title": TITLE, "held_at": held_at}}


def result(text):
    return {"result": {"content": [{"type": "text", "text": text}]}}


def rendered(principal, scene):
    return result(f"{TITLE} for {principal or 'anyone'}, from scene {scene}")


def accepted(**content):
    return {"action": "accept", "content": content}


# Tasks


def use(client, method, id, **more):
    return until(method, lambda: client.ask(method, {"taskId": id, "_meta": META, **more}))


def get(client, id):
    answer = use(client, "tasks/get", id)
    expect(f"the task {id}", answer, {"result": {"taskId": id}})
    return answer["result"]


def reach(client, id, holds):
    """The task, once `holds` says so or it has ended."""

    def look():
        task = get(client, id)
        return (holds(task) or task["status"] not in ("working", "input_required")) and task

    return until(f"the task {id} goes on", look)


def ended(client, id):
    return reach(client, id, lambda _: False)


def saying(client, id, message):
    return reach(client, id, lambda task: task.get("statusMessage") == message)


def question(task, role):
    """The name of the open question for a role."""
    asked = task.get("inputRequests", {}).items()
    return next((name for name, form in asked if form["params"]["message"] == role), None)


def reply(client, id, role, name):
    asked = question(reach(client, id, lambda task: question(task, role)), role)
    answer = use(client, "tasks/update", id, inputResponses={asked: accepted(**{role: name})})
    expect(f"an answer to {id}", answer, {"result": {}})


def begin(client, call):
    answer = until("a task", lambda: client.ask("tools/call", {**call, "_meta": META}))
    return answer["result"]["taskId"]


def store_task(client, kind):
    """Brings a new task into the state of its kind, and answers how it looks there."""
    match kind:
        case "completed":
            return ended(client, begin(client, render(NEVER)))
        case "spoilt":
            return ended(client, begin(client, {"name": "spoil"}))
        case "cancelled":
            id = saying(client, begin(client, render(1)), "held")["taskId"]
            use(client, "tasks/cancel", id)
            return ended(client, id)
        case "failed" | "unrepeatable":
            return saying(client, begin(client, {"name": "print"}), "printing")
        case "unsaved" | "resumable":
            return saying(client, begin(client, render(0 if kind == "unsaved" else 2)), "held")
        case "asking" | "unwanted":
            id = begin(client, {"name": "cast"})
            reply(client, id, "hero", "Zoë")
            return reach(client, id, lambda task: question(task, "villain"))


# The status in which each kind is stored.
KINDS = {
    "failed": "failed",
    "completed": "completed",
    "spoilt": "completed",
    "cancelled": "cancelled",
    "unrepeatable": "working",
    "unsaved": "working",
    "resumable": "working",
    "asking": "input_required",
    "unwanted": "input_required",
}


def check_task(cluster, turn, task):
    kind, principal, was = task["kind"], task["principal"], task["was"]
    id, client = was["taskId"], cluster.client(turn, principal)
    what = f"the {kind} task {id}"
    if stranger := cluster.stranger(turn, principal):
        for method in "tasks/get", "tasks/cancel":
            refusal = {"error": {"code": -32602}}
            expect(f"{what} for another principal", use(stranger, method, id), refusal)
    end = was
    if was["status"] in ("working", "input_required"):
        end = {key: was[key] for key in ("taskId", "createdAt", "ttlMs", "pollIntervalMs")}
    if was["status"] == "input_required":
        asked = {key: was[key] for key in ("status", "inputRequests")}
        expect(what, get(client, id), end | asked)
    match kind:
        case "unrepeatable":
            end |= {"status": "failed", "error": {"code": -32603}}
        case "unsaved" | "resumable":
            end |= {"status": "completed"} | rendered(principal, 1 if kind == "unsaved" else 3)
        case "asking":
            reply(client, id, "villain", "Max")
            end |= {"status": "completed"} | result("Zoë against Max")
        case "unwanted":
            use(client, "tasks/cancel", id)
            end |= {"status": "cancelled"}
    expect(what, ended(client, id), end)
    for other in range(len(cluster.nodes)):
        expect(what, get(cluster.client(other, principal), id), end)


# Sessions of clients with a handshake


def heard(stream, is_last):
    """The events of a call up to one, at which its connection is ended."""
    found = []
    for id, message in stream:
        found.append({"id": id, "message": message})
        if is_last(message):
            stream.close()
            return found
    raise servers.Wrong(f"a stream ends too early: {found}")


def said(client):
    """What a session's client gets of a tool's log, and the tool's answer."""
    *log, (_, answer) = events(client.request("tools/call", {"name": "say"}))
    return [message["params"]["data"] for _, message in log] + [answer["result"]["content"]]


def store_session(client, revision, level):
    session = client.begin(servers.handshake(revision, "tasks.py"))
    expect("a log level", client.ask("logging/setLevel", {"level": level}), {"result": {}})

    def call(id, params, is_last):
        params = {**params, "_meta": {"progressToken": f"token of {id}"}}
        return heard(events(client.request("tools/call", params, id)), is_last)

    def asks(message):
        return message.get("method") == "elicitation/create"

    calls = {
        "completed": call("completed", render(NEVER), lambda message: "result" in message),
        "resumable": call("resumable", render(2), lambda m: m["params"]["message"] == "held"),
        "asking": call("asking", {"name": "cast"}, asks),
        "unwanted": call("unwanted", {"name": "cast"}, asks),
    }
    return session | {"level": level, "said": said(client), "calls": calls}


def check_session(client, session):
    what, calls = f"the session {session['id']}", session["calls"]
    expect(f"the log of {what}", until("a call", lambda: said(client)), session["said"])

    def behind(event):
        return events(until("a stream", lambda: client.send("GET", last_event_id=event["id"])))

    def rest(event):
        return [{"id": id, "message": message} for id, message in behind(event)]

    expect(f"a completed call of {what}", rest(calls["completed"][0]), calls["completed"][1:])

    steps = [
        {"message": {"params": {"progressToken": "token of resumable", "progress": scene}}}
        for scene in (3, 4, 5)
    ]
    answer = {"message": {"id": "resumable", **rendered(session["principal"], 3)}}
    expected = [*calls["resumable"][1:], *steps, answer]
    expect(f"a resumable call of {what}", rest(calls["resumable"][0]), expected)

    asked = calls["asking"][-1]
    client.tell({"id": asked["message"]["id"], "result": accepted(hero="Zoë")})
    stream = behind(asked)
    second = heard(stream, lambda m: m.get("params", {}).get("message") == "villain")[-1]
    client.tell({"id": second["message"]["id"], "result": accepted(villain="Max")})
    answer = {"message": {"id": "asking", **result("Zoë against Max")}}
    expect(f"an asking call of {what}", rest(second)[-1:], [answer])

    # The call is found by the id of its request. Its stream then ends without an answer.
    client.tell({"method": "notifications/cancelled", "params": {"requestId": "unwanted"}})
    answers = [e for e in rest(calls["unwanted"][-1]) if "method" not in e["message"]]
    expect(f"a cancelled call of {what}", answers, [])


# Clusters


def fill(cluster):
    turns, tasks, sessions = itertools.count(), [], []
    cluster.start(is_new=True)
    # A task fails when its node ends.
    clients = {principal: cluster.client(0, principal) for principal in cluster.principals}
    failing = {principal: store_task(clients[principal], "failed") for principal in clients}
    cluster.stop()
    cluster.start()
    for principal in cluster.principals:
        for kind, status in KINDS.items():
            client = cluster.client(next(turns), principal)
            if kind == "failed":
                was = ended(client, failing[principal]["taskId"])
            else:
                was = store_task(client, kind)
            expect(f"a new {kind} task", was, {"status": status})
            tasks.append({"kind": kind, "principal": principal, "was": was})
        for revision, level in ("2025-06-18", "debug"), ("2025-11-25", "error"):
            sessions.append(store_session(cluster.client(next(turns), principal), revision, level))
        client = cluster.client(next(turns), principal)
        sessions.append(client.begin(servers.handshake("2025-11-25", "ended")) | {"ended": True})
        client.end()
    # By now each end has its event, whose time is the task's last one.
    for task in tasks:
        task["was"] = get(clients[task["principal"]], task["was"]["taskId"])
        del task["was"]["_meta"]
    return {"tasks": tasks, "sessions": sessions}


def compare(cluster, listed):
    for turn, task in enumerate(listed["tasks"], 1):
        check_task(cluster, turn, task)
    for turn, session in enumerate(listed["sessions"], 1):
        if servers.check_access(cluster, turn, session):
            check_session(cluster.client(turn, session["principal"], session), session)
    principal = cluster.principals[0]
    task = store_task(cluster.client(0, principal), "completed")
    expect("a new task", task, rendered(principal, 1))


def make(built, archive):
    with tempfile.TemporaryDirectory() as folder:
        command = compile_tools(built, folder, "-DSTORING")
        servers.make(archive, ["aloft-three", "aloft-one"], FIRST_PORT, command, fill)


def check(built, archive):
    with tempfile.TemporaryDirectory() as folder:
        lists = servers.check(built, archive, FIRST_PORT, compile_tools(built, folder), compare)
    tasks, sessions = (sum(len(listed[key]) for listed in lists) for key in ("tasks", "sessions"))
    print(f"{tasks} tasks and {sessions} sessions of {len(lists)} clusters go on as promised")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("make", "check"):
        sys.exit(__doc__)
    {"make": make, "check": check}[sys.argv[1]](*map(os.path.abspath, sys.argv[2:]))
