"""Chromium without a window, driven by its DevTools protocol over a pair of pipes."""

import itertools
import json
import os
import select
import subprocess
from typing import Any

from harness import PATIENCE_S, Wrong, until
from store_servers import FOLDER


class Browser:
    def __init__(self) -> None:
        words = ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run"]
        words += ["--disable-background-networking", "--no-proxy-server"]
        words += ["--host-resolver-rules=MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND"]
        words += ["--disable-background-timer-throttling", "--disable-renderer-backgrounding"]
        # Most of its processor time would go to windows that nobody sees.
        words += ["--no-startup-window", "--disable-extensions", "--disable-software-rasterizer"]
        words += ["--disable-features=SpareRendererForSitePerProcess", "--window-size=400,300"]
        words += [f"--user-data-dir={FOLDER}/browser", "--remote-debugging-pipe"]
        # It reads commands from descriptor 3, and answers on 4.
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            env=os.environ | {"TMPDIR": str(FOLDER)},
        )
        self.input, self.numbers = b"", itertools.count(1)

    def close(self) -> None:
        self.ask("Browser.close")
        self.process.wait(PATIENCE_S)

    def ask(self, method: str, session: str = "", **parameters: object) -> dict[str, Any]:
        """The answer, with a `result` or an `error`."""
        request = {"id": next(self.numbers), "method": method, "params": parameters}
        request |= {"sessionId": session} if session else {}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        while (answer := self.message()).get("id") != request["id"]:
            pass
        return answer

    def message(self) -> dict[str, Any]:
        while b"\0" not in self.input:
            if not select.select([self.process.stdout], [], [], PATIENCE_S)[0]:
                raise Wrong("the browser hangs")
            if not (more := self.process.stdout.read(1 << 16)):
                raise Wrong("the browser has ended")
            self.input += more
        message, _, self.input = self.input.partition(b"\0")
        return json.loads(message)


class Tab:
    def __init__(self, browser: Browser, address: str) -> None:
        made = browser.ask("Target.createTarget", url=address)["result"]
        attached = browser.ask("Target.attachToTarget", flatten=True, **made)["result"]
        self.browser, self.session = browser, attached["sessionId"]

    def evaluate(self, expression: str) -> dict[str, Any]:
        options = {"expression": expression, "returnByValue": True, "awaitPromise": True}
        return self.browser.ask("Runtime.evaluate", self.session, **options)

    def value(self, expression: str) -> Any:
        answer = self.evaluate(expression)
        if "error" in answer or "exceptionDetails" in answer["result"]:
            raise Wrong(f"`{expression}` fails: {answer}")
        return answer["result"]["result"].get("value")

    def wait(self, condition: str) -> None:
        """A page that is loading can't evaluate anything."""

        def holds() -> bool:
            return self.evaluate(condition).get("result", {}).get("result", {}).get("value") is True

        until(f"`{condition}` in the page", holds)
