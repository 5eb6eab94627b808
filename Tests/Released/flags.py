"""The command lines of a release.

flags.py make BUILT HELP.txt    writes what --help of aloft-mcp, aloft-node and its commands says
flags.py check BUILT HELP.txt   each of those commands and flags is still taken, with a value if it
                                had one, and with the default that it showed; a node's options are
                                still read from the command line, a file and the environment
A flag may leave the help, as long as it is taken.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

COMMON = {
    "name": "kept-name",
    "listen": "127.0.0.1:27111",
    "session-listen": "127.0.0.1:27112",
    "advertise": "127.0.0.1:27113",
    "key-file": "{top}/key",
    "cluster": "kept-cluster",
    "zone": "kept-zone",
    "weight": "57",
    "timing": "relaxed",
    "control": "{top}/control",
    "loops": "3",
    "metrics-listen": "127.0.0.1:27115",
    "principal-limits": "clients=500,requests=1000",
    "log": "json",
    "log-level": "warning",
    "join-within": "5m",
}
EMBEDDED = {"seeds": "127.0.0.1:27114", "data": "{top}/data", "log-engine": "aloft"}
LATER = {"forget-after": "7m", "connections": "777", "session-memory": "96MiB"}
STORE = {
    "store": "postgresql://127.0.0.1:27116/kept",
    "store-password-file": "{top}/password",
    "store-plaintext": "yes",
}
# The options of three nodes: not all of them go together.
NODES = [
    COMMON | EMBEDDED | {"role": "standby", "format-version-max": "213"},
    COMMON | EMBEDDED | LATER | {"role": "voter", "expect": "5"},
    COMMON | LATER | STORE,
]
# check-config doesn't repeat these as they were given.
UNSHOWN = ("key-file", "principal-limits", "join-within", "forget-after", "session-memory", "store")


def run(built, command, *more, environment=None):
    program, *words = command.split()
    done = subprocess.run(
        [f"{built}/{program}", *words, *more],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        env={**os.environ, "COLUMNS": "80", **(environment or {})},
    )
    return done.returncode, done.stdout + done.stderr


def flags(text):
    """For each flag, whether it has a value, and its default."""
    found = {}
    entry = r"^  (-[\w-]+(?:, -[\w-]+)*)( <[^>]+>)?(.*(?:\n {4,}.*)*)"
    for names, value, about in re.findall(entry, text, re.M):
        default = re.search(r"\(default: (.*?)\)", " ".join(about.split()))
        for name in names.split(", "):
            found[name] = (bool(value), default and default[1])
    return found


def make(built, kept):
    listed = run(built, "aloft-node", "--help")[1].split("SUBCOMMANDS:")[1]
    commands = [f"aloft-node {word}" for word in re.findall(r"^  ([a-z][\w-]+)  ", listed, re.M)]
    with open(kept, "w") as file:
        for command in ["aloft-mcp", "aloft-node", *commands]:
            file.write(f"$ {command} --help\n{run(built, command, '--help')[1]}")


def broken_flags(built, command, text):
    today = run(built, command, "--help")[1]
    if " " in command and "SUBCOMMANDS:" in today and f"USAGE: {command}" not in today:
        yield f"`{command}` is gone"
    known = flags(today)
    for name, (has_value, default) in flags(text).items():
        now = known.get(name)
        if now is None:
            # Neither of these lines starts anything: a parser that knows the flag objects to the
            # value, or to the lack of one.
            said = run(built, command, name if has_value else f"{name}=x")[1]
            if not re.search(f"Missing value for '{name}|'{name}' does not take any value", said):
                yield f"`{command} {name}` is gone"
        elif now[0] != has_value:
            yield f"`{command} {name}` {'no longer takes' if has_value else 'now needs'} a value"
        elif default and now[1] and now[1] != default:
            yield f"the default of `{command} {name}` is {now[1]}, was {default}"


def broken_options(built, top, node):
    options = {name: value.format(top=top) for name, value in node.items()}
    Path(top, "password").write_text("a-password-for-this-test-alone\n")
    Path(top, "key").touch(0o600)
    Path(top, "key").write_text("a-key-for-this-test-data-alone-0123456789\n")
    Path(top, "file").write_text("".join(f"{name} = {text}\n" for name, text in options.items()))
    words = [word for name, value in options.items() for word in (f"--{name}", value)]
    variables = {"ALOFT_NODE_" + n.upper().replace("-", "_"): v for n, v in options.items()}
    command = "aloft-node check-config"
    for way, (status, said) in {
        "the command line": run(built, command, *words),
        "a file": run(built, command, "--config", f"{top}/file"),
        "the environment": run(built, command, environment=variables),
    }.items():
        missing = [n for n, value in options.items() if value not in said and n not in UNSHOWN]
        if status:
            yield f"options from {way}: {' '.join(said.split())[:200]}"
        elif missing:
            yield f"options from {way}: {missing[0]} is not shown"


def check(built, kept):
    parts = re.split(r"^\$ (.*) --help\n", Path(kept).read_text(), flags=re.M)[1:]
    helps = dict(zip(parts[::2], parts[1::2], strict=True))
    if not list(broken_flags(built, "aloft-mcp", "  --seeded <value>  A flag that never was.")):
        sys.exit("the comparison doesn't see a seeded flag")
    wrong = [fault for item in helps.items() for fault in broken_flags(built, *item)]
    with tempfile.TemporaryDirectory() as top:
        wrong += [fault for node in NODES for fault in broken_options(built, top, node)]
    if wrong:
        sys.exit("\n".join(wrong))
    count = sum(len(flags(text)) for text in helps.values())
    options = set().union(*NODES)
    print(f"{count} flags of {len(helps)} commands, and {len(options)} options in 3 forms hold")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("make", "check"):
        sys.exit(__doc__)
    {"make": make, "check": check}[sys.argv[1]](*sys.argv[2:])
