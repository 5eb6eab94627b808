"""unavailable.py PRODUCTS: examples answer 503 with Retry-After while sessions can't be served.

One node alone refuses replicated sessions. service.py checks the reference services' answers.
"""

import contextlib
import http.client
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import PATIENCE_S, until
from service import free_ports


def post(port: int, path: str) -> tuple[int, str | None] | None:
    """The status and Retry-After, or None while nobody listens."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    with contextlib.closing(connection), contextlib.suppress(ConnectionRefusedError):
        connection.request("POST", path, "milk", {"idempotency-key": "1"})
        response = connection.getresponse()
        return response.status, response.getheader("retry-after")
    return None


def check(program: Path, prefix: str) -> None:
    ports = free_ports(2)
    # No session can have the long name, so a later attempt won't help.
    answers = {prefix + "tea": (503, "1"), prefix + "a" * 300: (400, None)}
    with tempfile.TemporaryDirectory() as folder:
        process = subprocess.Popen([program, "1", *map(str, ports)], cwd=folder)
        try:
            for path, wanted in answers.items():
                found = until("an answer", lambda path=path: post(ports[0], path))
                if found != wanted:
                    sys.exit(f"FAILED: {program.name} answers {found} to {path}, not {wanted}")
        finally:
            process.kill()
            process.wait(PATIENCE_S)
    print(f"ok  {program.name}")


if __name__ == "__main__":
    for name, prefix in ("example-notes", "/"), ("example-chat-cluster", "/rooms/"):
        check(Path(sys.argv[1]).resolve() / name, prefix)
