"""http_uploads.py deadline|budget URL TOKEN OTHER_TOKEN: incomplete bodies of session requests.

TOKEN is for the prefix login/, and OTHER_TOKEN for one principal. Each upload asks for
100 Continue, which shows that the node has accepted the request and waits for its body.
"""

import socket
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

sys.path.append(str(Path(__file__).resolve().parents[1] / "operations"))

from harness import PATIENCE_S, Wrong, until  # noqa: E402

BUDGET_MIB = 32


class Upload:
    """A creation whose head has been sent. `status` is that of the node's latest response."""

    def __init__(self, stack: ExitStack, token: str, target: str, length: int) -> None:
        url = urlsplit(sys.argv[2])
        self.socket = socket.create_connection((url.hostname, url.port), PATIENCE_S)
        self.reader = self.socket.makefile("rb")
        stack.callback(self.close)
        self.socket.sendall(
            f"POST /v1/{target}&durability=durable HTTP/1.1\r\nHost: a\r\nConnection: close\r\n"
            f"Authorization: Bearer {token}\r\nContent-Length: {length}\r\n"
            "Expect: 100-continue\r\n\r\n".encode()
        )
        self.read_response()

    def read_response(self) -> None:
        self.status = int(self.reader.readline().split()[1])
        self.text = self.reader.readline() if self.status == 100 else self.reader.read()

    def finish(self, body: bytes) -> "Upload":
        if self.status == 100:
            self.socket.sendall(body)
            self.read_response()
        return self

    def expect(self, status: int, words: bytes = b"") -> None:
        if self.status != status or words not in self.text:
            raise Wrong(f"expected {status} {words}, but got {self.status} {self.text}")

    def close(self) -> None:
        self.reader.close()
        self.socket.close()


def check_deadline(stack: ExitStack, token: str, _: str) -> None:
    """A body that is complete only after timeout-ms gets 503, and creates nothing."""
    target = "names/late?principal=login/ada&timeout-ms="
    late = Upload(stack, token, target + "20", 1)
    late.expect(100)
    time.sleep(0.05)
    late.finish(b"x").expect(503, b"before the body was complete")
    Upload(stack, token, target + "60000", 1).finish(b"x").expect(201)


def check_budget(stack: ExitStack, token: str, other_token: str) -> None:
    """All principals of a prefix have one budget, which a closed connection gives back."""

    def begin(name: str) -> Upload:
        return Upload(stack, token, f"sessions?principal=login/{name}", 1 << 20)

    held = [begin(f"user{number}") for number in range(BUDGET_MIB)]
    for upload in held:
        upload.expect(100)
    begin("another").expect(503, b"too many uploads")
    Upload(stack, other_token, "sessions?timeout-ms=60000", 1).finish(b"x").expect(201)
    held[0].close()
    until("room for another upload", lambda: begin("another").status == 100)


def main() -> None:
    check, _, token, other_token = sys.argv[1:]
    with ExitStack() as stack:
        target = "sessions?principal=login/first"
        until("the node", lambda: Upload(stack, token, target, 1).finish(b"x").status == 201)
        {"deadline": check_deadline, "budget": check_budget}[check](stack, token, other_token)


if __name__ == "__main__":
    main()
