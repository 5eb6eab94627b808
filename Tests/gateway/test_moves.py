"""A server's questions to its client, while their session moves between gateways."""

import json
import sys

from harness import HERE, LIMIT, Case, Client, Gateway, Response, until
from together import load_tests  # noqa: F401

ELICIT: str = "elicitation/create"
METHODS: list[str] = [ELICIT, "sampling/createMessage", "roots/list"]
SERVER: dict = {"command": sys.executable, "args": ["-S", str(HERE / "asking_server.py")]}
SERVER["stateless"] = True


def notification(name: str, **params: object) -> dict:
    return {"jsonrpc": "2.0", "method": f"notifications/{name}", "params": params}


def progress(question: dict, amount: int) -> dict:
    token = question["params"]["_meta"]["progressToken"]
    return notification("progress", progressToken=token, progress=amount)


class Moves(Case):
    def three(self, delay: str = "0s") -> list[Gateway]:
        """The first has the only vote. One that leaves waits for its calls without a limit."""
        options = ["--spares", "0", "--drain", "1h", "--drain-delay", delay]
        return self.cluster(*self.config(shop=SERVER), *options, count=3)

    def ask(self, client: Client, method: str = ELICIT) -> tuple[Response, dict]:
        call = client.begin("shop__ask" if client.path == "/mcp" else "ask", method=method)
        return call, call.first(method)

    def home(self, client: Client) -> int:
        """The pid of the gateway that has the session."""
        return client.call("shop__where" if client.path == "/mcp" else "where")

    def stop(self, gateway: Gateway, others: list[Gateway]) -> None:
        notice = "gets no further request"
        gateway.process.terminate()
        until("the notice", lambda: all(notice in other.log.read_text() for other in others))

    def heard(self, count: int) -> list[dict]:
        """The notifications that the servers have got, once there are that many."""
        path = self.folder / "heard"
        until("a notification", lambda: path.exists() and path.read_text().count("\n") >= count)
        return [json.loads(line) for line in path.read_text().splitlines()]

    def test_a_late_answer_reaches_no_other_question(self) -> None:
        first, second, third = self.three()
        client, questions = second.client(), []

        def ask_at(gateway: Gateway) -> Response:
            client.port = gateway.port
            until("the move", lambda: '"result"' in client.send("ping").text)
            self.assertEqual(self.home(client), gateway.process.pid)
            call, question = self.ask(client)
            questions.append(question)
            return call

        calls = [ask_at(second), ask_at(second)]
        self.stop(second, [first, third])
        calls.append(ask_at(third))
        second.process.kill()
        second.process.wait(LIMIT)
        second = Gateway(self, second.options)
        until("its return", lambda: second.get("/health").status == 200)
        third.process.kill()
        calls.append(ask_at(second))
        ids = [question["id"] for question in questions]
        self.assertEqual(len(set(ids)), 4, ids)
        # Above those without an epoch, which count from 1, and within 32 bits.
        self.assertTrue(all(2**30 <= one < 2**31 for one in ids), ids)
        for question in questions[:-1]:
            client.answer(question, action="accept")
        client.answer(questions[-1], action="decline")
        self.assertEqual(calls[-1].value(), {"action": "decline"})

    def follow_up(self, path: str, delay: str, has_moved: bool) -> None:
        """Calls that have begun before their gateway's SIGTERM end by what the client says."""
        first, home, last = self.three(delay)
        client = home.client(path=path)
        client.port = first.port
        entries = [first, last] if delay == "0s" else [first, home, last]
        asked = [(entry, *self.ask(client, method)) for entry in entries for method in METHODS]
        cancelled, _ = self.ask(client)
        cancellation = notification("cancelled", requestId=next(client.numbers) - 1)
        self.stop(home, [first, last])
        if has_moved:
            client.port = last.port
            self.assertEqual(self.home(client), last.process.pid)
        client.port = first.port
        self.assertEqual(client.post(progress(asked[0][2], 7)).status, 202)
        self.assertEqual(client.post(cancellation).status, 202)
        self.assertEqual(list(cancelled.messages()), [])
        found = [(one["gateway"], one["method"]) for one in self.heard(2)]
        methods = ["notifications/progress", "notifications/cancelled"]
        self.assertEqual(found, [(home.process.pid, method) for method in methods])
        for number, (entry, call, question) in enumerate(asked):
            client.port = entry.port
            client.answer(question, number=number)
            self.assertEqual(call.value(), {"number": number})
        # Had the cancellation moved the session, it would be at the first gateway.
        client.port = last.port
        self.assertEqual(self.home(client), last.process.pid)
        if delay == "0s":
            self.assertEqual(home.process.wait(LIMIT), 0)

    def test_a_home_that_drains_hears_its_client(self) -> None:
        self.follow_up("/mcp/shop", "0s", has_moved=False)

    def test_a_former_home_hears_its_client_through_any_gateway(self) -> None:
        self.follow_up("/mcp", "1h", has_moved=True)

    def test_an_answer_in_a_batch_reaches_a_home_that_drains(self) -> None:
        first, home, last = self.three()
        client = home.client("2025-03-26")
        client.port = first.port
        asked = [self.ask(client), self.ask(client)]
        self.stop(home, [first, last])
        answers = [{"jsonrpc": "2.0", "id": one["id"], "result": {}} for _, one in asked]
        self.assertEqual(client.post(answers[:1]).status, 202)
        client.port = last.port
        ping = {"jsonrpc": "2.0", "id": "p", "method": "ping"}
        self.assertEqual(client.post([answers[1], ping]).first()["id"], "p")
        self.assertEqual([call.value() for call, _ in asked], [{}, {}])
        self.assertEqual(self.home(client), last.process.pid)

    def test_progress_reaches_only_the_process_that_has_asked(self) -> None:
        gateway = self.gateway(*self.config(shop=SERVER, bank=SERVER), "--spares", "0")
        client = gateway.client()
        # Both servers choose the token 1.
        calls = [client.begin(f"{name}__ask", method=ELICIT) for name in ["shop", "bank"]]
        questions = [call.first(ELICIT) for call in calls]
        for amount, (call, question) in enumerate(zip(calls, questions, strict=True)):
            client.post(progress(question, amount))
            client.answer(question)
            call.value()
            client.post(progress(question, 9))
        # Each server has now read all that it was sent.
        for name in ["shop", "bank"]:
            client.call(f"{name}__where")
        wanted = [{"progressToken": 1, "progress": amount} for amount in [0, 1]]
        self.assertEqual([one["params"] for one in self.heard(2)], wanted)

    def test_status_503_says_when_to_come_back(self) -> None:
        first, home = self.cluster(*self.config(shop=SERVER), "--sessions", "1")
        client = home.client()
        call, _ = self.ask(client)
        del (newcomer := dict(client.headers))["mcp-session-id"]
        greeting = {"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {}}
        refusals = [Response(home.port, "POST", "/mcp", json.dumps(greeting), newcomer)]
        first.process.kill()
        until("the loss of the quorum", lambda: home.get("/health").status == 503)
        refusals += [home.get("/health"), client.send("ping")]
        found = [(one.status, one.headers["retry-after"]) for one in refusals]
        self.assertEqual(found, [(503, "1")] * 3, [one.text for one in refusals])
        call.connection.close()
