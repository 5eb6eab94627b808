"""layout.py OLD-HEADERS NEW-HEADERS BUILT

Today's headers and the libraries in BUILT have all that the old headers declare: each function with
its type, each constant with its value, each field at its place. Structs may have grown at their
ends if they begin with struct_size.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

CORE = ["aloft.h", "aloft/*.h", "aloft_http.h"]
NODE = ["aloft_node.h", "aloft_sessions.h", "aloft_topics.h", "aloft_entities.h"]
ALL = ["*.h", "aloft/*.h"]
LIBRARIES = {
    "AloftC": CORE,
    "AloftTLSC": [*CORE, "aloft_tls.h"],
    "AloftMCPC": [*CORE, "aloft_mcp.h"],
    "AloftNodeC": [*CORE, "aloft_tls.h", *NODE],
    "AloftNodeMCPC": ALL,
}
PRINTERS = r"""#include <stddef.h>
#include <stdio.h>
#include <typeinfo>
#define V(x) printf("%s = %lld\n", #x, (long long)(x));
#define T(x) printf("the type of %s = %s\n", #x, typeid(decltype(x)).name());
"""


def run(*command, given=None):
    done = subprocess.run(command, input=given, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{command[0]}: {done.stderr[:2000]}")
    return done.stdout


def functions(headers, patterns):
    text = "".join(path.read_text() for pattern in patterns for path in headers.glob(pattern))
    return set(re.findall(r"^ALOFT_EXPORT [^(;]*?(aloft_\w+)\(", text, re.M))


def includes(headers):
    return "".join(f"#include <{path.name}>\n" for path in sorted(headers.glob("*.h")))


def program(headers):
    """C++ that prints a line for each thing that the headers declare."""
    text = run("gcc", "-E", "-P", "-dD", "-I", headers, "-", given=includes(headers))
    constants = set(re.findall(r"\b(ALOFT_[A-Z0-9_]+) =", text))
    constants |= set(re.findall(r"#define (ALOFT_[A-Z0-9_]+) [(\dU]", text))
    lines = [
        f"V({name})"
        for name in sorted(constants)
        if not name.startswith("ALOFT_VERSION") and name != "ALOFT_CLOSED_MAX"
    ]
    lines += [f"T({name})" for name in sorted(functions(headers, ALL))]
    for name, body in re.findall(r"typedef struct (aloft_\w+) \{(.*?)\}", text, re.S):
        if "struct_size" not in body:
            lines.append(f"V(sizeof({name}))")
        for declaration in body.split(";")[:-1]:
            pointer = re.search(r"\(\*(\w+)\)", declaration)
            field = (pointer or re.search(r"(\w+)(\[.*\])?\s*$", declaration))[1]
            if field not in ("reserved", "zero"):
                lines += [f"V(offsetof({name}, {field}))", f"T({name}::{field})"]
    return includes(headers) + PRINTERS + "int main() {\n" + "\n".join(lines) + "\n}\n"


def facts(source, headers):
    with tempfile.TemporaryDirectory() as top:
        flags = ["-std=c++17", "-w", "-x", "c++", "-I", headers]
        run("g++", *flags, "-", "-o", f"{top}/facts", given=source)
        return run(f"{top}/facts").splitlines()


def changes(before, after):
    return [
        f"{now}, was {was.split(' = ')[1]}"
        for was, now in zip(before, after, strict=True)
        if was != now
    ]


def check_twin(source, old, before):
    """The comparison has to see a field that is put in front of others."""
    with tempfile.TemporaryDirectory() as top:
        twin = Path(shutil.copytree(old, f"{top}/include"))
        text = (twin / "aloft.h").read_text()
        first = "size_t struct_size;"
        (twin / "aloft.h").write_text(text.replace(first, f"{first} size_t seeded;", 1))
        if not changes(before, facts(source, twin)):
            sys.exit("the comparison doesn't see a seeded field")


def main(old, new, built):
    wrong = []
    for library, patterns in LIBRARIES.items():
        symbols = run("nm", "-D", "--defined-only", built / f"lib{library}.so")
        gone = functions(old, patterns) - set(re.findall(r" (aloft_\w+)", symbols))
        wrong += [f"lib{library} lacks {name}" for name in sorted(gone)]
    source = program(old)
    before = facts(source, old)
    check_twin(source, old, before)
    wrong += changes(before, facts(source, new))
    if wrong:
        sys.exit("\n".join(wrong))
    count = len(functions(old, ALL))
    print(f"{count} functions, and {len(before)} types, values and offsets are as they were")


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*map(Path, sys.argv[1:]))
