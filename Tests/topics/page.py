"""The page of TOPICS.md in Chromium, behind the guide's nginx."""

import json
from pathlib import Path

from board import Node, same
from browser import Browser, Tab
from guides import samples
from harness import until
from store_servers import FOLDER, spawn

MARKUP: str = '</script><img src=x onerror="self.isFirst=0"><!--<script><\u0338 \'\\\r\n\u2028ü'
# As the guide says, a request is repeated with its key until it succeeds.
POST: str = """self.post = async (path, body) => {
  const request = { method: 'POST', body, headers: { 'Idempotency-Key': crypto.randomUUID() } }
  while (!(await fetch(path, request).catch(() => ({}))).ok)
    await new Promise(go => setTimeout(go, 200))
}"""
ROWS: str = "[...document.querySelectorAll('p')].map(row => row.textContent)"


def start_proxy() -> None:
    Path("board.js").write_text("".join(samples("js")))
    Path("nginx.conf").write_text(samples("nginx")[0])
    settings = f"daemon off; master_process off; pid {FOLDER}/nginx.pid;"
    spawn("nginx", "/usr/sbin/nginx", "-e", "stderr", "-c", FOLDER / "nginx.conf", "-g", settings)
    until("nginx listens", (FOLDER / "nginx.pid").exists)


def sign_in(browser: Browser, user: str) -> Tab:
    """Each user has a host, and so a cookie. `isFirst` stays until the page is loaded again."""
    tab = Tab(browser, f"http://{user}.localhost:8000/")
    tab.wait("document.title == 'Sign in'")
    tab.value(f"{POST}; post('/sign-in?user={user}')")
    tab.evaluate("location.reload()")
    tab.wait("document.readyState == 'complete' && typeof show == 'function'")
    tab.value(f"self.isFirst = true; {POST}")
    return tab


def post(tab: Tab, path: str, body: str = "") -> None:
    tab.value(f"post('{path}', {json.dumps(body)})")


def expect_state(tab: Tab, node: Node, notes: tuple[str, ...] = ()) -> None:
    cards = node.call("topic/fields", name="room:")
    rows = sorted([*(f"{card}: {text}" for card, text in cards.items()), *notes])
    until(f"the page shows {rows}", lambda: sorted(tab.value(ROWS)) == rows)
    same(tab.value("self.isFirst && !document.images.length"), True, "the page is as it was loaded")


def edit_through_a_kill(tabs: dict[str, Tab], nodes: list[Node]) -> Node:
    """All set one card until Ada's node is gone and each has made more edits. Returns another."""

    def node_of_ada() -> list[str]:
        return [line[-1] for line in Path("streams").read_text().splitlines() if "ada" in line]

    def await_edits() -> None:
        for tab in tabs.values():
            tab.wait(f"edits > {tab.value('edits') + 10}")

    victim = nodes[int(until("Ada has a stream", node_of_ada)[-1]) - 1]
    for user, tab in tabs.items():
        tab.value(f"""self.edits = 0, self.isDone = false, self.editing = (async () => {{
          for (; !isDone; await new Promise(go => setTimeout(go, 50)))
            await post('/card?card=one', '{user} ' + edits++)
        }})(), 0""")
    await_edits()
    victim.kill()
    await_edits()
    for tab in tabs.values():
        tab.value("isDone = true, editing")
    return next(node for node in nodes if node is not victim)


def the_guides_page_works(*nodes: Node) -> None:
    start_proxy()
    browser = Browser()
    ada = sign_in(browser, "ada")
    # Ada gets it as an event, and the others in their pages.
    post(ada, "/card?card=__proto__", MARKUP)
    bob, cy = sign_in(browser, "bob"), sign_in(browser, "cy")
    post(bob, "/tell?user=ada", MARKUP)
    node = edit_through_a_kill({"ada": ada, "bob": bob, "cy": cy}, list(nodes))
    expect_state(ada, node, (MARKUP,))
    expect_state(bob, node)
    expect_state(cy, node)

    rows = bob.value(ROWS)
    post(ada, "/remove?user=bob")
    post(cy, "/logout")
    cy.wait("failures > 0")
    post(ada, "/card?card=secret", "for members")
    expect_state(ada, node, (MARKUP,))
    post(ada, "/tell?user=bob", "goodbye")
    bob.wait(f"{ROWS}.includes('goodbye')")
    same(bob.value(ROWS), [*rows, "goodbye"], "the page of a removed user")
    same(bob.value("self.isFirst"), True, "it wasn't loaded again")
    same(sorted(cy.value(ROWS)), sorted(rows), "the page after a logout")
    cy.value("failures = 10")  # That spares the minute of further attempts.
    cy.wait("document.title == 'Sign in'")

    node.call("topic/delete", name="room:")
    ada.wait("!self.isFirst && document.readyState == 'complete' && typeof show == 'function'")
    ada.value(f"self.isFirst = true; {POST}")
    post(ada, "/card?card=two", "after a gap")
    expect_state(ada, node)
    browser.close()
