"""Checks, renews and ends the logins of docs/guides/LOGINS.md, with the standard library alone.

    ALOFT_TOKEN=$(aloft-node token --prefix login/ --key-file key) \\
      python3 logins.py check|renew|end COOKIE http://127.0.0.1:7180...
"""

import http.client
import os
import sys
import time
import uuid
from dataclasses import dataclass
from urllib.parse import quote, unquote, urlencode, urlsplit


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes


class SessionError(Exception):
    """The cluster has given no usable answer. A write may have been done all the same."""


class Sessions:
    """Sends requests to any of a cluster's nodes. Use one for each thread."""

    def __init__(self, urls: list[str], token: str, timeout_s: float = 20) -> None:
        self.urls = urls
        self.token = token
        self.timeout_s = timeout_s
        self.place = 0

    def request(
        self, method: str, path: str, query: dict, body: bytes = b"", etag: str | None = None
    ) -> Response:
        """Retries until a node gives a definite answer. All attempts have the same key."""
        headers = {"Idempotency-Key": str(uuid.uuid4())} | ({"If-Match": etag} if etag else {})
        end = time.monotonic() + self.timeout_s
        while time.monotonic() < end:
            try:
                response = self.attempt(method, path, {"timeout-ms": 1500} | query, body, headers)
                if response.status not in (503, 504):
                    return response
                problem = response.body.decode()
            except (OSError, http.client.HTTPException) as error:
                problem = repr(error)
            self.place += 1
            time.sleep(0.05)
        raise SessionError(f"no node has answered within {self.timeout_s} s: {problem}")

    def attempt(self, method: str, path: str, query: dict, body: bytes, headers: dict) -> Response:
        url = urlsplit(self.urls[self.place % len(self.urls)])
        kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        connection = kind(url.netloc, timeout=query.get("timeout-ms", 10_000) / 1000 + 0.5)
        try:
            headers = {"Authorization": f"Bearer {self.token}"} | headers
            connection.request(method, f"{path}?{urlencode(query)}", body, headers)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())
        finally:
            connection.close()


class Logins:
    """A cookie has the session's ID of 32 characters, and then the percent-encoded user name."""

    def __init__(self, sessions: Sessions) -> None:
        self.sessions = sessions

    def check(self, cookie: str) -> bytes | None:
        """The login's state, or None if the user isn't logged in."""
        response = self.ask("GET", cookie)
        return response.body if response else None

    def renew(self, cookie: str, seconds: int = 30 * 86_400) -> bool:
        """Sets the login's lifetime from now on. False if the user isn't logged in."""
        return self.ask("PUT", cookie, "/lifetime", seconds=seconds) is not None

    def end(self, cookie: str) -> bool:
        """Logs the user out. False if the user wasn't logged in."""
        return self.ask("DELETE", cookie) is not None

    def ask(self, method: str, cookie: str, part: str = "", **query: int) -> Response | None:
        session, principal = cookie[:32], "login/" + unquote(cookie[32:])
        if len(session) < 32 or len(principal.encode()) > 255:
            return None
        path = f"/v1/sessions/{quote(session, safe='')}{part}"
        response = self.sessions.request(method, path, {"principal": principal} | query)
        if response.status not in (200, 204, 404):
            raise SessionError(f"{response.status}: {response.body.decode()}")
        return None if response.status == 404 else response


def main() -> None:
    if len(sys.argv) < 4 or sys.argv[1] not in ("check", "renew", "end"):
        sys.exit(__doc__)
    command, cookie, *urls = sys.argv[1:]
    logins = Logins(Sessions(urls, os.environ.get("ALOFT_TOKEN", "")))
    try:
        result = getattr(logins, command)(cookie)
    except SessionError as error:
        sys.exit(str(error))
    if result is None or result is False:
        sys.exit("not logged in")
    print("ok")


if __name__ == "__main__":
    main()
