"""Checks each route and status of sessions over HTTP, on a healthy cluster."""

import uuid

from harness import Wrong, until
from logins import Response, Sessions

ADA = {"principal": "login/ada"}


class Checker:
    def __init__(self, sessions: Sessions) -> None:
        self.sessions = sessions

    def __call__(
        self, status: int, line: str, query: dict = ADA, body: bytes = b"", **headers: str
    ) -> Response:
        """Sends one request, each to the next node, and demands that status."""
        method, path = line.split()
        fields = {name.replace("_", "-"): value for name, value in headers.items()}
        self.sessions.place += 1

        def attempt() -> Response | None:
            response = self.sessions.attempt(method, "/v1/" + path, query, body, fields)
            return None if response.status == 503 else response

        response = until(line, attempt)
        if response.status != status or response.headers["Cache-Control"] != "no-store":
            raise Wrong(f"{line} {query} {headers}: {response.status}, {response.body}")
        return response


def expect(condition: bool, what: str) -> None:
    if not condition:
        raise Wrong(what)


def new_key() -> dict[str, str]:
    return {"Idempotency_Key": str(uuid.uuid4())}


def check_life(ask: Checker, creation: str, is_named: bool) -> None:
    key, options = new_key(), ADA | {"lifetime": 1000, "state-max": 100_000}
    made = ask(201, f"POST {creation}", options, b"one", **key)
    again = ask(201, f"POST {creation}", options, b"one", **key)
    expect((again.body, again.headers["ETag"]) == (made.body, made.headers["ETag"]), "two sessions")
    by_id = made.headers["Location"].removeprefix("/v1/")
    expect(by_id == "sessions/" + made.body.decode(), "the location")
    path = creation if is_named else by_id
    other = ask(409 if is_named else 201, f"POST {creation}", options, b"other", **key)
    expect(other.body != made.body, "another creation was taken for a retry")

    read = ask(200, f"GET {path}")
    expect((read.body, read.headers["ETag"]) == (b"one", made.headers["ETag"]), "the first state")
    key, state = new_key(), bytes(range(256)) * 300
    put = ask(204, f"PUT {path}", ADA, state, If_Match=read.headers["ETag"], **key)
    again = ask(204, f"PUT {path}", ADA, state, If_Match=read.headers["ETag"], **key)
    expect(again.headers["ETag"] == put.headers["ETag"] != read.headers["ETag"], "two writes")
    ask(422, f"PUT {path}", ADA, b"other", **key)
    ask(413, f"PUT {path}", ADA, bytes(100_001))
    for method in ("GET", "PUT", "DELETE"):
        ask(412, f"{method} {path}", If_Match=read.headers["ETag"])
        ask(404, f"{method} {path}", {"principal": "login/bob"})
    for tag in ("", put.headers["ETag"].strip('"'), "W/" + put.headers["ETag"]):
        ask(412, f"PUT {path}", If_Match=tag)
    ask(200, f"GET {path}", If_Match=f'"x", {put.headers["ETag"]}, {read.headers["ETag"]}')
    expect(ask(200, f"GET {by_id}", If_Match="*").body == state, "a rejected write was done")

    def lifetime() -> int:
        return int(ask(200, f"GET {path}", ADA | {"peek": "true"}).headers["Aloft-Lifetime"] or 0)

    expect(0 < lifetime() <= 1000, "the first lifetime")
    ask(204, f"PUT {path}/lifetime", ADA | {"seconds": 5000}, **key)
    expect(1000 < lifetime() <= 5000, "the renewed lifetime")
    ask(204, f"PUT {path}/lifetime", ADA | {"seconds": 0}, **key)
    expect(lifetime() == 0, "another lifetime was taken for a retry")
    ask(204, f"DELETE {path}", **key)
    ask(204, f"DELETE {path}", **key)
    for method in ("GET", "PUT", "DELETE"):
        ask(404, f"{method} {path}")


def check_idle_timeouts(ask: Checker) -> None:
    first = ask(201, "POST sessions", ADA | {"idle-timeout": 1}).headers["Location"]
    second = ask(201, "POST sessions").headers["Location"]
    ask(204, f"PUT {second.removeprefix('/v1/')}/idle-timeout", ADA | {"seconds": 1})
    for path in (first, second):
        peek = ADA | {"peek": "true"}
        until("expiry", lambda p=path, q=peek: ask.sessions.request("GET", p, q).status == 404)


def check_rejections(ask: Checker, foreign_token: str) -> None:
    head, tag, expiry, secret, _ = ask.sessions.token.split("-")
    widened = "-".join([head, tag, expiry, secret, b"cart/".hex()])
    for token in ("", "nonsense", foreign_token, widened):
        refusal = ask(401, "POST sessions", ADA, b"x", Authorization=f"Bearer {token}")
        expect(refusal.headers["WWW-Authenticate"] == "Bearer", "no challenge")
    for name in ("", "login", "logins/ada", "cart/ada", "login/" + "x" * 250):
        ask(403, "POST sessions", {"principal": name})
    ask(403, "POST sessions", {})
    for query in ({"idle_timeout": 5}, {"lifetime": -1}, {"durability": "local"}):
        ask(400, "POST sessions", ADA | query)
    for field in ({"If_None_Match": "*"}, {"Idempotency_Key": "1"}):
        ask(400, "PUT names/any", **field)
    ask(400, "PUT names/any/lifetime")
    ask(414, "POST names/" + "x" * 256)
    ask(404, "GET sessions/" + "A" * 32)
    ask(405, "GET sessions")
    for line in ("GET v1/sessions/" + "A" * 32, "DELETE session/any", "PUT names/any/life"):
        expect(b"no such route" in ask(400, line).body, "a wrong path has another sentence")
    # The name of an entity's session has these bytes, and that of a topic has this prefix.
    ask(400, "POST names/%FFcart%FFada")
    for method in ("GET", "PUT", "DELETE"):
        ask(404, f"{method} names/topic%2Froom")


def check_statuses(sessions: Sessions, foreign_token: str) -> None:
    ask = Checker(sessions)
    check_life(ask, "sessions", is_named=False)
    check_life(ask, "names/a%2F%C3%BC%20b", is_named=True)
    check_idle_timeouts(ask)
    check_rejections(ask, foreign_token)
