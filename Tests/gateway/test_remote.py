"""Remote servers that misbehave, and what the gateway sends to them."""

import json
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import FORGOTTEN, LIMIT, META, MODERN, Case, Gateway, entry, token, until
from stub_server import Request, Stub, Web, certificate, event, response

REVISIONS = ["2025-11-25", MODERN]


def hang_up(request: Request, _: dict) -> None:
    request.close_connection = True


class Remote(Case):
    def start(self, *options: str) -> tuple[Stub, Gateway]:
        stub = Stub(self)
        return stub, self.gateway(*self.config(far=stub.entry("/old")), "--stateless", *options)

    def reported(self, gateway: Gateway, name: str) -> str:
        def lines() -> list[str]:
            return gateway.log.read_text().split(f"aloft-mcp: {name}: ")[1:]

        return until(f"the report of {name}", lines)[0].splitlines()[0]

    def test_policy_log_and_metrics_apply_and_no_token_leaves(self) -> None:
        policy = self.policy({"ci": {"deny": ["write"], "admin": True}})
        stub, gateway = self.start(*self.tokens("ci"), *policy)
        for revision in REVISIONS:
            client = gateway.client(revision, token("ci"))
            self.assertEqual(client.tools(), ["far__read"])
            self.assertEqual(client.call("far__read"), "done")
            self.assertIn("not allowed", client.call("far__write"))
        self.assertEqual(len(stub.calls), 2)
        self.assertIn('{server="far",tool="read",status="ok"} 2', gateway.metrics(token("ci")))
        until("the log", lambda: '"tool":"write","status":"denied"' in gateway.log.read_text())
        self.assertTrue(stub.sessions)
        gateway.process.terminate()
        self.assertEqual(gateway.process.wait(LIMIT), 0)
        until("the end of its sessions", lambda: not stub.sessions)
        for _, _, fields, body in stub.seen:
            self.assertEqual(fields["x-key"], "secret-key")
            self.assertNotIn(token("ci"), f"{fields}{body}")

    def test_a_call_that_may_have_run_is_not_repeated(self) -> None:
        stub, gateway = self.start()
        faults = [
            hang_up,
            lambda request, _: request.reply(502, "<html>"),
            lambda request, _: request.reply(200, "<html>"),
            lambda request, _: request.stream('data: {"jsonrpc"'),
        ]
        for revision in REVISIONS:
            client = gateway.client(revision, path="/mcp/far")
            for fault in faults:
                for tool in ["read", "write"]:
                    # This leaves a connection for reuse, where libcurl would send a POST again.
                    self.assertEqual(client.call(tool), "done")
                    stub.calls.clear()
                    stub.faults = [fault]
                    self.assertIn("may have done", client.call(tool))
                    self.assertEqual(len(stub.calls), 1)

    def test_calls_of_a_forgotten_session_run_once_in_the_next(self) -> None:
        stub, gateway = self.start()
        client = gateway.client(path="/mcp/far")
        self.assertEqual(client.call("write"), "done")
        stub.sessions.clear()
        with ThreadPoolExecutor(8) as pool:
            self.assertEqual(list(pool.map(client.call, ["write"] * 8)), ["done"] * 8)
        self.assertEqual(len(stub.calls), 9)
        stub.faults = [lambda request, _: request.reply(404)] * 3
        self.assertIn("status 404. The tool has not run", client.call("write"))
        self.assertEqual(len(stub.faults), 1)

    def test_a_session_is_replaced_however_the_server_disowns_it(self) -> None:
        stub, gateway = self.start()
        error = {"jsonrpc": "2.0", "id": None}
        error["error"] = {"code": -32001, "message": "Session not found"}
        answers = [
            (lambda request: request.reply(404, error), "^done"),
            (lambda request: request.reply(401, "Unauthorized: Session not found"), "^done"),
            (lambda request: request.reply(401, "", {"WWW-Authenticate": "Bearer"}), "^done"),
            (lambda request: request.reply(403, error), "^done"),
            (lambda request: request.reply(503, error), "may have"),
            (lambda request: request.stream(event({"error": "Session not found"})), "may have"),
        ]
        for number, (answer, words) in enumerate(answers):
            with self.subTest(number):
                client = gateway.client()
                self.assertEqual(client.call("far__write"), "done")
                stub.disown = answer
                del stub.sessions[stub.calls[-1]["mcp-session-id"]]
                first = client.call("far__write")
                self.assertEqual(client.call("far__write"), "done")
                self.assertRegex(first, words)

    def test_a_tools_own_words_end_no_session(self) -> None:
        stub, gateway = self.start()
        error = {"code": -32603, "message": "Session not found"}
        log = {"method": "notifications/message", "params": {"data": error}}
        stub.faults = [
            lambda request, call: request.reply(500, {"id": call["id"], "error": error}),
            lambda request, _: request.stream(event(log)),
        ]
        client = gateway.client()
        for words in ["Session not found", "may have", "done"]:
            self.assertIn(words, client.call("far__write"))
        self.assertEqual(len({call["mcp-session-id"] for call in stub.calls}), 1)

    def test_refused_credentials_are_named_in_an_open_session(self) -> None:
        stub, gateway = self.start()
        client = gateway.client()
        self.assertEqual(client.call("far__write"), "done")
        stub.respond = lambda request: request.reply(401)
        self.assertIn('refuses the "headers"', client.call("far__write"))
        stub.respond = stub.serve
        self.assertEqual(client.call("far__write"), "done")

    def test_a_broken_stream_is_resumed(self) -> None:
        stub, gateway = self.start()

        def interrupt(request: Request, message: dict) -> None:
            stub.replays["7"] = event(response(message, "resumed"))
            request.stream("id: 7\nretry: 10\ndata:\n\nid: 8\ndata: {")

        stub.faults = [interrupt]
        self.assertEqual(gateway.client().call("far__write"), "resumed")
        self.assertEqual(len(stub.calls), 1)

    def test_events_in_any_spelling_and_pieces(self) -> None:
        stub, gateway = self.start()
        for end in ["\n", "\r\n", "\r"]:

            def trickle(request: Request, message: dict, end: str = end) -> None:
                lines = json.dumps(response(message), indent=1).splitlines()
                request.stream("")
                text = "\ufeffevent: other\n" + event(response(message, "other")) + ": comment\n"
                text += "".join(f"data:{line}\n" for line in lines) + "\n"
                for byte in text.replace("\n", end).encode():
                    request.wfile.write(bytes([byte]))
                    time.sleep(0.0002)

            stub.faults = [trickle]
            self.assertEqual(gateway.client().call("far__write"), "done")

    def test_large_messages_and_their_limit(self) -> None:
        stub, gateway = self.start("--response-max", "256KiB")
        client = gateway.client()
        for size, words in [(300_000, "--response-max"), (200_000, "x" * 200_000)]:
            stub.faults = [
                lambda request, call, n=size: request.reply(200, response(call, "x" * n)),
                lambda request, call, n=size: request.stream(event(response(call, "x" * n))),
            ]
            for _ in range(2):
                self.assertIn(words, client.call("far__write", text="y" * size))

    def test_modern_calls_mirror_their_arguments_safely(self) -> None:
        stub, gateway = self.start()
        for zone, sent in [("west", "west"), ("a\r\nb: c", "=?base64?YQ0KYjogYw==?=")]:
            client = gateway.client(MODERN)
            client.headers["mcp-param-zone"] = sent
            client.call("far__write", zone=zone)
            names = ["mcp-protocol-version", "mcp-method", "mcp-name", "mcp-param-zone"]
            found = [stub.calls[-1][name] for name in names]
            self.assertEqual(found, [MODERN, "tools/call", "write", sent])

    def test_a_cancelled_call_releases_its_connection(self) -> None:
        stub, gateway = self.start()
        closed = threading.Event()

        def hold(request: Request, message: dict) -> None:
            params = {"progressToken": message["id"], "progress": 1}
            request.stream(event({"method": "notifications/progress", "params": params}))
            request.rfile.read(1)
            closed.set()

        stub.faults = [hold]
        client = gateway.client()
        client.waiting("far__write")
        cancel = {"method": "notifications/cancelled", "params": {"requestId": 2}}
        client.post({"jsonrpc": "2.0"} | cancel)
        self.assertTrue(closed.wait(LIMIT))
        until("the notification", lambda: any(b"/cancelled" in seen[3] for seen in stub.seen))

    def test_notifications_arrive_after_a_stream_has_broken(self) -> None:
        stub, gateway = self.start()
        changed = "notifications/tools/list_changed"
        client = gateway.client(path="/mcp/far")
        client.call("read")
        stream = client.request("GET")
        for text in ["", event({"jsonrpc": "2.0", "method": changed})]:
            stub.sessions[stub.calls[0]["mcp-session-id"]].put(text)
        self.assertTrue(stream.first(changed))

        def acknowledge(request: Request, message: dict) -> None:
            params = {"_meta": {META + "subscriptionId": message["id"]}}
            method = "notifications/subscriptions/acknowledged"
            request.stream(event({"method": method, "params": params}))

        stub.faults = [acknowledge] * 10
        client = gateway.client(MODERN, path="/mcp/far")
        stream = client.send("subscriptions/listen", notifications={"toolsListChanged": True})
        self.assertTrue(stream.first(changed))

    def test_an_outage_shows_and_passes(self) -> None:
        stub, gateway = self.start()
        client = gateway.client()
        self.assertEqual(client.call("far__write"), "done")
        stub.respond = lambda request: request.reply(503)
        self.assertIn("status 503", client.call("far__write"))
        until("the metric", lambda: 'server_up{server="far"} 0' in gateway.get("/metrics").text)
        stub.respond = stub.serve
        until("its return", lambda: 'server_up{server="far"} 1' in gateway.get("/metrics").text)
        self.assertEqual(client.call("far__write"), "done")

    def test_a_call_that_was_never_sent_is_not_in_doubt(self) -> None:
        stub = Stub(self)

        def serve_once(request: Request) -> None:
            request.close_connection = True
            stub.serve(request)

        stub.respond = serve_once
        client = self.gateway(*self.config(far=stub.entry())).client()
        self.assertEqual(client.call("far__write"), "done")
        stub.shutdown()
        stub.socket.shutdown(socket.SHUT_RDWR)
        failure = client.call("far__write")
        self.assertIn("connect", failure)
        self.assertNotIn("may have", failure)

    def test_a_session_outlives_its_gateway(self) -> None:
        other, home = self.cluster(*self.config(far=Stub(self).entry()))
        client = home.client()
        self.assertEqual(client.call("far__write"), "done")
        home.process.terminate()
        home.process.wait(LIMIT)
        client.port = other.port
        self.assertIn(FORGOTTEN, client.call("far__write"))
        self.assertEqual(client.call("far__write"), "done")

    def test_only_the_configured_and_verified_origin_gets_requests(self) -> None:
        pem = certificate(self)
        other = Stub(self)
        untrusted = Stub(self, certificate(self))
        trusted = Stub(self, pem)
        moved = Web(self, lambda request: request.reply(307, "", {"Location": other.url}))
        circle = Web(self, lambda request: request.reply(308, "", {"Location": "again"}))
        older = Web(self, lambda request: request.stream(f"event: endpoint\ndata: {other.url}\n\n"))
        personal = Web(self, lambda request: request.reply(401, "", {"WWW-Authenticate": "Bearer"}))
        bad = {
            "moved": ({"url": moved.url + "/secret-key"}, "another origin"),
            "circle": ({"url": circle.url}, "redirects"),
            "older": ({"url": older.url, "type": "sse"}, "another origin"),
            "personal": ({"serverUrl": personal.url}, "OAuth sign-in is not supported"),
            "untrusted": (untrusted.entry(), "certificate"),
            "misnamed": ({"url": f"https://localhost:{trusted.server_port}"}, "host ?name"),
        }
        config = self.config(far=trusted.entry(), **{name: one[0] for name, one in bad.items()})
        gateway = self.gateway(*config, "--ca-file", pem)
        for name, (_, words) in bad.items():
            self.assertRegex(self.reported(gateway, name), words)
        self.assertEqual(gateway.client().call("far__read"), "done")
        self.assertEqual(other.seen + untrusted.seen, [])
        self.assertNotIn("secret-key", gateway.log.read_text() + gateway.get("/status").text)

    def test_proxy_variables(self) -> None:
        proxy = Stub(self)
        stub = Stub(self)
        for exempt, reached in [("", proxy), ("127.0.0.1", stub)]:
            before = ["env", f"http_proxy={proxy.url}", f"no_proxy={exempt}", "NO_PROXY="]
            gateway = self.gateway(*self.config(far=stub.entry()), before=before)
            self.assertEqual(gateway.client().call("far__read"), "done")
            self.assertEqual(len(reached.calls), 1)

    def test_without_libcurl_local_servers_are_served(self) -> None:
        self.write("libcurl.so.4", "")
        config = self.config(far=Stub(self).entry(), near=entry("legacy"))
        gateway = self.gateway(*config, before=["env", f"LD_LIBRARY_PATH={self.folder}"])
        self.assertIn("libcurl4", self.reported(gateway, "far"))
        self.assertIsInstance(gateway.client().call("near__pid"), int)

    def test_mistakes_are_named_without_a_request(self) -> None:
        stub = Stub(self)
        for change, words in [
            ({"url": stub.url.replace("http", "ws")}, "https://HOST"),
            ({"url": "http:///localhost/mcp"}, "https://HOST"),
            ({"headers": {"a": "b\r\nc: d"}}, "line ends"),
            ({"headers": {"a": "${UNSET_HERE}"}}, "UNSET_HERE"),
            ({"headers": ["a"]}, "must be an object"),
            ({"headers": {}, "oauth": {"clientId": "a"}}, "OAuth sign-in is not supported"),
        ]:
            status, report = self.check(*self.config(far=stub.entry() | change))
            self.assertEqual((status, words in report), (1, True), report)
        options = self.config(far=stub.entry()) + self.tokens("ci")
        self.assertEqual(self.check(*options), (0, "far: ok, at /mcp/far\n"))
        status, report = self.check(*options, *self.policy({"ci": {"env": {"far": {"A": "b"}}}}))
        self.assertEqual((status, "has no variables" in report), (1, True))
        self.assertEqual(stub.seen, [])
