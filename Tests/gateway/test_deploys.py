"""Remote servers as they are run: restarted, rolled back, balanced, limited and redeployed."""

import base64
import itertools
import json
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate
from threading import Barrier, Event

from harness import LIMIT, MODERN, PROGRAM, Case, Client, Gateway, command, entry, until
from stub_server import Request, Stub, Web, event, response
from together import load_tests  # noqa: F401

Answer = Callable[[Request], None]


def error(code: int, words: str, number: object = None) -> dict:
    return {"jsonrpc": "2.0", "id": number, "error": {"code": code, "message": words}}


def message_of(request: Request) -> dict:
    return json.loads(request.body or "{}")


def front(stub: Stub, is_taken: Callable[[Request], object], answer: Answer) -> None:
    """Answers some requests in the server's place."""
    stub.respond = lambda request: (answer if is_taken(request) else stub.serve)(request)


def is_method(method: str) -> Callable[[Request], bool]:
    return lambda request: message_of(request).get("method") == method


def is_modern(request: Request) -> bool:
    return request.headers["mcp-protocol-version"] == MODERN


def without_session(request: Request) -> None:
    """How the official SDK 1.x answers a modern request."""
    request.reply(400, error(-32600, "Missing session ID", "server-error"))


def without_stream(stub: Stub) -> Stub:
    """Its clients don't learn of a restart by a stream that ends."""
    stub.listen = lambda request, _: request.reply(405)
    return stub


class Deploys(Case):
    def start(self, stub: Web, *options: str, **members: object) -> Gateway:
        entry = {"url": stub.url + "/mcp", "headers": {"X-Key": "secret-key"}} | members
        return self.gateway(*self.config(far=entry), *options)

    def test_a_rollback_and_its_repair_fail_no_call(self) -> None:
        for answer in [error(-32600, "Bad Request: Missing session ID", "server-error"), "no"]:
            stub = Stub(self)
            gateway = self.start(stub)
            self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
            front(stub, is_modern, lambda request, body=answer: request.reply(400, body))
            self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
            self.assertEqual(len(stub.calls), 2)
            self.assertIn("error", gateway.client(MODERN).send("server/discover").first())
            stub.respond = stub.serve
            gateway.reload()
            until("both revisions", lambda g=gateway: "legacy, modern" in g.get("/status").text)

    def test_a_rollback_fails_no_call_when_a_probe_meets_a_former_replica(self) -> None:
        stub, former = Stub(self), []
        gateway = self.start(stub)
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
        handshakes = itertools.count()

        def respond(request: Request) -> None:
            # A probe begins with `initialize`, and the first one gets its discovery answered.
            if is_method("initialize")(request) and next(handshakes) == 0:
                former.append(True)
            if not is_modern(request):
                return stub.serve(request)
            if is_method("server/discover")(request) and former and former.pop():
                return stub.serve(request)
            return without_session(request)

        stub.respond = respond
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
        self.assertEqual(len(stub.calls), 2)

    def test_a_request_that_returns_after_a_rollback_takes_the_older_revision(self) -> None:
        """A balancer tries a stopped replica for seconds before it gives up."""
        stub, arrived, released = Stub(self), Event(), Event()
        gateway = self.start(stub)
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")

        def hold(request: Request) -> None:
            front(stub, is_modern, without_session)
            arrived.set()
            released.wait(LIMIT)
            request.reply(503, "<html>")

        front(stub, is_method("resources/read"), hold)
        reader = gateway.client(MODERN, path="/mcp/far")
        with ThreadPoolExecutor() as pool:
            held = pool.submit(lambda: reader.send("resources/read", uri="memo://a").first())
            self.assertTrue(arrived.wait(LIMIT))
            self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
            released.set()
            self.assertNotIn("error", held.result())

    def test_a_rollback_fails_no_call_when_every_probe_meets_a_former_replica(self) -> None:
        stub, former = Stub(self), Event()
        gateway = self.start(stub)
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")

        def respond(request: Request) -> None:
            # A probe ends its legacy session, and then has one modern session.
            if request.command == "DELETE":
                former.set()
            if is_modern(request) and (is_method("tools/call")(request) or not former.is_set()):
                return without_session(request)
            if is_modern(request) and is_method("tools/list")(request):
                former.clear()
            return stub.serve(request)

        stub.respond = respond
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
        self.assertEqual(len(stub.calls), 2)

    def test_a_refusal_is_not_judged_by_a_former_replica(self) -> None:
        """Connections from before a reload can still lead to one."""
        stub, arrived = Stub(self), Barrier(4)
        client = self.start(stub).client(MODERN)
        stub.faults = [lambda r, call: (arrived.wait(LIMIT), r.reply(200, response(call)))] * 4
        kept = set()
        stub.respond = lambda request: kept.add(request.connection) or stub.serve(request)
        with ThreadPoolExecutor(4) as pool:
            self.assertEqual(set(pool.map(client.call, ["far__write"] * 4)), {"done"})

        def is_refused(request: Request) -> bool:
            is_former = request.connection in kept and not is_method("tools/call")(request)
            return is_modern(request) and not is_former

        front(stub, is_refused, without_session)
        self.assertEqual((client.call("far__write"), len(stub.calls)), ("done", 5))

    def test_a_rollback_fails_no_call_when_the_test_meets_a_former_replica(self) -> None:
        """While nginx reloads, its former processes accept connections beside the new ones."""
        stub, refused = Stub(self), []
        client = self.start(stub).client(MODERN)
        self.assertEqual(client.call("far__write"), "done")

        def refuse(request: Request) -> None:
            refused.append(True)
            without_session(request)

        front(stub, lambda request: is_method("tools/call")(request) and not refused, refuse)
        self.assertEqual((client.call("far__write"), len(stub.calls)), ("done", 2))
        front(stub, is_method("tools/call"), refuse)
        self.assertIn("error", client.begin("far__write").first())
        self.assertEqual((len(refused), len(stub.calls)), (4, 2))

    def test_failed_connections_leave_a_call_both_of_its_resends(self) -> None:
        former = Stub(self)
        # No kept connection outlives the former replica.
        client = self.start(former, headers={"Connection": "close"}).client(MODERN)
        self.assertEqual(client.call("far__write"), "done")
        former.shutdown()
        former.server_close()
        with ThreadPoolExecutor() as pool:
            result = pool.submit(client.call, "far__write")
            # Three attempts fail, and the fourth comes after 0.7 s.
            time.sleep(0.4)
            faults = (lambda request, _: without_session(request),) * 2
            stub = Stub(self, address=former.server_address, faults=faults)
            self.assertEqual((result.result(LIMIT), len(stub.calls)), ("done", 3))

    def test_a_call_that_lacked_a_session_is_sent_again_after_an_inconclusive_test(self) -> None:
        stub = Stub(self)
        client = self.start(stub).client(MODERN)
        self.assertEqual(client.call("far__write"), "done")
        outages = [True]
        front(
            stub,
            lambda request: is_method("server/discover")(request) and outages and outages.pop(),
            lambda request: request.reply(502),
        )
        stub.faults.append(lambda request, _: without_session(request))
        self.assertEqual((client.call("far__write"), len(stub.calls), outages), ("done", 3, []))
        # With another code the refusal may be a handler's, unless the test fails as well.
        stub.faults.append(lambda request, _: request.reply(400, error(-32603, "No session")))
        self.assertIn("error", client.begin("far__write").first())
        self.assertEqual(len(stub.calls), 4)

    def test_the_first_call_after_an_outage_finds_the_older_revision(self) -> None:
        stub = Stub(self)
        gateway = self.start(stub)
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")
        stub.respond = lambda request: request.reply(404, "no route")
        self.assertIn("has not run", gateway.client(MODERN).call("far__write"))
        until("the outage", lambda: gateway.get("/health").status == 503)
        # The pauses between the probes grow.
        time.sleep(4)
        front(stub, is_modern, without_session)
        self.assertEqual(gateway.client(MODERN).call("far__write"), "done")

    def test_a_call_outlasts_sessions_that_begin_at_a_former_replica(self) -> None:
        for last in ["notifications/initialized", "tools/call"]:
            stub, doomed = without_stream(Stub(self)), [True] * 3
            client = self.start(stub, stateless=True).client()
            self.assertEqual(client.call("far__write"), "done")

            def respond(request: Request, stub=stub, doomed=doomed, last=last) -> None:
                if is_method(last)(request) and doomed and doomed.pop():
                    stub.sessions.pop(request.headers["mcp-session-id"], None)
                stub.serve(request)

            stub.sessions.clear()
            stub.respond = respond
            self.assertEqual((client.call("far__write"), len(stub.calls)), ("done", 2), last)

    def test_a_session_is_replaced_whatever_the_server_says(self) -> None:
        def own(request: Request, code: int) -> dict:
            return error(code, "Who are you?", message_of(request).get("id"))

        def only_pings(request: Request) -> None:
            is_ping = is_method("ping")(request)
            request.reply(200, response(message_of(request)) if is_ping else own(request, -32602))

        # With whether the refusal shows that the call has not run.
        answers: list[tuple[Answer, bool]] = [
            (lambda r: r.reply(400, error(-32000, "Bad Request: Server not initialized")), True),
            (lambda r: r.reply(409, "gone"), True),
            (lambda r: r.reply(404, own(r, -32005)), False),
            (lambda r: r.reply(200, own(r, -32602)), False),
            (only_pings, False),
            (lambda r: setattr(r, "close_connection", True), False),
            (lambda r: r.reply(500, "oops"), False),
            (lambda r: r.reply(200, "<html>"), False),
        ]

        def attempt(answer: Answer, is_repeated: bool, stub: Stub, gateway: Gateway) -> None:
            client = gateway.client()
            self.assertEqual(client.call("far__write"), "done")
            stub.disown = answer
            stub.sessions.clear()
            self.assertEqual(client.call("far__write") == "done", is_repeated)
            until("a call", lambda: time.sleep(0.3) or client.call("far__write") == "done")
            self.assertEqual(len(stub.calls), 2 + is_repeated)

        stubs = [without_stream(Stub(self)) for _ in answers]
        for stub in stubs:
            front(stub, is_modern, lambda request: request.reply(400, error(-32600, "no")))
        gateways = [
            self.start(stub, share=n % 2 == 0, stateless=True) for n, stub in enumerate(stubs)
        ]
        with ThreadPoolExecutor(len(answers)) as pool:
            list(pool.map(attempt, *zip(*answers, strict=True), stubs, gateways))

    def test_errors_and_outages_cost_no_session_that_works(self) -> None:
        stub = without_stream(Stub(self))
        gateway = self.start(stub)
        client = gateway.client()
        self.assertEqual(client.call("far__write"), "done")
        front(stub, is_method("ping"), lambda request: request.reply(400, "unknown method"))
        stub.faults = [lambda r, call: r.reply(200, error(-32602, "no", call["id"]))] * 50
        stub.faults.append(lambda request, _: request.reply(403, "this session may not do that"))
        began = time.monotonic()
        self.assertEqual({client.call("far__write") for _ in range(50)}, {"no"})
        self.assertRegex(client.call("far__write"), "may not do that.*has not run")
        pings = sum(b'"ping"' in seen[3] for seen in stub.seen)
        self.assertTrue(1 <= pings <= 1 + time.monotonic() - began, pings)
        stub.respond = lambda request: request.reply(502, "<html>")
        self.assertIn("may have", client.call("far__write"))
        until("the outage", lambda: gateway.get("/health").status == 503)
        stub.respond = stub.serve
        until("its end", lambda: gateway.get("/health").status == 200)
        self.assertEqual(client.call("far__write"), "done")
        self.assertEqual(len({call["mcp-session-id"] for call in stub.calls}), 1)

    def test_a_call_outlives_its_session_and_can_still_ask(self) -> None:
        stub, resumed, answered = Stub(self), Event(), Event()
        client = self.start(stub).client(can=["elicitation"])

        def slowly(request: Request, call: dict) -> None:
            request.stream(event({"jsonrpc": "2.0", "id": 0, "method": "elicitation/create"}))
            resumed.wait(LIMIT)
            answered.wait(LIMIT)
            request.wfile.write(event(response(call, "late")).encode())

        stub.faults = [slowly]
        running = client.begin("far__write")
        question = running.first("elicitation/create")
        former = stub.calls[0]["mcp-session-id"]

        def take_answer(request: Request) -> None:
            if request.headers["mcp-session-id"] == former:
                answered.set()
            request.reply(202)

        front(stub, lambda request: "result" in message_of(request), take_answer)
        stub.sessions.clear()
        self.assertEqual(client.call("far__write"), "done")
        time.sleep(6)
        client.answer(question, action="decline")
        resumed.set()
        self.assertEqual((running.value(), len(stub.calls)), ("late", 2))
        farewell = ("DELETE", former)
        until("its end", lambda: farewell in [(s[0], s[2]["mcp-session-id"]) for s in stub.seen])

    def test_cookies_stay_with_their_session(self) -> None:
        stub, routes = Stub(self), itertools.count()
        past = formatdate(0, usegmt=True)

        def balance(request: Request) -> None:
            if "route=" in request.headers["cookie"]:
                return stub.serve(request)
            if request.headers["mcp-session-id"]:
                return request.reply(404)
            cookies = [f"route={next(routes)}; Path=/; HttpOnly", "other=1; Path=/mcpx"]
            cookies += ["old=1", f"old=2; Expires={past}", "brief=1; Max-Age=0"]
            return request.reply(307, "", {"Location": "/mcp", "Set-Cookie": cookies})

        stub.respond = balance
        gateway = self.start(stub, headers={"Cookie": "own=1"})
        for client in [gateway.client() for _ in range(4)]:
            self.assertEqual(client.tools(), ["far__write", "far__read"])
            self.assertEqual(client.call("far__write"), "done")
        pairs = {(fields["mcp-session-id"], fields["cookie"]) for _, _, fields, _ in stub.seen}
        cookies = [cookie for session, cookie in pairs if session]
        self.assertEqual(len(cookies), len({session for session, _ in pairs if session}))
        self.assertEqual(len(cookies), len(set(cookies)))
        for cookie in cookies:
            self.assertRegex(cookie, r"^route=\d+; own=1$")

    def test_the_newest_cookies_are_kept_and_replace_configured_ones(self) -> None:
        stub = Stub(self)

        def mint(request: Request) -> None:
            cookie = request.headers["cookie"]
            if "own=2" in cookie:
                return stub.serve(request)
            first = 30 if "c0=" in cookie else 0
            cookies = [f"c{number}=1" for number in range(first, first + 30)]
            cookies += ["own=2"] if first else []
            return request.reply(307, "", {"Location": "/mcp", "Set-Cookie": cookies})

        stub.respond = mint
        gateway = self.start(stub, headers={"Cookie": "own=1; other=1"})
        self.assertEqual(gateway.client().call("far__write"), "done")
        sent = {fields["cookie"] for _, _, fields, _ in stub.seen if fields["mcp-session-id"]}
        wanted = [f"c{number}=1" for number in range(11, 60)] + ["own=2", "other=1"]
        self.assertTrue(sent)
        for cookie in sent:
            self.assertCountEqual(cookie.split("; "), wanted)

    def test_a_new_client_gets_what_a_deploy_has_changed(self) -> None:
        def deployed(request: Request) -> None:
            reply = response(message_of(request))
            if "capabilities" in reply["result"]:
                reply["result"]["capabilities"]["prompts"] = {}
            tool = {"name": "renamed", "inputSchema": {"type": "object"}}
            reply["result"] |= {"tools": [tool], "prompts": [{"name": "greet"}]}
            request.reply(200, reply)

        stub = without_stream(Stub(self))
        gateway = self.start(stub)
        revisions = ["2025-11-25", MODERN]
        for revision in revisions:
            self.assertEqual(gateway.client(revision).tools(), ["far__write", "far__read"])
        # The watcher must have read the former lists, too.
        time.sleep(1)
        stub.sessions.clear()
        front(stub, lambda r: "id" in message_of(r) and not r.headers["mcp-session-id"], deployed)
        time.sleep(3)
        for revision in revisions:
            client = gateway.client(revision)
            for kind, name in [("tools", "far__renamed"), ("prompts", "far__greet")]:

                def is_listed(client: Client = client, kind: str = kind, name: str = name) -> bool:
                    return name in str(client.send(f"{kind}/list").first())

                # On a busy machine the new list can come after the wait of 0.5 s.
                began = time.monotonic()
                self.assertTrue(is_listed() or time.monotonic() - began > 0.4, (revision, kind))
                until(name, is_listed)

    def test_a_slow_first_list_is_awaited(self) -> None:
        stub = Stub(self)
        front(stub, is_method("tools/list"), lambda r: time.sleep(4.5) or stub.serve(r))
        gateway = self.start(stub)
        for revision in ["2025-11-25", MODERN]:
            self.assertEqual(gateway.client(revision).tools(), ["far__write", "far__read"])

    def test_tools_that_cannot_be_read_fail_the_check(self) -> None:
        stub = Stub(self)
        front(stub, is_method("tools/list"), lambda request: request.reply(500))
        words = [PROGRAM, "--check-tools", *self.config(far=stub.entry())]
        done = subprocess.run(words, capture_output=True, text=True, timeout=LIMIT)
        self.assertEqual((done.returncode, "doesn't list its tools" in done.stderr), (1, True))

    def test_a_refusal_keeps_its_reason_and_its_time(self) -> None:
        stub = Stub(self)
        gateway = self.start(stub)
        client, later = gateway.client(), formatdate(time.time() + 3_600, usegmt=True)
        for status, body, fields, words in [
            (402, "Pay for secret-key", {}, r"402 \(Pay for \[secret\]\)"),
            (403, {"error": "not on the list"}, {}, "not on the list"),
            (429, "Too Many Requests", {"Retry-After": "37"}, "try again in 37 s"),
            (429, error(-32000, "secret-key?"), {"Retry-After": later}, r"t\]\?.* 3\d\d\d s"),
        ]:
            stub.faults = [lambda r, _, reply=(status, body, fields): r.reply(*reply)]
            self.assertRegex(client.call("far__write"), f"{words}.*The tool has not run")
        self.assertEqual(len(stub.calls), 4)
        self.assertNotIn("secret-key", gateway.log.read_text() + gateway.get("/status").text)

    def test_a_limited_server_is_left_alone_and_is_not_down(self) -> None:
        stub = Stub(self)
        gateway = self.start(stub)
        client = gateway.client()
        self.assertEqual(client.call("far__write"), "done")
        until("the watcher", lambda: sum(seen[0] == "GET" for seen in stub.seen) >= 2)
        time.sleep(1)
        stub.respond = lambda request: request.reply(429, "", {"Retry-After": "600"})
        client.call("far__write")
        count = len(stub.seen)
        time.sleep(4)
        self.assertEqual(gateway.client().tools(), ["far__write", "far__read"])
        time.sleep(1)
        self.assertEqual((stub.seen[count:], gateway.get("/health").status), ([], 200))
        self.assertIn('server_up{server="far"} 1', gateway.get("/metrics").text)
        self.assertIn("asked for a pause", gateway.get("/status").text)

    def test_a_refused_handshake_is_explained_everywhere(self) -> None:
        reason = {"error": "secret-key is not on the allow list"}
        refusing = Web(self, lambda request: request.reply(403, reason))
        far = {"url": refusing.url, "headers": {"Authorization": "Bearer secret-key"}}
        gateway = self.gateway(*self.config(far=far, other=Stub(self).entry()))
        texts = [gateway.client().call("far__read"), gateway.get("/status").text]
        for text in [*texts, gateway.log.read_text()]:
            self.assertIn("[secret] is not on the allow list", text)

    def test_secrets_in_arguments_and_escaped_ones_stay_out_of_errors(self) -> None:
        words = ["--api-key", "first-hidden", "--token=second-hidden", "DB_PASSWORD=third-hidden"]
        words += ["postgres://app:fourth%2Dhidden@db/shop", "--root", "/srv/public"]
        far = {"url": Stub(self).url + "/mcp?key=fifth%2Bhidden"}
        gateway = self.gateway(*self.config(near=entry("legacy", *words), far=far))
        until("both servers", lambda: gateway.log.read_text().count("is ready") == 2)
        client = gateway.client()
        quoted = " ".join([*words, "fourth-hidden", "fifth+hidden"])
        line = json.dumps(error(-32000, quoted, "$ID")).replace('"$ID"', "$ID")
        found = client.call("near__print", line=line)
        self.assertEqual((found.count("[secret]"), "hidden" in found), (6, False), found)
        self.assertIn("--root /srv/public", found)

    def test_secrets_in_a_command_and_in_basic_credentials_stay_out_of_errors(self) -> None:
        words = ["--api-key", "first-hidden", "https://app:second%2Dhidden@example.com/"]
        client = self.gateway(*command("legacy", *words)).client()
        quoted = " ".join([*words, base64.b64encode(b"app:second-hidden").decode()])
        line = json.dumps(error(-32000, quoted, "$ID")).replace('"$ID"', "$ID")
        found = client.call("print", line=line)
        self.assertEqual((found.count("[secret]"), "hidden" in found), (3, False), found)

    def test_the_status_shows_a_server_whose_calls_fail(self) -> None:
        stub = Stub(self)
        gateway = self.start(stub)
        client = gateway.client()
        stub.faults = [lambda request, _: request.reply(500, "the database is gone")] * 3
        for words in ["its last call has failed", "its last call has failed", "its calls fail"]:
            client.call("far__write")
            self.assertRegex(gateway.get("/status").text, f"{words}.*the database is gone")
        self.assertIn('server_up{server="far"} 0', gateway.get("/metrics").text)
        self.assertEqual(client.call("far__write"), "done")
        self.assertIn('server_up{server="far"} 1', gateway.get("/metrics").text)

    def test_a_restriction_in_the_file_is_never_lost(self) -> None:
        stub = Stub(self)
        for members, running, status in [
            ({"tools": ["read"]}, ["read"], 0),
            ({"tools": ["*"], "disabled": "false", "autoApprove": ["a"]}, ["read", "write"], 0),
            ({"disabled_tools": ["write"], "sandboxEnabled": False}, ["read"], 0),
            ({"tools": {"read": True}}, [], 1),
            ({"disabledTools": [{"name": "write"}]}, [], 1),
            ({"disabled": "true"}, [], 1),
            ({"enabled": 0}, [], 1),
            ({"sandboxEnabled": True}, [], 1),
            ({"enableResources": True, "alwaysAllowedTools": ["a"]}, [], 1),
            ({"enablePrompts": False}, [], 1),
            ({"allowTools": ["read"]}, [], 1),
            ({"denylist": ["write"]}, [], 1),
            ({"hiddenTools": ["write"]}, [], 1),
            ({"isActive": False}, [], 1),
            ({"isActive": True, "alwaysAllow": ["a"]}, ["read", "write"], 0),
            ({"toolFilter": {"allow": ["read"]}}, [], 1),
        ]:
            config = self.config(far=stub.entry() | members)
            found, report = self.check(*config)
            self.assertEqual(found, status, report)
            gateway = self.gateway(*config)
            client = gateway.client()
            ran = [tool for tool in ["read", "write"] if client.call(f"far__{tool}") == "done"]
            self.assertEqual((ran, gateway.get("/health").status), (running, 200), members)
            for text in [report, gateway.log.read_text()] if status else []:
                self.assertIn(f'"{next(iter(members))}"', text)
            gateway.process.kill()

    def test_a_reload_stops_a_server_whose_new_restriction_cannot_be_read(self) -> None:
        stub = Stub(self)
        gateway = self.start(stub)
        for file in [
            {"mcpServers": {"far": stub.entry() | {"disabled": "yes"}}},
            {"mcpServers": {"far": stub.entry()}, "mcp": {"excluded": ["far"]}},
        ]:
            self.config(far=stub.entry())
            gateway.reload()
            until("the server", lambda: gateway.client().call("far__read") == "done")
            self.write("mcp.json", file)
            gateway.reload()
            self.assertIn("no server 'far'", gateway.client().call("far__read"))

    def test_a_key_in_a_file_is_rotated_by_a_reload(self) -> None:
        stub, keys = Stub(self), ["first"]
        front(stub, lambda r: r.headers["x-key"] != keys[-1], lambda r: r.reply(401))
        secrets = self.write("secrets.env", "KEY=first\n")
        gateway = self.start(stub, envFile=secrets, headers={"X-Key": "${KEY}"})
        client = gateway.client()
        self.assertEqual(client.call("far__write"), "done")
        keys.append("second")
        self.write("secrets.env", "KEY=second\r\n", "utf-16")
        gateway.reload()
        until("the new key", lambda: client.call("far__write") == "done")
