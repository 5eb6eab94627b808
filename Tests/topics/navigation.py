"""The script of TOPICS.md in a tab that goes from page to page, and back."""

import textwrap
from pathlib import Path

from board import Node, same
from browser import Browser, Tab
from guides import samples
from harness import ROOT, until
from page import POST, ROWS, post, sign_in, start_proxy

COPIES: dict[str, str] = {
    "Benchmarks/Examples/example-chat-cluster/chat.html": "  ",
    "Sources/Cluster/AloftOperations/Page/live.html": "",
}
# Counts the tab's open streams at the moment when it makes one, which polling would miss.
COUNTER: str = """EventSource = class extends EventSource {
  constructor(url) {
    super(url)
    sessionStorage.open = +(sessionStorage.open ?? 0) + 1
    sessionStorage.most = Math.max(sessionStorage.most ?? 0, sessionStorage.open)
  }
  close() {
    if (!this.isClosed) sessionStorage.open--
    this.isClosed = true
    super.close()
  }
}
addEventListener('pageshow', event => self.isRestored = event.persisted)
"""


def all_pages_have_the_guides_script(*_: Node) -> None:
    script = samples("js")[0].partition("follow('/events'")[0]
    for path, indent in COPIES.items():
        same(textwrap.indent(script, indent) in (ROOT / path).read_text(), True, f"that in {path}")


def stream_count() -> int:
    """nginx keeps no other connection to a node."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    return sum(row[2].endswith(f":{8080:04X}") and row[3] == "01" for row in rows)


def go(tab: Tab, how: str, number: int, notes: list[str]) -> None:
    """Goes to a page, where one more note arrives."""
    tab.evaluate(how)
    tab.wait(f"location.search == '?{number}' && 'isRestored' in self")
    notes.append(f"note {len(notes)}")
    tab.value(POST)
    post(tab, "/tell?user=ada", notes[-1])
    tab.wait(f"{ROWS}.includes('{notes[-1]}')")
    same(tab.value("sessionStorage.most"), "1", "the most streams that the tab has held")
    until("the nodes have one stream", lambda: stream_count() == 1)


def walk(links: int, returns: int) -> None:
    start_proxy()
    Path("board.js").write_text(COUNTER + "".join(samples("js")))
    browser = Browser()
    tab = sign_in(browser, "ada")
    notes: list[str] = []
    for number in range(links):
        go(tab, f"location.href = '/?{number}'", number, notes)
        same(tab.value(ROWS), notes[number:], "the events of a new page")
    restored = 0
    for number in reversed(range(links - 1 - returns, links - 1)):
        go(tab, "history.back()", number, notes)
        rows, is_restored = tab.value(ROWS), tab.value("isRestored")
        restored += is_restored
        # Any other page has its first cursor if it comes from the HTTP cache, or else a new one.
        if is_restored or rows != notes[-1:]:
            same(rows, notes[number:], "the events of a page after a return")
    same(restored > 0, True, "a page has come from the back/forward cache")
    browser.close()


def a_tab_follows_seven_links_and_goes_back_twice(*_: Node) -> None:
    walk(links=7, returns=2)


def a_tab_follows_30_links_and_goes_back_ten_times(*_: Node) -> None:
    walk(links=30, returns=10)


STORIES: list = [all_pages_have_the_guides_script, a_tab_follows_seven_links_and_goes_back_twice]
LONG_STORIES: list = [a_tab_follows_30_links_and_goes_back_ten_times]
