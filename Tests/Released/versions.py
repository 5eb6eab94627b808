"""versions.py OLD-MAPS NEW-MAPS [LIBRARIES]

A released symbol version is closed: each of its functions keeps it, unless breaks.txt names the
function, and no other function gets it.
That must hold for today's version scripts, and for the installed libraries in LIBRARIES.
"""

import re
import subprocess
import sys
from pathlib import Path

import breaks

# The version scripts that each installed library is made of.
LIBRARIES = {
    "aloft": ["aloft"],
    "aloft_tls": ["aloft", "aloft_tls"],
    "aloft_mcp": ["aloft", "aloft_mcp"],
    "aloft_node": ["aloft", "aloft_tls", "aloft_node"],
    "aloft_node_mcp": ["aloft", "aloft_tls", "aloft_node", "aloft_mcp", "aloft_node_mcp"],
}
# Closed like all released versions, although their number is that of a later release.
AHEAD = {"ALOFT_NODE_0.4", "ALOFT_NODE_0.5", "ALOFT_NODE_0.6", "ALOFT_NODE_0.7", "ALOFT_NODE_0.8"}


def listed(text):
    """The pairs of function and version in a version script."""
    nodes = re.findall(r"([\w.]+)\s*\{(.*?)\}", re.sub(r"#.*", "", text), re.S)
    return {
        (name, version)
        for version, body in nodes
        for name in re.findall(r"([\w*]+)\s*;", body.split("local:")[0])
    }


def in_maps(folder, names):
    return listed("".join((folder / f"{name}.map").read_text() for name in names))


def exported(library):
    """The same of a library; the version is empty where a function has none."""
    symbols = subprocess.check_output(["nm", "-D", "--defined-only", library], text=True)
    return set(re.findall(r" (aloft_\w+)@*(\S*)$", symbols, re.M))


def faults(old, new, closed):
    gone = sorted(pair for pair in old - new if pair[0] not in breaks.listed())
    lost = [f"{name} has lost the version {version}" for name, version in gone]
    return lost + [
        f"{name} needs a new version, not {version or 'none'}"
        for name, version in sorted(new - old)
        if version in closed or not version
    ]


def check_twins():
    old = listed("A_0.1 { global: aloft_a; aloft_b; local: *; };")
    for text, count in [
        ("A_0.1 { global: aloft_a; aloft_b; }; A_0.2 { global: aloft_c; } A_0.1;", 0),
        ("A_0.1 { global: aloft_a; }; A_0.2 { global: aloft_b; } A_0.1;", 1),
        ("A_0.1 { global: aloft_a; aloft_b; aloft_c; };", 1),
        ("A_0.1 { global: aloft_a; # aloft_b;\n };", 1),
    ]:
        if len(faults(old, listed(text), {"A_0.1"})) != count:
            sys.exit(f"the comparison misjudges the seeded script {text}")


def main(old, new, libraries=None):
    check_twins()
    released = in_maps(old, [path.stem for path in old.glob("*.map")])
    closed = {version for _, version in released}
    wrong = []
    for path in sorted(new.glob("*.map")):
        before = in_maps(old, [path.stem]) if (old / path.name).exists() else set()
        now = listed(path.read_text())
        # A version that is named like a released one, in a script of its own, is no new one.
        # But some are named after the next release, which still needs that number.
        numbers = tuple("_" + version.rsplit("_", 1)[1] for version in closed - AHEAD)
        alike = {version for _, version in now if version.endswith(numbers)}
        wrong += [f"{path.name}: {fault}" for fault in faults(before, now, closed | alike)]
    wrong += [
        f"{path.name} is gone" for path in old.glob("*.map") if not (new / path.name).exists()
    ]
    for name, maps in LIBRARIES.items() if libraries else ():
        found = faults(in_maps(old, maps), exported(libraries / f"lib{name}.so"), closed)
        wrong += [f"lib{name}.so: {fault}" for fault in found]
    if wrong:
        sys.exit("\n".join(wrong))
    where = "the version scripts" + (" and the installed libraries" if libraries else "")
    print(f"{len(released)} functions have their symbol versions to themselves in {where}")


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    main(*map(Path, sys.argv[1:]))
