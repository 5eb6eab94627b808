"""Follows the tutorials of docs/start as a reader does.

A block after a line "`FILE`:" is saved as that file. All `sh` blocks of a page run in one shell.
A `text` block must be in the output of the block before it; " ... " stands for anything.
"""

import argparse
import os
import re
import subprocess
import tempfile
from pathlib import Path

from processes import ROOT, free_ports, running

BLOCK: re.Pattern = re.compile(r"^(?:`([^`\n]+)`:\n\n)?```(\w*)\n(.*?)^```$", re.M | re.S)
SEPARATOR: str = "--- next block ---"

# What stands in for minutes of compiling.
FINISHED_BUILD: str = r"""
swift() { mkdir -p .build/debug && ln -s "$PRODUCTS/example-notes" .build/debug/notes; }
script/install() {
  mkdir -p "$2/lib/pkgconfig"
  for pair in aloft:AloftC aloft_node:AloftNodeC; do
    ln -s "$PRODUCTS/lib${pair#*:}.so" "$2/lib"
    printf '%s\n' Name: Description: 'Version: 0' "Cflags: -I$PWD/../aloft/include" \
      "Libs: -L$2/lib -l${pair#*:}" >"$2/lib/pkgconfig/${pair%:*}.pc"
  done
}
"""
REAL_BUILD: str = 'script/install() { "$(realpath ../aloft)/script/install" "$@"; }\n'


def with_free_ports(text: str) -> str:
    """Moves the ports 700x and 808x, also where the last digit is a variable."""
    tens = free_ports() // 10
    moved = {"700": str(tens), "808": str(tens + 1)}
    return re.sub(r"\b(700|808)(?=\d\b|\$)", lambda found: moved[found[1]], text)


def prepare(page: str, folder: Path) -> tuple[str, dict[int, str]]:
    """Saves the page's files; returns its commands, and the outputs by their block's number."""
    commands: list[str] = []
    outputs: dict[int, str] = {}
    text = with_free_ports((ROOT / f"docs/start/{page}.md").read_text())
    for name, language, body in BLOCK.findall(text):
        if name:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(body)
        elif language == "sh":
            commands.append(body)
        elif language == "text":
            outputs[len(commands) - 1] = body
        # samples.py compiles Swift, and Tests/clients/proxies.py runs the other two.
        elif language not in ("swift", "haproxy", "nginx"):
            raise SystemExit(f"FAILED: {page}.md has a block that isn't checked:\n{body}")
    return f"echo '{SEPARATOR}'\n".join(commands), outputs


def follow(page: str, products: Path, builds: bool, home: Path) -> None:
    folder = home / "reader"
    folder.mkdir()
    (home / "aloft").symlink_to(ROOT)
    (folder / "Benchmarks").symlink_to(ROOT / "Benchmarks")
    commands, outputs = prepare(page, folder)
    script = (REAL_BUILD if builds else FINISHED_BUILD) + commands.replace("$HOME", str(home))
    env = {name: value for name, value in os.environ.items() if not name.startswith("ALOFT_")}
    env |= {"PRODUCTS": str(products), "PATH": f"{products}:{env['PATH']}"}
    env["DATABASE_URL"] = os.environ["ALOFT_TEST_STORE"]
    env["no_proxy"] = "127.0.0.1," + env.get("no_proxy", "")
    with (
        (home / "out").open("w") as out,
        (home / "err").open("w") as err,
        running(["bash", "-euc", script], cwd=folder, env=env, stdout=out, stderr=err) as shell,
    ):
        try:
            status = shell.wait(3600 if builds else 600)
            fault = f"exit status {status}" if status else ""
        except subprocess.TimeoutExpired:
            fault = "timed out"
    said = (home / "out").read_text()
    for number, wanted in outputs.items():
        pattern = ".*".join(re.escape(part.strip()) for part in wanted.split("..."))
        if not fault and not re.search(pattern, said.split(SEPARATOR)[number], re.S):
            fault = f"block {number + 1} doesn't print\n{wanted}"
    if fault:
        raise SystemExit(f"{(home / 'err').read_text()[-6000:]}{said}\nFAILED: {page}.md: {fault}")
    print(f"ok  {page}.md, with {len(outputs)} outputs", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("products", type=Path)
    parser.add_argument("--build", action="store_true")
    parser.add_argument("pages", nargs="*", default=["SWIFT", "C", "DEPLOY", "GATEWAY"])
    given = parser.parse_intermixed_args()
    for page in given.pages:
        with tempfile.TemporaryDirectory() as home:
            follow(page, given.products.resolve(), given.build, Path(home))


if __name__ == "__main__":
    main()
