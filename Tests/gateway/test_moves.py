"""A server's questions to its client, while their session moves between gateways."""

import sys

from harness import HERE, LIMIT, Case, Client, Gateway, Response, until
from together import load_tests  # noqa: F401

ELICIT: str = "elicitation/create"
SERVER: dict = {"command": sys.executable, "args": ["-S", str(HERE / "asking_server.py")]}


class Moves(Case):
    def three(self) -> list[Gateway]:
        """The first has the only vote. One that leaves waits for its calls without a limit."""
        options = ["--spares", "0", "--drain", "1h", "--drain-delay", "0s"]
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
        # Above those of earlier releases, which count from 1, and within 32 bits.
        self.assertTrue(all(2**30 <= one < 2**31 for one in ids), ids)
        for question in questions[:-1]:
            client.answer(question, action="accept")
        client.answer(questions[-1], action="decline")
        self.assertEqual(calls[-1].value(), {"action": "decline"})
