"""A session's call about which its server says nothing, and for which no task waits at first."""

import contextlib
import http.client
import json
import socket
import struct

from harness import LIMIT, Case, Client, Gateway, command, until

SILENT: dict = {"name": "roots", "arguments": {}}


class SilentCalls(Case):
    def begin(self, gateway: Gateway, client: Client) -> http.client.HTTPConnection:
        """Sends call 77, and waits until the gateway has passed it on."""
        connection = http.client.HTTPConnection("127.0.0.1", gateway.port, LIMIT)
        self.addCleanup(connection.close)
        call = {"jsonrpc": "2.0", "id": 77, "method": "tools/call", "params": SILENT}
        connection.request("POST", "/mcp", json.dumps(call), client.headers)
        until("the call", lambda: "\naloft_mcp_calls 1\n" in gateway.get("/metrics").text)
        return connection

    def test_it_gets_a_stream_and_later_its_answer(self) -> None:
        client = self.gateway(*command("legacy")).client()
        response = client.send("tools/call", **SILENT)
        self.assertTrue(response.is_stream)
        client.call("exit")
        self.assertIn("ended meanwhile", response.value())

    def test_it_ends_with_its_session(self) -> None:
        gateway = self.gateway(*command("legacy"))
        client = gateway.client()
        connection = self.begin(gateway, client)
        self.assertEqual(client.request("DELETE").status, 200)
        response = connection.getresponse()
        # On a slow machine it has become a stream by then.
        self.assertIn(response.status, (404, 200))
        self.assertNotIn(b'"result"', response.read())

    def test_a_client_that_has_gone_leaves_its_session_idle(self) -> None:
        gateway = self.gateway(*command("legacy"), "--sessions", "1")
        client = gateway.client()
        connection = self.begin(gateway, client)
        # A reset, because a client that only closes its side is still answered.
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()
        client.call("exit")

        def is_replaced() -> bool:
            with contextlib.suppress(EOFError):
                return "result" in gateway.client().greeting
            return False

        until("the session gives way", is_replaced)
