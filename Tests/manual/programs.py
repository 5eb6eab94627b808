"""programs.py PRODUCTS: builds and runs the whole programs of README and the guides.

A block after a line "`FILE`:" is a program, or a module map. Each program must print the next
`text` block, except README's, which must echo. All Swift programs become one executable, which
also prints the defaults that the tables of options state.
"""

import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import defaults
from processes import ROOT, free_ports, running
from samples import PROGRAM_PAGES, run, swift_flags

FILE: re.Pattern = re.compile(r"^`([^`\n]+)`:\n\n```\w*\n(.*?)^```$", re.M | re.S)
OUTPUT: re.Pattern = re.compile(r"([^\n]*)\n\n```text\n(.*?)^```$", re.M | re.S)
PATIENCE_S: int = 120


class Program(NamedTuple):
    page: Path
    file: Path
    code: str


def programs_of(page: Path, port: int) -> list[Program]:
    """The page's files, with free ports in place of 7001 and 7777."""
    text = page.read_text().replace("7001", str(port)).replace("7777", str(port + 1))
    found = [Program(page, Path(name), code) for name, code in FILE.findall(text)]
    if not {".swift", ".c"} <= {program.file.suffix for program in found}:
        raise SystemExit(f"FAILED: {page.name} needs a program in Swift and one in C")
    return found


def must(fault: str, subject: str) -> None:
    if fault:
        raise SystemExit(f"FAILED: {subject}: {fault}")


def library_objects(products: Path) -> list[Path]:
    """The compiled libraries that these products link, so that no library is built again."""
    found: set[Path] = set()
    for product in ("example-notes", "example-calculator", "example-cart", "AloftTLSC"):
        listed = (products / f"{product}.product/Objects.LinkFileList").read_text()
        found |= {products / part for part in re.findall(r"/(C?Aloft\w*\.build/\S*)", listed)}
    return sorted(found)


def build_swift(programs: list[Program], products: Path, folder: Path) -> None:
    """Makes `folder/swift`, whose argument names the program to run."""
    cases = f'case "defaults":\n{defaults.swift_statements()}'
    flags = swift_flags(products, folder)
    for program in programs:
        path = folder / program.file.name
        if path.suffix == ".swift":
            path.write_text(program.code.replace("@main\n", "\n"))
            cases += f'case "{path.stem}": await {path.stem}.main()\n'
        elif path.suffix == ".modulemap":
            path.write_text(program.code)
            flags += ["-Xcc", f"-fmodule-map-file={path}"]
    (folder / "Samples.swift").write_text(
        f"{defaults.SWIFT_IMPORTS}@main struct Samples {{ static func main() async {{\n"
        f"switch CommandLine.arguments[1] {{\n{cases}default: fatalError()\n}} }} }}\n"
    )
    libraries = ["-luv", "-lssl", "-lcrypto"]
    command = ["swiftc", "-wmo", "-swift-version", "6", "-warnings-as-errors", "-gnone", *flags]
    command += [*sorted(folder.glob("*.swift")), *library_objects(products), *libraries]
    must(run([*command, "-o", folder / "swift"]), "the programs in Swift")


def build_c(program: Program, products: Path, folder: Path) -> Path:
    path = folder / program.file
    path.write_text(program.code)
    library = "AloftNodeC" if "aloft_node.h" in program.code else "AloftC"
    command = ["cc", "-std=c99", "-Wall", "-Werror", "-I", ROOT / "include", path]
    command += ["-L", products, f"-l{library}", f"-Wl,-rpath,{products}"]
    if "libpq" in program.code:
        command += ["-I/usr/include/postgresql", "-lpq"]
    must(run([*command, "-o", path.with_suffix("")]), path.name)
    return path.with_suffix("")


def output_fault(command: list[str | Path], page: str) -> str:
    introduction, wanted = OUTPUT.findall(page)[0]
    env = os.environ | {"DATABASE_URL": os.environ["ALOFT_TEST_STORE"]}
    with tempfile.TemporaryDirectory() as home:
        done = subprocess.run(
            command, cwd=home, env=env, capture_output=True, text=True, timeout=PATIENCE_S
        )
    arrange = sorted if "any order" in introduction else list
    if done.returncode or arrange(done.stdout.splitlines()) != arrange(wanted.splitlines()):
        return f"status {done.returncode}, and it printed\n{done.stdout}{done.stderr}"
    return ""


def echo_fault(command: list[str | Path], port: int) -> str:
    deadline = time.monotonic() + PATIENCE_S
    with running(command, stdout=subprocess.PIPE) as server:
        while server.poll() is None and time.monotonic() < deadline:
            try:
                client = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
            except ConnectionRefusedError:
                time.sleep(0.05)
                continue
            with client:
                client.sendall(b"hello\n")
                answer = client.makefile("rb").readline()
            await_handler(server.pid, deadline)
            server.terminate()
            status = server.wait(PATIENCE_S)
            return "" if (answer, status) == (b"hello\n", 0) else f"{answer}, status {status}"
    return "it doesn't listen"


def await_handler(pid: int, deadline: float) -> None:
    """A Swift program serves a moment before it catches SIGTERM."""
    while time.monotonic() < deadline:
        for task in Path(f"/proc/{pid}/task").iterdir():
            masks = re.findall(r"Sig(?:Blk|Cgt):\s+(\w+)", (task / "status").read_text())
            if any(int(mask, 16) >> (signal.SIGTERM - 1) & 1 for mask in masks):
                return
        time.sleep(0.05)


def main() -> None:
    products = Path(sys.argv[1]).resolve()
    port = free_ports()
    programs = [program for page in PROGRAM_PAGES for program in programs_of(page, port)]
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        build_swift(programs, products, folder)
        for program in programs:
            if program.file.suffix == ".modulemap":
                continue
            is_c = program.file.suffix == ".c"
            command = [folder / "swift", program.file.stem]
            command = [build_c(program, products, folder)] if is_c else command
            if program.page.name == "README.md":
                must(echo_fault(command, port + 1), program.file.name)
            else:
                rest = program.page.read_text().partition(f"`{program.file}`:\n")[2]
                must(output_fault(command, rest), program.file.name)
            print(f"ok  {program.file.name} of {program.page.name}", flush=True)
        if not output_fault(["echo", "43"], "It prints:\n\n```text\n42\n```\n"):
            raise SystemExit("FAILED: a wrong output isn't reported")
        said = subprocess.check_output(
            [folder / "swift", "defaults"], text=True, timeout=PATIENCE_S
        )
    defaults.check(said.splitlines())


if __name__ == "__main__":
    main()
