"""An MCP server on standard streams, whose tool tells what its process has been told."""

import json
import sys

told = {"handshake": None, "initialized": False, "level": None, "subscriptions": []}


def answer(method, params):
    match method:
        case "initialize":
            told["handshake"] = params
            return {
                "protocolVersion": params["protocolVersion"],
                "capabilities": {"tools": {}, "logging": {}, "resources": {"subscribe": True}},
                "serverInfo": {"name": "mirror", "version": "1.0"},
            }
        case "notifications/initialized":
            told["initialized"] = True
        case "logging/setLevel":
            told["level"] = params["level"]
        case "resources/subscribe":
            told["subscriptions"] = sorted({*told["subscriptions"], params["uri"]})
        case "resources/unsubscribe":
            told["subscriptions"] = sorted({*told["subscriptions"]} - {params["uri"]})
        case "tools/list":
            return {"tools": [{"name": "told", "inputSchema": {"type": "object"}}]}
        case "tools/call":
            return {"content": [], "structuredContent": told}
    return {}


for line in sys.stdin.buffer:
    message = json.loads(line)
    result = answer(message.get("method"), message.get("params"))
    if "id" in message and "method" in message:
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], "result": result}), flush=True)
