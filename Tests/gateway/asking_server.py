"""A stdio server whose tool `ask` sends its client a request, and returns the result.

Each process numbers its requests and their progress tokens from 1. The tool `where` returns the pid
of the gateway. Cancellations and progress are added to a file named `heard`.
"""

import itertools
import json
import os
import sys

numbers, calls = itertools.count(1), {}


def send(**message: object) -> None:
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def finish(call: int, value: object) -> None:
    send(id=call, result={"content": [{"type": "text", "text": json.dumps(value)}]})


def respond(call: int, method: str, params: dict) -> None:
    if method == "initialize":
        about = {"serverInfo": {"name": "asking", "version": "1"}, "capabilities": {"tools": {}}}
        send(id=call, result={"protocolVersion": params["protocolVersion"], **about})
    elif method == "tools/list":
        tools = [{"name": name, "inputSchema": {"type": "object"}} for name in ["ask", "where"]]
        send(id=call, result={"tools": tools})
    elif method != "tools/call":
        send(id=call, error={"code": -32601, "message": "unknown"})
    elif params["name"] == "where":
        finish(call, os.getppid())
    else:
        number = next(numbers)
        calls[number] = call
        meta = {"_meta": {"progressToken": number}}
        send(id=number, method=params["arguments"]["method"], params=meta)


for message in map(json.loads, sys.stdin):
    if "method" not in message:
        finish(calls.pop(message["id"]), message["result"])
    elif "id" in message:
        respond(message["id"], message["method"], message.get("params", {}))
    elif message["method"] in ["notifications/cancelled", "notifications/progress"]:
        with open("heard", "a") as file:
            print(json.dumps({"gateway": os.getppid()} | message), file=file)
