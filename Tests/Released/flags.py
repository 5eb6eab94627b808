"""flags.py BUILT OPTIONS.md: the command lines that a release's page of options shows.

Each of those commands and flags is still taken, with a value if it had one, and with the default
that it showed. A node's options are still read from the command line, a file and the environment.
A flag may leave the help, as long as it is taken.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import breaks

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


def documented(page):
    """For each command its flags, as `flags` has them, with the command that lists each."""
    commands = {}
    for command, text in re.findall(r"^###? (.*)\n((?:(?!##).*\n)*)", page, re.M):
        found = {}
        if other := re.search(r"It takes the options of `(.*?)`", text):
            found |= next(v for k, v in reversed(commands.items()) if k.endswith(f" {other[1]}"))
        rows = re.findall(r"^\| `(--[\w-]+(?:, --[\w-]+)*)( \S+)?` \| (.*) \|$", text, re.M)
        for names, value, about in rows:
            default = re.search(r"Default: `(.*?)`\.", about)
            for name in names.split(", "):
                found[name] = (bool(value), default and default[1], command)
        commands[command] = found
    return commands


def broken_flags(built, command, promised):
    """Pairs of a name for breaks.txt and what is wrong."""
    today = run(built, command, "--help")[1]
    if " " in command and not re.search(rf"USAGE: {command}\b", today):
        yield command, "the command is gone"
        return
    known = flags(today)
    for name, (has_value, default, owner) in promised.items():
        now, subject = known.get(name), f"{owner} {name}"
        if now is None:
            # Neither of these lines starts anything: a parser that knows the flag objects to the
            # value, or to the lack of one.
            said = run(built, command, name if has_value else f"{name}=x")[1]
            if not re.search(f"Missing value for '{name}|'{name}' does not take any value", said):
                yield subject, f"`{command}` no longer takes it"
        elif now[0] != has_value:
            yield subject, f"it {'no longer takes' if has_value else 'now needs'} a value"
        elif default and now[1] and now[1] != default:
            yield subject, f"its default is {now[1]}, was {default}"


def broken_options(built, top, node):
    kept = [name for name in node if f"aloft-node run --{name}" not in breaks.listed()]
    options = {name: node[name].format(top=top) for name in kept}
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
            yield f"aloft-node options from {way}", " ".join(said.split())[:200]
        elif missing:
            yield f"aloft-node options from {way}", f"{missing[0]} is not shown"


def check(built, page):
    commands = documented(Path(page).read_text())
    if not list(broken_flags(built, "aloft-mcp", {"--seeded": (True, None, "aloft-mcp")})):
        sys.exit("the comparison doesn't see a seeded flag")
    if not list(broken_flags(built, "aloft-node seeded", {})):
        sys.exit("the comparison doesn't see a seeded command")
    wrong = [fault for item in commands.items() for fault in broken_flags(built, *item)]
    with tempfile.TemporaryDirectory() as top:
        wrong += [fault for node in NODES for fault in broken_options(built, top, node)]
    deliberate = breaks.judge(dict(wrong))
    count, options = sum(map(len, commands.values())), set().union(*NODES)
    print(
        f"{count} flags of {len(commands)} commands, and {len(options)} options in 3 forms hold, "
        f"but for {deliberate} deliberate breaks"
    )


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    check(*sys.argv[1:])
